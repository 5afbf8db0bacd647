import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { Random } from '../../../src/base/platform/random/random.js';
import BackupRestore from '../../../src/commands/backup/restore.js';
import Cp from '../../../src/commands/cp.js';
import Get from '../../../src/commands/get.js';
import Import from '../../../src/commands/import.js';
import Mv from '../../../src/commands/mv.js';
import Revert from '../../../src/commands/revert.js';
import SnapshotSave from '../../../src/commands/snapshot/save.js';
import Undelete from '../../../src/commands/undelete.js';
import { type Client, operation } from '../../../src/index.js';
import { PATIENT_COMMAND } from '../../support/patience.js';
import { type CommandResult, runCommand } from '../../support/run-command.js';
import { SEED, scaled } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir } from '../../support/temp-dir.js';
import { server } from '../cluster/mirror/scene.js';

/*
 * Runs every command that brings keys back after random histories. The oracle is what plain reads
 * of the cluster show before and after; it shares no code with the commands.
 */

const SEEDS = scaled(3);
const PREFIX = 'in/';
const KEYS = [...Array.from({ length: 20 }, (_, at) => `in/${at}`), 'in', 'in0', 'i', 'out/1'];

interface Stored {
  readonly value: string;
  readonly lease: bigint;
  readonly modRevision: number;
}

type State = ReadonlyMap<string, Stored>;

async function stateOf(client: Client): Promise<State> {
  const entries = (await client.list('')).map(
    ({ key, value, lease, modRevision }) =>
      [`${key}`, { value: `${value}`, lease, modRevision }] as const,
  );
  return new Map(entries);
}

const pick = <Item>(random: Random, items: readonly Item[]): Item =>
  items[random.integer(items.length)] as Item;

/** A server with random limits, and a client that makes its history. */
async function clusterOf(random: Random, leastOps = 1) {
  const maxOps = Math.max(leastOps, pick(random, [1, 2, 3, 4, 9, 128]));
  const maxBytes = pick(random, [3000, 20_000, 1_500_000]);
  const etcd = await server([`--max-txn-ops=${maxOps}`, `--max-request-bytes=${maxBytes}`]);
  const { client } = etcd;
  const leases = new Set<bigint>();
  const anyPut = (key: string, bytes: number) => ({
    key,
    // Few values, so that a key often gets an earlier value back, with another lease.
    value: pick(random, ['', 'a', 'b', 'c'.repeat(bytes)]),
    lease: pick(random, [0n, 0n, ...leases]),
  });
  const step = async (compacts: boolean): Promise<unknown> => {
    const [key, roll] = [pick(random, KEYS), random.integer(100)];
    const lease = pick(random, [...leases, 0n]);
    if (roll < 45) return client.kv.put(anyPut(key, Math.min(15_000, maxBytes * 0.7)));
    if (roll < 60) return client.delete(key);
    if (roll < 65)
      return client.kv.deleteRange({ key: 'in/1', rangeEnd: pick(random, ['in/2', 'in0']) });
    if (roll < 83) {
      const keys = new Set(Array.from({ length: Math.min(maxOps, 8) }, () => pick(random, KEYS)));
      return client.kv.txn({ success: [...keys].map((each) => operation.put(anyPut(each, 200))) });
    }
    if (roll < 90) return leases.add((await client.lease.grant({ TTL: 3600 })).ID);
    if (roll < 95) return leases.delete(lease) && client.lease.revoke(lease);
    await client.put('out/1', '');
    return compacts && etcd.compact();
  };
  const live = async (steps: number, compacts = true): Promise<void> => {
    for (let left = steps; left > 0; left--) await step(compacts);
  };
  return { ...etcd, flag: `--endpoints=${etcd.endpoint}`, maxBytes, live };
}

type Cluster = Awaited<ReturnType<typeof clusterOf>>;
type Run = (flags: readonly string[]) => Promise<CommandResult>;

