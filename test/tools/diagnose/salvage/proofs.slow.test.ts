import assert from 'node:assert/strict';
import { cp, readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, it, onTestFinished, vi } from 'vitest';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import { bcryptPasswordHasher } from '../../../../src/base/platform/passwords/bcrypt-password-hasher.js';
import type { Random } from '../../../../src/base/platform/random/random.js';
import Salvage from '../../../../src/commands/salvage.js';
import { Role, User } from '../../../../src/protocol/proto/gen/authpb/auth.js';
import { Lease } from '../../../../src/protocol/proto/gen/leasepb/lease.js';
import { appliedIndexOf } from '../../../../src/tools/files/database/applied-index.js';
import { readDatabase, rowsOf } from '../../../../src/tools/files/database/database.js';
import { examineMember } from '../../../../src/tools/replay/examination/examine-member.js';
import { AGING_MILLIS, type Aged, copyAged } from '../../../support/aged/aged-directory.js';
import type { AgedMember, AgedShape } from '../../../support/aged/aged-member.js';
import { setStoredIndex } from '../../../support/aged/lives.js';
import { keysAt } from '../../../support/aged/record.js';
import { runCommand } from '../../../support/run-command.js';
import { seededRandom } from '../../../support/seeded-random.js';
import { makeTempDir, tempDir } from '../../../support/temp-dir.js';
import { damageFiles, type FileDamage } from './damage-files.js';
import { recordedMembers } from './recorded-members.js';
import { differentKeys, hashOfFiles, keysIn, type SalvageJson } from './support.js';

const COUNT = Number(process.env.ETCDKIT_SALVAGE_SEEDS ?? 48);
const FIRST_SEED = Number(process.env.ETCDKIT_DAMAGE_SEED ?? 1);
/** The log has lost its end, and the database is wrong or gone. */
const HARD_SEEDS = [83, 94, 171, 664, 850, 971];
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

let recorded: readonly Aged[];
beforeAll(async () => {
  const { path, remove } = await makeTempDir();
  recorded = await recordedMembers(path, SERVERS, SHAPES);
  return remove;
}, AGING_MILLIS);

const counts = new Map<string, number>();
afterAll(() =>
  console.log(
    [...counts]
      .sort()
      .map(([name, count]) => `${count}\t${name}`)
      .join('\n'),
  ),
);

it.each([
  ...new Set([...Array.from({ length: COUNT }, (_, at) => FIRST_SEED + at), ...HARD_SEEDS]),
])(
  'what salvage calls proved is what the clients were told (seed %i)',
  async (seed) => {
    // Hashing the plain passwords in a log of 3.4 would take most of the time. Nobody logs in here.
    const hashing = vi.spyOn(bcryptPasswordHasher, 'hashWithSalt').mockReturnValue('hash');
    onTestFinished(() => hashing.mockRestore());
    const random = seededRandom(seed);
    const shape = SHAPES[seed % SHAPES.length] ?? 'whole';
    const server = SERVERS[seed % SERVERS.length];
    const original = recorded.find((each) => each.server === server && each.shape === shape);
    assert(original !== undefined);
    const aged = await copyAged(original, await tempDir());
    const damage: (readonly FileDamage[])[] = [];
    const purges = random.integer(2) === 0;
    for (const member of aged.members) {
      if (purges) await purge(member, random);
      damage.push(await harm(aged, member, random));
    }
    try {
      const outcome = await check(original, aged, damage);
      counts.set(outcome, (counts.get(outcome) ?? 0) + 1);
    } catch (error) {
      const what = damage.map((each) => each.map(({ text }) => text).join(', ')).join('; ');
      throw new Error(`${aged.server} ${shape}, ${what}: ${error}`, { cause: error });
    }
  },
  AGING_MILLIS,
);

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
  const index = Number(await appliedIndexOf(nodeFs, path));
  if (choice === 1) await cp(databaseOf(aged.record.olderCopies.at(-1)?.directory ?? ''), path);
  await setStoredIndex(path, choice === 1 ? index : index - 1 - random.integer(20));
  return [
    { part: 'database', kind: 'flip', text: choice === 1 ? 'skip entries' : 'repeat entries' },
  ];
}

async function check(
  original: Aged,
  aged: Aged,
  damage: readonly (readonly FileDamage[])[],
): Promise<string> {
  const { record, members, shape, directory } = aged;
  const hasSlipped = shape === 'skipped' || shape === 'repeated';
  const hit = (part: FileDamage['part']) =>
    damage.map((each) => each.some((one) => one.part === part));
  for (const [at, member] of members.entries()) {
    if (hasSlipped || hit('database')[at]) continue;
    const { database, findings } = await examineMember(nodeFs, member);
    assert.equal(database?.fault, undefined);
    if (damage[at]?.length === 0) assert.deepEqual(findings, []);
  }
  const to = join(await tempDir(), 'new');
  const before = await hashOfFiles(directory);
  const places = members.flatMap((each) => [each.dataDirectory, `--wal-dir=${each.walDirectory}`]);
  const { stdout, stderr, exitCode } = await runCommand(Salvage, [
    ...places,
    '--to',
    to,
    '-w=json',
  ]);
  assert.equal(await hashOfFiles(directory), before, 'the files were changed');
  const provable = await provableKeys(original, aged);
  if (
    stderr.includes('nothing can be salvaged') &&
    provable.length === 0 &&
    hit('database').every(Boolean)
  )
    return 'nothing is left';
  assert(exitCode === 0 || exitCode === 7, stderr);
  const report: SalvageJson = JSON.parse(stdout);
  const keys = await keysIn(to);
  const wrong = differentKeys(keys, keysAt(record));
  const fail = (what: string, named: readonly string[]) =>
    assert(named.length === 0, `${what}: ${named} ${stdout}`);
  assert.equal(report.keys, keys.size);
  const lastChange = (key: string) =>
    record.changes.findLast((each) => each.key === key)?.revision ?? 0;
  const mayHide =
    hasSlipped ||
    damage.flat().some(({ part, kind }) => part === 'database' && /flip|zero/.test(kind));
  // The three entries that were skipped made revisions that the database gave to later ones.
  const unchecked = report.unchecked_revision && report.unchecked_revision + (hasSlipped ? 3 : 0);
  const isOdd = report.unchecked_keys.length > 0;
  assert(mayHide || !isOdd, stdout);
  const isAdmitted = (key: string) =>
    report.unchecked_keys.includes(btoa(key)) ||
    (mayHide && unchecked > 0 && lastChange(key) <= unchecked) ||
    (report.start_revision > report.revision &&
      (lastChange(key) === 0 ||
        lastChange(key) > report.exact_revision ||
        report.uncertain_keys.includes(btoa(key))));
  fail(
    'wrong in silence',
    wrong.filter((key) => !isAdmitted(key)),
  );
  if (report.exact && !isOdd) assert.equal(report.revision, record.revision, stdout);
  else if (!report.exact && report.start_revision < record.revision)
    assert.match(stdout, /--bump-revision/);
  if (!hasSlipped && hit('database').includes(false))
    fail(
      'a sound database has more',
      wrong.filter((key) => !report.uncertain_keys.includes(btoa(key)) || !mayHide),
    );
  fail(
    'the log has more',
    wrong.filter((key) => provable.includes(key)),
  );
  if (report.verdict === 'proved') {
    fail('proved, but wrong', wrong);
    assert.deepEqual(await rightsIn(to), await rightsIn(original.members[0].dataDirectory));
  }
  return `${report.verdict}, ${wrong.length === 0 ? 'all keys right' : 'some keys wrong, as it admits'}`;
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
