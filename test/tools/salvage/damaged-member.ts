import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import DbVerify from '../../../src/commands/db/verify.js';
import PickSurvivor from '../../../src/commands/pick-survivor.js';
import Salvage from '../../../src/commands/salvage.js';
import SnapshotRestore from '../../../src/commands/snapshot/restore.js';
import Verify from '../../../src/commands/verify.js';
import WalVerify from '../../../src/commands/wal/verify.js';
import type { Verdict } from '../../../src/tools/doctor/verdict.js';
import {
  AGED_SERVERS,
  type Aged,
  type AgedShape,
  agedDirectory,
  copyAged,
  keysAt,
} from '../../support/aged/aged-directory.js';
import { runCommand } from '../../support/run-command.js';
import { seededRandom } from '../../support/seeded-random.js';
import { damageFiles, type FileDamage } from './damage-files.js';
import { Operator } from './operator.js';
import { differentKeys, hashOfFiles, keysIn, type SalvageJson, servedKeys } from './support.js';

/** A case with a cluster costs as much as five others. */
const SHAPES: readonly AgedShape[] = [
  'purged',
  'whole',
  'wal-dir',
  'purged',
  'whole',
  'purged',
  'cluster',
  'purged',
  'whole',
  'wal-dir',
  'purged',
];
const TRACELESS = 'a loss that left no trace';

/** One damaged copy of an aged member, and what is known about it. */
interface Case {
  readonly aged: Aged;
  readonly damage: readonly FileDamage[];
  readonly operator: Operator;
  /** The bytes of all files of the log, after the damage. */
  readonly log: Buffer;
  /** What happened, for the counts. */
  readonly outcomes: Set<string>;
}

/**
 * Damages a member, and checks the verdict, the advice and `salvage` against what its clients were
 * told. Returns names for what happened.
 */
export async function checkDamagedMember(seed: number): Promise<readonly string[]> {
  const server = AGED_SERVERS[seed % AGED_SERVERS.length] ?? 'etcdkit';
  const shape = SHAPES[seed % SHAPES.length] ?? 'purged';
  const original = await agedDirectory(server, shape);
  const directory = await mkdtemp(join(tmpdir(), 'etcdkit-damaged-'));
  const aged = await copyAged(original, directory);
  const damage = await damageFiles(aged, seededRandom(seed));
  const operator = new Operator(aged);
  try {
    const { walDirectory } = aged.members[0];
    const files = (await readdir(walDirectory)).filter((name) => name.endsWith('.wal'));
    const log = Buffer.concat(
      await Promise.all(files.map((name) => readFile(join(walDirectory, name)))),
    );
    const outcomes = new Set<string>();
    await check({ aged, damage, operator, log, outcomes });
    return [...outcomes];
  } catch (error) {
    const what = damage.map(({ text }) => text).join(', ');
    throw new Error(`seed ${seed}, ${server} ${shape}, ${what}: ${error}`, { cause: error });
  } finally {
    await operator.stop();
    await rm(directory, { recursive: true, force: true });
  }
}

async function check(given: Case): Promise<void> {
  const { aged, operator, outcomes } = given;
  const { dataDirectory, walDirectory } = aged.members[0];
  const before = await hashOfFiles(dataDirectory, walDirectory);
  const verdicts = await operator.diagnose();
  await checkAgreement(given, verdicts);
  const steps = verdicts[0]?.next ?? [];
  const advised = steps
    .map(({ command = '' }) => command.split(' '))
    .find(([, name]) => name === 'salvage');
  const words = advised?.slice(2) ?? [...operator.place, '--to', `${dataDirectory}.new`];
  const salvaged = await checkSalvage(given, words);
  assert.equal(await hashOfFiles(dataDirectory, walDirectory), before, 'the files were changed');

  outcomes.add(`doctor: ${verdicts[0]?.id ?? 'no problem'}`);
  if (advised !== undefined && salvaged === undefined) return;
  await operator.startPeers();
  const endpoint = await (verdicts.length === 0 ? operator.start() : operator.follow(steps));
  if (operator.hasNeededFallback) outcomes.add('replaced, because it did not repair itself');
  const hasLostUsers = salvaged?.report.losses.some(({ id }) => id === 'authentication') === true;
  let served: Map<string, string>;
  try {
    served = await servedKeys(endpoint, aged.root);
  } catch (error) {
    // etcd's users have no checksums either.
    const isUnnoticed =
      isChangedInPlace(given) && /authentication failed|permission denied/.test(String(error));
    if (!isUnnoticed && !(advised && hasLostUsers)) throw error;
    outcomes.add(
      isUnnoticed ? `${TRACELESS}: a user in etcd's database` : 'users lost, and reported',
    );
    return;
  }
  if (advised !== undefined) assert.deepEqual(served, salvaged?.keys);
  else if (differentKeys(served, keysAt(aged.record)).length > 0) {
    outcomes.add(
      `${TRACELESS}: ${tracelessKind(given, served, differentKeys(served, keysAt(aged.record)))}`,
    );
  }
}

