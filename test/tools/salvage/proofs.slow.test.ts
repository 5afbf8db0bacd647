import assert from 'node:assert/strict';
import { cp, readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { afterAll, beforeAll, it, onTestFinished, vi } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { bcryptPasswordHasher } from '../../../src/base/platform/passwords/bcrypt-password-hasher.js';
import type { Random } from '../../../src/base/platform/random/random.js';
import Salvage from '../../../src/commands/salvage.js';
import { Role, User } from '../../../src/protocol/proto/gen/authpb/auth.js';
import { Lease } from '../../../src/protocol/proto/gen/leasepb/lease.js';
import { rowsOf } from '../../../src/storage/offline/database.js';
import { appliedIndexOf } from '../../../src/tools/files/database/applied-index.js';
import { readDatabase } from '../../../src/tools/files/database/database.js';
import { examineMember } from '../../../src/tools/replay/examination/examine-member.js';
import { type Aged, copyAged } from '../../support/aged/aged-directory.js';
import type { AgedMember, AgedShape } from '../../support/aged/aged-member.js';
import { setStoredIndex } from '../../support/aged/lives.js';
import { keysAt } from '../../support/aged/record.js';
import { runCommand } from '../../support/run-command.js';
import { SEED, scaled } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { makeTempDir, tempDir } from '../../support/temp-dir.js';
import { type AgedBackup, backupOf } from './aged-backups.js';
import {
  copyWhileRunning,
  damageFiles,
  destroyPart,
  type FileDamage,
  zeroInsideValue,
} from './damage-files.js';
import { recordedMembers } from './recorded-members.js';
import { differentKeys, hashOfFiles, keysIn, type SalvageJson } from './support.js';
import { useUnsyncedFiles } from './unsynced-files.js';

const COUNT = scaled(24);
/** The log has lost its end or the member has diverged, and the database is wrong or gone. */
const HARD_SEEDS = [
  83, 94, 117, 119, 123, 171, 199, 206, 664, 850, 971, 1048, 1070, 1198, 1210, 3133, 3667, 3682,
  3862, 3955, 3986, 4059, 4171, 4520, 5251, 10167, 10197, 10410, 10629, 20771, 20892, 30675, 30962,
  830016, 910219, 930170,
];
const SERVERS = ['etcd-3.4', 'etcd-3.5', 'etcd-3.7'] as const;
const SHAPES: readonly AgedShape[] = [
  'whole',
  'cluster',
  'purged',
  'skipped',
  'cluster',
  'restored',
  'wal-dir',
  'repeated',
];
/** A record is verified only if the one before it is readable. No other two have as many bytes. */
const MARGIN_BYTES = 700;

/**
 * The oracle excuses the results of about 4% of all seeds (see `excuse`). A run may exceed that by
 * three standard deviations at most, so that a fault cannot hide behind an exception. The hard seeds
 * do not count, because they were chosen for the exceptions.
 */
const USUALLY_EXCUSED = 0.04 * COUNT;
const MAX_EXCUSED = USUALLY_EXCUSED + 3 * Math.sqrt(USUALLY_EXCUSED);

let recorded: readonly Aged[];
beforeAll(async () => {
  const { path, remove } = await makeTempDir();
  recorded = await recordedMembers(path, SERVERS, SHAPES);
  return remove;
});

const counts = new Map<string, number>();
const count = (name: string) => counts.set(name, (counts.get(name) ?? 0) + 1);
let exceptions = 0;
const excusedSeeds: number[] = [];
function excuse(reason: string): void {
  exceptions += 1;
  count(`exceptions: ${reason}`);
}
/** For each kind of result: the unchecked keys, and all keys. */
const shares = new Map<string, [number, number]>();
afterAll(() => {
  const lines = [...counts].sort().map(([name, count]) => `${count}\t${name}`);
  for (const [name, [part, all]] of [...shares].sort())
    lines.push(`${((100 * part) / all).toFixed(1)} %\tof ${all} keys are unchecked ${name}`);
  console.log(`${COUNT} seeds from ${SEED} on, and the hard ones:\n${lines.join('\n')}`);
});

it.each([...new Set([...Array.from({ length: COUNT }, (_, at) => SEED + at), ...HARD_SEEDS])])(
  'salvage confirms only what the clients were told, and more evidence never harms it (seed %i)',
  async (seed) => {
    // Hashing the plain passwords in a log of 3.4 would take most of the time. Nobody logs in here.
    const hashing = vi.spyOn(bcryptPasswordHasher, 'hashWithSalt').mockReturnValue('hash');
    onTestFinished(() => hashing.mockRestore());
    useUnsyncedFiles();
    const random = seededRandom(seed);
    const shape = SHAPES[seed % SHAPES.length] ?? 'whole';
    const server = SERVERS[seed % SERVERS.length];
    const original = recorded.find((each) => each.server === server && each.shape === shape);
    assert(original !== undefined);
    const aged = await copyAged(original, await tempDir());
    const damage: FileDamage[][] = [];
    const purges = random.integer(2) === 0;
    for (const member of aged.members) {
      if (purges) await purge(member, random);
      damage.push([...(await harm(aged, member, random))]);
    }
    const first = random.integer(4);
    if (first === 0) damage[0]?.push(...(await zeroInsideValue(aged, random)));
    // Only pages of one file are mixed.
    const isReplaced = damage[0]?.some(({ text }) => /^(roll back db|skip entries)/.test(text));
    if (first === 1 && !isReplaced) damage[0]?.push(...(await copyWhileRunning(aged, random)));
    const backup = await backupOf(original, random);
    try {
      const before = exceptions;
      await checkLaws(original, aged, damage, backup, random);
      if (exceptions > before && !HARD_SEEDS.includes(seed)) excusedSeeds.push(seed);
    } catch (error) {
      const what = damage.map((each) => each.map(({ text }) => text).join(', ')).join('; ');
      throw new Error(`${aged.server} ${shape}, ${what}, ${backup.text}: ${error}`, {
        cause: error,
      });
    }
  },
);

it('few seeds need an exception of the oracle', () => {
  assert(excusedSeeds.length <= MAX_EXCUSED, `seeds ${excusedSeeds}`);
});

/** Salvages the damaged members, then with a backup, and then with a further part destroyed. */
async function checkLaws(
  original: Aged,
  aged: Aged,
  damage: FileDamage[][],
  backup: AgedBackup,
  random: Random,
): Promise<void> {
  await checkExamination(aged, damage);
  const alone = await check(original, aged, damage);
  count(alone.outcome);
  const backed = await check(original, aged, damage, backup);
  // After a skipped entry, an exact replay can decide a condition otherwise than the member did.
  assertNoWorse('a backup', alone, backed, hasDiverged(aged) ? backed.listed : new Set());
  if (backup.isOfDayBefore) addShares(alone, backed);

  const keepsBackup = random.integer(2) === 0;
  const at = random.integer(aged.members.length);
  const holdsFalseData = hasFalseData(aged, damage.flat());
  damage[at]?.push(await destroyPart(aged.members[at] as AgedMember, random));
  const rest = await check(original, aged, damage, keepsBackup ? backup : undefined);
  const before = keepsBackup ? backed : alone;
  // Changed bytes and skipped entries are no evidence: without them, a true copy may decide.
  const explained = holdsFalseData ? before.listed : new Set<string>();
  assertNoWorse('a part that was destroyed afterwards', rest, before, explained);
}

/** Compares a result with the one that has a further source. */
function assertNoWorse(
  source: string,
  without: Result,
  given: Result,
  exempt = new Set<string>(),
): void {
  const worse = [...without.right].filter((key) => !given.right.has(key));
  const spoiled = worse.filter((key) => !exempt.has(key));
  if (worse.length > 0) excuse(`false data or skipped entries, and ${source} spoils listed keys`);
  const reports = `without it: ${without.stdout} with it: ${given.stdout}`;
  assert(spoiled.length === 0, `${source} has spoiled ${spoiled}; ${reports}`);
  const isLosing = without.hasRights && !given.hasRights && exempt.size === 0;
  assert(!isLosing, `${source} has spoiled users or leases; ${reports}`);
}

function addShares(alone: Result, backed: Result): void {
  const isWhole = [alone, backed].every(
    ({ report }) => report && report.start_revision === report.revision,
  );
  for (const [name, { report }] of [
    ['without a backup', alone],
    ['with a backup of the day before', backed],
  ] as const) {
    for (const kind of ['in all results', ...(isWhole ? ['where no write may be lost'] : [])]) {
      const [part, all] = shares.get(`${kind}, ${name}`) ?? [0, 0];
      shares.set(`${kind}, ${name}`, [
        part + (report?.key_counts.unchecked ?? 0),
        all + (report?.keys ?? 0),
      ]);
    }
  }
}

const databaseOf = (directory: string) => join(directory, 'member', 'snap', 'db');
const indexIn = (name = '') => Number.parseInt(name.slice(17, 33), 16);
const namesIn = async (directory: string, ending: string) =>
  (await readdir(directory)).filter((name) => name.endsWith(ending)).sort();

/** Removes some of the files that etcd may purge: those before the one with its last snapshot. */
async function purge({ dataDirectory, walDirectory }: AgedMember, random: Random): Promise<void> {
  const snapshot = indexIn((await namesIn(join(dataDirectory, 'member', 'snap'), '.snap')).at(-1));
  const older = (await namesIn(walDirectory, '.wal')).filter((name) => indexIn(name) <= snapshot);
  for (const name of older.slice(0, random.integer(older.length)))
    await rm(join(walDirectory, name));
}

async function harm(
  aged: Aged,
  member: AgedMember,
  random: Random,
): Promise<readonly FileDamage[]> {
  const choice = random.integer(10);
  if (choice === 0) return [];
  if (choice > 2) return damageFiles(aged, random, member);
  const path = databaseOf(member.dataDirectory);
  const index = await appliedIndexOf(nodeFs, path);
  if (choice === 1) await cp(databaseOf(aged.record.olderCopies.at(-1)?.directory ?? ''), path);
  await setStoredIndex(path, choice === 1 ? index : index - 1 - random.integer(20));
  return [
    { part: 'database', kind: 'flip', text: choice === 1 ? 'skip entries' : 'repeat entries' },
  ];
}

type Damage = readonly (readonly FileDamage[])[];

interface Result {
  readonly outcome: string;
  readonly stdout: string;
  /** Undefined if nothing is left. */
  readonly report: SalvageJson | undefined;
  /** The keys that exist, and have the right value. */
  readonly right: ReadonlySet<string>;
  /** The doubtful, lost and unchecked keys. */
  readonly listed: Set<string>;
  /** Whether the users, roles and leases are right. */
  readonly hasRights: boolean;
}

const hasDiverged = ({ shape }: Aged) => shape === 'skipped' || shape === 'repeated';
const hits = (damage: Damage, part: FileDamage['part']) =>
  damage.map((each) => each.some((one) => one.part === part));

/** Whether a database may have readable rows that no client was told, or lack some unseen. */
function hasFalseData(aged: Aged, damage: readonly FileDamage[]): boolean {
  return (
    hasDiverged(aged) ||
    damage.some(({ part, kind }) => part === 'database' && /flip|zero/.test(kind))
  );
}

async function checkExamination(aged: Aged, damage: Damage): Promise<void> {
  for (const [at, member] of aged.members.entries()) {
    if (hasDiverged(aged) || hits(damage, 'database')[at]) continue;
    const { database, findings } = await examineMember(nodeFs, member);
    assert.equal(database?.fault, undefined);
    if (damage[at]?.length === 0) assert.deepEqual(findings, []);
  }
}

async function check(
  original: Aged,
  aged: Aged,
  damage: Damage,
  backup?: AgedBackup,
): Promise<Result> {
  const { record, members, directory } = aged;
  const to = join(await tempDir(), 'new');
  const before = await hashOfFiles(directory);
  const places = members.flatMap((each) => [each.dataDirectory, `--wal-dir=${each.walDirectory}`]);
  const flags = ['--to', to, '-w=json', ...(backup ? ['--backup', backup.path] : [])];
  const { stdout, stderr, exitCode } = await runCommand(Salvage, [...places, ...flags]);
  assert.equal(await hashOfFiles(directory), before, 'the files were changed');
  const provable = await provableKeys(original, aged);
  const isHit = hits(damage, 'database');
  // Without a database, nothing tells a backup from before a restore from one of another cluster.
  const isRefused =
    aged.shape === 'restored' && exitCode === 3 && /does not match the log/.test(stderr);
  if (isRefused && isHit.every(Boolean)) {
    excuse('backups from before a restore were refused, and left out');
    return check(original, aged, damage);
  }
  if (
    stderr.includes('nothing can be salvaged') &&
    !backup &&
    provable.length === 0 &&
    isHit.every(Boolean)
  ) {
    const none = new Set<string>();
    return {
      outcome: 'nothing is left',
      stdout,
      report: undefined,
      right: none,
      listed: none,
      hasRights: false,
    };
  }
  assert(exitCode === 0 || exitCode === 7, stderr);
  const report: SalvageJson = JSON.parse(stdout);
  const [keys, truth] = [await keysIn(to), keysAt(record)];
  const wrong = differentKeys(keys, truth);
  const fail = (what: string, named: readonly string[]) =>
    assert(named.length === 0, `${what}: ${named} ${stdout}`);
  const listed = new Set([...report.unchecked_keys, ...report.uncertain_keys].map(atob));
  const confirmed = [...keys.keys()].filter((key) => !listed.has(key));
  assert.deepEqual(
    [report.keys, report.key_counts.confirmed],
    [keys.size, confirmed.length],
    stdout,
  );
  const forgotten = await forgottenKeys(original, aged, keys);
  if (confirmed.some((key) => forgotten.includes(key)))
    excuse('a confirmed key lacks a skipped entry of which no file has a trace');
  const refuted = wrong.filter((key) => !forgotten.includes(key));
  fail(
    'confirmed, but wrong',
    confirmed.filter((key) => refuted.includes(key)),
  );

  // A missing key may have left no name. The report must then admit that its revision is affected.
  const lastChange = (key: string) =>
    record.changes.findLast((each) => each.key === key)?.revision ?? 0;
  const mayHide = hasFalseData(aged, damage.flat());
  // The three entries that were skipped made revisions that the database gave to later ones.
  const unchecked =
    report.unchecked_revision && report.unchecked_revision + (hasDiverged(aged) ? 3 : 0);
  const unnamed = wrong.filter((key) => !listed.has(key));
  // A replay that includes these entries numbers all later changes higher than the member did.
  const shift = aged.shape === 'skipped' ? 3 : 0;
  const isAdmitted = (key: string) =>
    (mayHide && unchecked > 0 && lastChange(key) <= unchecked) ||
    (report.start_revision > report.revision && lastChange(key) + shift > report.exact_revision);
  fail(
    'missing in silence',
    unnamed.filter((key) => refuted.includes(key) && !isAdmitted(key)),
  );

  assert(isHit.includes(true) || !stdout.includes('pages from different points in time'), stdout);
  const isOdd = stdout.includes('names a revision that its key never had');
  assert(mayHide || !isOdd, stdout);
  if (report.exact && !isOdd) assert.equal(report.revision, record.revision, stdout);
  else if (!report.exact && report.start_revision < record.revision)
    assert.match(stdout, /--bump-revision/);
  if (!hasDiverged(aged) && isHit.includes(false)) {
    fail(
      'a sound database has more',
      wrong.filter((key) => !report.uncertain_keys.includes(btoa(key)) || !mayHide),
    );
  }
  fail(
    'the log has more',
    wrong.filter((key) => provable.includes(key)),
  );
  const hasRights = isDeepStrictEqual(
    await rightsIn(to),
    await rightsIn(original.members[0].dataDirectory),
  );
  if (report.verdict === 'proved')
    fail('proved, but wrong', [...refuted, ...(hasRights ? [] : ['users or leases'])]);
  const state =
    wrong.length === 0
      ? 'all keys right'
      : unnamed.length === 0
        ? 'each wrong key is listed'
        : 'keys of lost or unchecked revisions are missing, and no source has their names';
  const right = new Set([...truth.keys()].filter((key) => !wrong.includes(key)));
  return { outcome: `${report.verdict}, ${state}`, stdout, report, right, listed, hasRights };
}

/**
 * Returns the keys that lack the write of a skipped entry, just as the member served them, if no log
 * has these entries any more. The files are then those of a sound member that never got the requests.
 */
async function forgottenKeys(
  original: Aged,
  { shape, members: [member], record }: Aged,
  salvaged: ReadonlyMap<string, string>,
): Promise<string[]> {
  if (shape !== 'skipped') return [];
  const first = record.requests.findIndex(({ keys }) => keys.includes('/app/slipped'));
  const skipped = record.requests.slice(first, first + 3);
  for (const name of await namesIn(member.walDirectory, '.wal')) {
    const bytes = await readFile(join(member.walDirectory, name));
    if (skipped.some(({ value }) => value !== undefined && bytes.includes(value))) return [];
  }
  const served = await keysIn(original.members[0].dataDirectory);
  return skipped.flatMap(({ keys }) => keys).filter((key) => salvaged.get(key) === served.get(key));
}

/** Returns the leases, roles and users of a member. The hash of a password may have another salt. */
function rightsIn(path: string) {
  return readDatabase(nodeFs, path, async (database) => [
    (await rowsOf(database, 'lease')).map(([id, row]) => [id, Lease.decode(row).TTL]),
    (await rowsOf(database, 'authRoles')).map(([, row]) => Role.decode(row)),
    (await rowsOf(database, 'authUsers')).map(([name, row]) => [name, User.decode(row).roles]),
  ]);
}

/** Returns the keys whose last request is a plain put, and whose bytes some member's log still has. */
async function provableKeys(original: Aged, { members, record }: Aged): Promise<string[]> {
  const puts = [...keysAt(record)].filter(([key, value]) => {
    const last = record.requests.findLast(({ keys }) => keys.includes(key));
    return last?.kind === 'put' && last.value === value && !key.endsWith('/session');
  });
  const found: string[] = [];
  for (const [at, { walDirectory }] of members.entries()) {
    for (const name of await namesIn(walDirectory, '.wal')) {
      const now = await readFile(join(walDirectory, name));
      const then = await readFile(join(original.members[at]?.walDirectory ?? '', name));
      for (const [key, value] of puts) {
        const offset = then.indexOf(value);
        const span = [Math.max(0, offset - MARGIN_BYTES), offset + value.length + MARGIN_BYTES];
        if (offset >= 0 && now.subarray(...span).equals(then.subarray(...span))) found.push(key);
      }
    }
  }
  return found;
}