interface Way {
  /** Whether the state may come from another cluster. */
  readonly isPortable: boolean;
  /** Whether it needs the history of the source. */
  readonly readsRevision?: boolean;
  readonly optionalFlags?: readonly string[];
  /** Keeps the present state of `from`, and returns the command that brings it back. */
  prepare(from: Cluster, into: Cluster, file: string): Promise<Run>;
}

async function snapshot(from: Cluster, file: string): Promise<void> {
  expect((await runCommand(SnapshotSave, [from.flag, file])).exitCode).toBe(0);
}

const importing =
  (...own: string[]): Way['prepare'] =>
  async (from, into, file) => {
    await writeFile(
      file,
      (await runCommand(Get, [from.flag, PREFIX, '--prefix', '-w=jsonl'])).stdout,
    );
    return (flags) => runCommand(Import, [into.flag, file, '--empty-values', ...own, ...flags]);
  };

const WAYS: Readonly<Record<string, Way>> = {
  'undelete --rev': {
    isPortable: false,
    readsRevision: true,
    async prepare(from, into) {
      const revision = `--rev=${await from.revision()}`;
      return (flags) => runCommand(Undelete, [into.flag, PREFIX, revision, ...flags]);
    },
  },
  'undelete --from ENDPOINT': {
    isPortable: true,
    readsRevision: true,
    async prepare(from, into) {
      const source = [`--from=${from.endpoint}`, `--rev=${await from.revision()}`];
      return (flags) => runCommand(Undelete, [into.flag, PREFIX, ...source, ...flags]);
    },
  },
  'undelete --from FILE': {
    isPortable: true,
    optionalFlags: ['--with-leases'],
    async prepare(from, into, file) {
      await snapshot(from, file);
      return (flags) => runCommand(Undelete, [into.flag, PREFIX, `--from=${file}`, ...flags]);
    },
  },
  'backup restore --to': {
    isPortable: true,
    optionalFlags: ['--with-leases', '--delete-created'],
    async prepare(from, into, file) {
      await snapshot(from, file);
      const own = [file, `--to=${into.endpoint}`, `--prefix=${PREFIX}`];
      return (flags) => runCommand(BackupRestore, [...own, ...flags]);
    },
  },
  import: { isPortable: true, prepare: importing() },
  'import --same-cluster': { isPortable: false, prepare: importing('--same-cluster') },
};

/** Returns the keys of the lines that begin with one of these signs. */
function listed({ stdout, stderr }: CommandResult, signs: string): Set<string> {
  const lines = [...`${stdout}${stderr}`.matchAll(/^(.) "(.*?)"/gm)];
  return new Set(lines.flatMap(([, sign = '', key = '']) => (signs.includes(sign) ? [key] : [])));
}

const changedKeys = (before: State, after: State): string[] =>
  KEYS.filter((key) => before.get(key)?.modRevision !== after.get(key)?.modRevision);

/** Writes a few keys until `work` ends. Returns the last value of each. */
async function withWriter<T>(client: Client, keys: readonly string[], work: Promise<T>) {
  const written = new Map<string, string>();
  let isOver = false;
  const result = work.finally(() => {
    isOver = true;
  });
  for (let count = 0; !isOver && keys.length > 0; count++) {
    const key = keys[count % keys.length] as string;
    await client.put(key, `writer ${count}`);
    written.set(key, `writer ${count}`);
  }
  return { result: await result, written };
}

/** Returns the flags that accept the conflicts and lost leases that others leave undecided. */
function accepting(flags: readonly string[]): string[] {
  return [
    ...(flags.includes('--overwrite') ? [] : ['--keep-existing']),
    ...(flags.some((flag) => flag.endsWith('-leases')) ? [] : ['--skip-lost-leases']),
  ];
}