/** All commands that judge a directory say the same as the doctor. */
async function checkAgreement(
  { aged, operator }: Case,
  verdicts: readonly Verdict[],
): Promise<void> {
  const code = async (command: Parameters<typeof runCommand>[0]) =>
    (await runCommand(command, operator.place)).exitCode;
  const expected = verdicts.length === 0 ? 0 : 1;
  assert.equal(await code(Verify), expected, 'verify');
  if (aged.shape === 'wal-dir') return;
  // One member of several may lack acknowledged writes.
  const ofStartable = aged.shape === 'cluster' ? 7 : 0;
  assert.equal(
    await code(PickSurvivor),
    verdicts[0]?.id === 'data-damaged' ? 1 : ofStartable,
    'pick-survivor',
  );
  const snap = join(aged.members[0].dataDirectory, 'member', 'snap');
  const sizes = ['db', 'db.lmdb'].map((name) =>
    readFile(join(snap, name)).then(
      ({ length }) => length,
      () => 0,
    ),
  );
  // `db verify` has nothing to call sound if the database is gone, even if a start rebuilds it.
  const isGone = (await Promise.all(sizes)).every((size) => size === 0);
  const parts = Math.max(await code(WalVerify), await code(DbVerify));
  assert.equal(parts, isGone ? 1 : expected, 'wal verify and db verify');
}

/** Returns undefined if nothing is left. */
async function checkSalvage(given: Case, words: readonly string[]) {
  const { aged, outcomes } = given;
  const { record, members, shape } = aged;
  const truth = keysAt(record);
  const alone = await restoredAlone(members[0].dataDirectory);
  const to = words.at(-1) ?? '';
  const { stdout, stderr, exitCode } = await runCommand(Salvage, [...words, '-w=json']);
  if (exitCode === 1 && stderr.includes('nothing can be salvaged')) {
    assert.equal(alone?.size ?? 0, 0, stderr);
    assert(!existsSync(to));
    outcomes.add('salvage: nothing is left');
    return undefined;
  }
  assert(exitCode === 0 || exitCode === 7, stderr);
  const report: SalvageJson = JSON.parse(stdout);
  assert.equal(report.exact, exitCode === 0);
  assert(shape !== 'cluster' || !report.exact);
  const keys = await keysIn(to);
  const wrong = differentKeys(keys, truth);
  const uncertain = report.uncertain_keys.map((key) => Buffer.from(key, 'base64').toString());
  const lastChange = (key: string) =>
    record.changes.findLast((change) => change.key === key)?.revision ?? Number.POSITIVE_INFINITY;
  const hasLostChanges = report.start_revision > report.revision;
  const isReported = (key: string) =>
    hasLostChanges
      ? lastChange(key) > report.exact_revision || uncertain.includes(key)
      : uncertain.includes(key) && mayComeBack(given, key);
  const unreported = wrong.filter((key) => !isReported(key));
  if (unreported.length > 0 || (!hasLostChanges && report.revision !== record.revision)) {
    outcomes.add(`${TRACELESS}: ${tracelessKind(given, keys, unreported, stdout)}`);
  }
  if (hasLostChanges) assert(report.start_revision > record.revision);
  if (alone !== undefined) {
    const saved = (found: ReadonlyMap<string, string>) =>
      [...truth].filter(([key, value]) => found.get(key) === value).length;
    assert(saved(keys) >= saved(alone), `the database alone has more keys: ${stdout}`);
  }
  const state = wrong.length === 0 ? 'incomplete, but all keys are right' : 'incomplete';
  outcomes.add(`salvage: ${report.exact ? 'exact' : state}`);
  return { report, keys };
}

/**
 * Whether the files may have lost the proof that a key was deleted. The compaction has removed the
 * deletion from the database, and a damaged log need not show that it was permitted. The key's last
 * put can then pass for one of the database's lost rows, although no revision is missing.
 */
function mayComeBack({ aged: { record }, damage }: Case, key: string): boolean {
  const hits = (part: FileDamage['part']) => damage.some((each) => each.part === part);
  const last = record.changes.findLast((change) => change.key === key);
  const isCompacted = last !== undefined && last.revision <= record.compacted;
  return hits('log') && hits('database') && isCompacted && !keysAt(record).has(key);
}

/** Returns the keys after a restore of only the database, or undefined if that is refused. */
async function restoredAlone(dataDirectory: string): Promise<Map<string, string> | undefined> {
  const to = `${dataDirectory}.restored`;
  const alone = '--initial-cluster=default=http://localhost:2380';
  const words = [dataDirectory, `--data-dir=${to}`, '--skip-hash-check', alone];
  return (await runCommand(SnapshotRestore, words)).exitCode === 0 ? keysIn(to) : undefined;
}

function isChangedInPlace({ aged, damage }: Case): boolean {
  return (
    aged.server !== 'etcdkit' &&
    damage.some(({ part, kind }) => part === 'database' && (kind === 'flip' || kind === 'zero'))
  );
}

/**
 * Names the reason why no program could have noticed that keys are wrong.
 * @throws AssertionError if one could have
 */
function tracelessKind(
  given: Case,
  found: ReadonlyMap<string, string>,
  wrong: readonly string[],
  report = '',
): string {
  const { aged, damage, log } = given;
  const { record } = aged;
  const hits = (part: FileDamage['part']) => damage.some((each) => each.part === part);
  const isEarlierState = record.changes.some(
    ({ revision }) => differentKeys(found, keysAt(record, revision)).length === 0,
  );
  if (hits('log') && hits('database') && isEarlierState)
    return 'log and database went back together';
  const truth = keysAt(record);
  const isLogged = (key: string) => truth.has(key) && log.includes(truth.get(key) ?? '');
  const isUnchecked = isChangedInPlace(given) && (hits('log') || !wrong.some(isLogged));
  assert(isUnchecked, `these keys are wrong in silence: ${wrong.join(', ')} ${report}`);
  return "a value in etcd's database that the log no longer has";
}