async function check(random: Random, way: Way, from: Cluster, into: Cluster, file: string) {
  await from.live(25);
  await from.change(`${pick(random, KEYS.slice(0, 20))}=a`);
  const chosen = await stateOf(from.client);
  const command = await way.prepare(from, into, file);
  await into.live(15, !way.readsRevision || from !== into);
  const flags = ['--overwrite', '--without-leases', ...(way.optionalFlags ?? [])]
    .filter(() => random.integer(2) === 0)
    .filter((flag, _, all) => flag !== '--with-leases' || !all.includes('--without-leases'));
  const run: Run = (more) => command([...flags, ...accepting(flags), ...more, PATIENT_COMMAND]);
  const has = (flag: string): boolean => flags.includes(flag);

  const before = await stateOf(into.client);
  const leaseIds = async () => (await into.client.lease.list()).leases.map(({ ID }) => ID).sort();
  const leases = await leaseIds();
  const dry = await run(['--dry-run']);
  expect(dry.exitCode, `${flags} ${dry.stderr}`).toBe(/too large/.test(dry.stderr) ? 7 : 0);
  const undecided = await command([...flags, '--dry-run', PATIENT_COMMAND]);
  if (/nothing would be written/.test(undecided.stderr))
    expect((await command([...flags, PATIENT_COMMAND])).exitCode).toBe(7);
  expect([await stateOf(into.client), await leaseIds()]).toEqual([before, leases]);

  const contested = random.integer(3) === 0 ? [0, 1, 2].map(() => pick(random, KEYS)) : [];
  const { result, written } = await withWriter(into.client, contested, run([]));
  const after = await stateOf(into.client);
  const named = listed(result, '!');
  const story = `${flags.join(' ')}: ${JSON.stringify(result)}`;
  let isMissing = false;
  for (const key of KEYS) {
    const [wanted, was, is] = [chosen.get(key), before.get(key), after.get(key)];
    const isSelected = key.startsWith(PREFIX) && (wanted !== undefined || has('--delete-created'));
    const tell = `${key} ${story}`;
    if (written.has(key) && is?.value === written.get(key)) continue;
    if (!isSelected) {
      expect([is, written.has(key)], tell).toEqual([was, false]);
      continue;
    }
    const isGone = wanted !== undefined && wanted.lease !== 0n && !leases.includes(wanted.lease);
    const lease = isGone && has('--without-leases') ? 0n : wanted?.lease;
    if (is?.value === wanted?.value && is?.lease === lease) {
      // Only these flags give up what a client has written later.
      const isOlder = from === into && (was?.modRevision ?? 0) <= (wanted?.modRevision ?? 0);
      const isReplaced =
        was !== undefined &&
        wanted !== undefined &&
        !isOlder &&
        is?.modRevision !== was.modRevision;
      if (isReplaced && from === into) expect(flags, tell).toContain('--overwrite');
      continue;
    }
    expect(named, tell).toContain(key);
    expect(is, tell).toEqual(was);
    const isTooLarge = (wanted?.value.length ?? 0) > into.maxBytes;
    const lacksLease = isGone && !has('--without-leases') && !has('--with-leases');
    const isKept = was !== undefined && !has('--overwrite');
    expect(isTooLarge || lacksLease || isKept, tell).toBe(true);
    isMissing ||= !lacksLease && !isKept;
  }
  if (isMissing) expect(result.stderr, story).toMatch(/^too large.*--max-request-bytes/ms);
  if (named.size === 0) expect(result.exitCode, story).toBe(0);
  if (contested.length > 0) return;

  // The dry run has listed what was written, and a second run finds nothing to do.
  const planned = listed(
    dry,
    `+~-${has('--overwrite') ? '!' : ''}${has('--delete-created') ? '?' : ''}`,
  );
  expect(
    changedKeys(before, after).filter((key) => !planned.has(key)),
    story,
  ).toEqual([]);
  await run([]);
  expect(changedKeys(after, await stateOf(into.client)), story).toEqual([]);
}

it.each(Array.from({ length: SEEDS }, (_, at) => SEED + at))(
  'the cluster has the chosen state, or each difference is named (seed %i)',
  async (seed) => {
    const random = seededRandom(seed);
    const [own, other] = [await clusterOf(random), await clusterOf(random)];
    const directory = await tempDir();
    for (const [name, way] of Object.entries(WAYS)) {
      const from = way.isPortable && random.integer(2) === 0 ? other : own;
      await check(random, way, from, own, join(directory, `${name}.db`)).catch((error: Error) => {
        error.message = `${name} ${error.message}`;
        throw error;
      });
    }
  },
);

async function checkCopy(random: Random, cluster: Cluster, command: typeof Cp | typeof Mv) {
  const { client } = cluster;
  await cluster.live(20);
  await cluster.change('in/0=a', 'in/1=a', 'in/10=a');
  const isPrefix = random.integer(3) > 0;
  const [from, to] = isPrefix
    ? pick(random, [
        ['in/', 'to/'],
        ['in/1', 'in/2'],
        ['in/0', 'in/1'],
      ] as const)
    : ['in/0', pick(random, ['in/1', 'to/0', 'new'])];
  const overwrites = random.integer(2) === 0;
  const flags = [from, to, `--prefix=${isPrefix}`, `--overwrite=${overwrites}`];
  const run = (...more: string[]) =>
    runCommand(command, [cluster.flag, PATIENT_COMMAND, ...flags, ...more]);
  const before = await stateOf(client);
  const dry = await run('--dry-run');
  expect(await stateOf(client)).toEqual(before);

  const originals = [...before.keys()].filter((key) =>
    isPrefix ? key.startsWith(from) : key === from,
  );
  const copyOf = (key: string): string => to + key.slice(from.length);
  const content = (state: State, key: string) =>
    state.has(key) && `${state.get(key)?.value}@${state.get(key)?.lease}`;
  const isTaken = (key: string) =>
    before.has(copyOf(key)) && content(before, copyOf(key)) !== content(before, key);
  const isRefused = !overwrites && originals.some(isTaken);
  const contested = !isRefused && random.integer(3) === 0 ? [pick(random, originals)] : [];
  const { result, written } = await withWriter(client, contested, run());
  const after = await stateOf(client);
  const story = `${command.name} ${flags.join(' ')}: ${JSON.stringify(result)}`;
  if (isRefused) {
    expect([result.exitCode, dry.exitCode, after], story).toEqual([7, 7, before]);
    return;
  }
  // What the other client wrote last is there under one of the two names.
  for (const [key, value] of written) {
    expect([after.get(key)?.value, after.get(copyOf(key))?.value], story).toContain(value);
  }
  if (contested.length === 0) expect([result.exitCode, dry.exitCode], story).toEqual([0, 0]);
  const wanted = new Map([...before.keys()].map((key) => [key, content(before, key)]));
  for (const key of originals) {
    wanted.set(copyOf(key), content(before, key));
    if (command === Mv) wanted.set(key, false);
  }
  for (const key of new Set([...wanted.keys(), ...after.keys()])) {
    if (contested.some((each) => key === each || key === copyOf(each))) continue;
    // A refusal because of the other client changes nothing.
    const expected = /nothing was written/.test(result.stderr)
      ? content(before, key)
      : wanted.get(key);
    expect(content(after, key), `${key} ${story}`).toBe(expected);
  }
}

it.each(Array.from({ length: SEEDS }, (_, at) => SEED + at))(
  'cp and mv give each value its new name, or refuse and change nothing (seed %i)',
  async (seed) => {
    const random = seededRandom(seed);
    // mv compares two keys in one transaction.
    const cluster = await clusterOf(random, 2);
    for (const command of [Cp, Mv, Cp, Mv, Mv, Mv]) await checkCopy(random, cluster, command);
  },
);

const contentOf = (stored: Stored | undefined): string =>
  stored === undefined ? 'absent' : `${stored.value}@${stored.lease}`;

/** Takes back a random span of a random history, and then undoes that. */
async function checkRevert(random: Random, cluster: Cluster): Promise<void> {
  const { client } = cluster;
  const states: { revision: number; state: State }[] = [];
  await cluster.live(10);
  for (let step = 0; step < 20; step++) {
    await cluster.live(1, false);
    states.push({ revision: await cluster.revision(), state: await stateOf(client) });
  }
  const start = random.integer(15);
  const end = start + 1 + random.integer(states.length - start - 1);
  const [from, to, now] = [start, end, -1].map((at) => states.at(at) as (typeof states)[number]);
  if (!from || !to || !now || from.revision === to.revision) return;
  const span = states.slice(start, end + 1);
  const touched = span
    .flatMap(({ state }, at) => changedKeys(span[at - 1]?.state ?? state, state))
    .filter((key) => key.startsWith(PREFIX));
  const flags = ['--overwrite', '--without-leases', '--take-leased'].filter(
    () => random.integer(2) === 0,
  );
  const patient = [cluster.flag, PATIENT_COMMAND, '--yes'];
  const chosen = `--rev=${from.revision + 1}..${to.revision}`;
  const run: Run = (more) =>
    runCommand(Revert, [...patient, PREFIX, chosen, ...flags, ...accepting(flags), ...more]);
  const leases = (await client.lease.list()).leases.map(({ ID }) => ID);
  const dry = await run(['--dry-run']);
  expect(await stateOf(client)).toEqual(now.state);

  const contested = random.integer(3) === 0 ? [0, 1, 2].map(() => pick(random, KEYS)) : [];
  const { result, written } = await withWriter(client, contested, run([]));
  const after = await stateOf(client);
  const story = `${chosen} ${flags.join(' ')}: ${JSON.stringify(result)}`;
  const named = listed(result, '!');
  for (const key of KEYS) {
    const [was, is, tell] = [now.state.get(key), after.get(key), `${key} ${story}`];
    if (written.has(key) && (is?.value === written.get(key) || flags.includes('--overwrite')))
      continue;
    expect(written.has(key), tell).toBe(false);
    const wanted = from.state.get(key);
    const isGone = wanted !== undefined && wanted.lease !== 0n && !leases.includes(wanted.lease);
    const isChangedAgain = contentOf(was) !== contentOf(to.state.get(key));
    // A key that is absent at both ends may have had other content in between.
    const between = states
      .slice(end)
      .findLast(({ state }) => state.has(key))
      ?.state.get(key);
    const isDeletedAgain = !was && !!between && contentOf(between) !== contentOf(wanted);
    const isConflict = (isChangedAgain || isDeletedAgain) && !flags.includes('--overwrite');
    const target = isGone && flags.includes('--without-leases') ? { ...wanted, lease: 0n } : wanted;
    const isWanted = touched.includes(key) && contentOf(was) !== contentOf(target);
    const mayTake = flags.includes('--overwrite') || flags.includes('--take-leased');
    const isHeld = !mayTake && !!was?.lease && was.lease !== wanted?.lease;
    const isLeft = isWanted && (isConflict || isHeld || (isGone && target === wanted));
    if (isWanted && !isLeft) expect(contentOf(is), tell).toBe(contentOf(target));
    else expect(is, tell).toEqual(was);
    expect(named.has(key), tell).toBe(isLeft);
  }
  expect(result.exitCode, story).toBe(
    touched.length === 0 ? 1 : /in conflict/.test(result.stderr) && contested.length > 0 ? 7 : 0,
  );
  if (contested.length > 0) return;

  const changed = changedKeys(now.state, after);
  expect(
    changed.filter((key) => !listed(dry, '+~-').has(key)),
    story,
  ).toEqual([]);
  await run([]);
  expect(await stateOf(client), story).toEqual(after);
  const undo = /to undo this: etcdkit revert (.*)/.exec(result.stdout)?.[1]?.split(' ');
  expect(undo !== undefined, story).toBe(changed.length > 0);
  if (undo !== undefined)
    expect((await runCommand(Revert, [PATIENT_COMMAND, '--yes', ...undo])).exitCode, story).toBe(0);
  const undone = await stateOf(client);
  expect(
    KEYS.map((key) => contentOf(undone.get(key))),
    story,
  ).toEqual(KEYS.map((key) => contentOf(now.state.get(key))));
}

it.each(Array.from({ length: SEEDS }, (_, at) => SEED + at))(
  'revert takes back a span of revisions, names each key that it leaves, and can be undone (seed %i)',
  async (seed) => {
    const random = seededRandom(seed);
    const cluster = await clusterOf(random);
    for (let round = 0; round < 4; round++) await checkRevert(random, cluster);
  },
);
