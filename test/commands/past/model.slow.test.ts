import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { prefixRange } from '../../../src/base/key-range.js';
import type { Random } from '../../../src/base/platform/random/random.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { operation } from '../../../src/client/transactions.js';
import { readInventory } from '../../../src/tools/backup/inventory.js';
import { openStore } from '../../../src/tools/stores/open-store.js';
import { history, openSource } from '../../../src/tools.js';
import { SEED, scaled } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { damageIndexes, indexAll, removeIndexes } from '../../tools/sources/indexes.js';
import type { BackedUp } from '../sources/support.js';
import { movableClock, output, undoOf } from '../time/support.js';
import { Knowledge, type ModelChange, type Reach, type State } from './model.js';
import { openPage } from './page.js';
import { type Run, restoreAs, startMember, workplace } from './support.js';

const SEEDS = scaled(1);
const KEYS = ['/a', '/b', '/c', '/d1', '/d2', '/d3', '/e', '/f'];
/** How a command says that it lacks a revision. */
const LACKS = /has a gap at|compacted|do not have revision/;

/** How it says that it cannot tell the revision of a time. */
const LACKS_TIME = /is not known|has no times/;
/** The clock jumps by this much between extents, which no load can blur. */
const PAUSE_MILLIS = 600_000;

/** A time in the middle of a pause, and the revision of then. */
interface Pause {
  readonly millis: number;
  readonly revision: number;
}

/** The life of a cluster up to a restore, and the extents that it leaves behind. */
class Life {
  /** By revision. */
  readonly states: State[];
  readonly extents = new Map<string, Reach[]>();
  readonly pauses: Pause[] = [];
  cluster: BackedUp;
  compacted = 0;
  readonly #random: Random;
  readonly #directory: string;
  /** The backups in the stores that belong to the life before. */
  readonly #inherited = new Set<string>();
  readonly #isFirst: boolean;
  /** The revision to which the cluster was restored. */
  readonly #branchPoint: number;

  constructor(random: Random, cluster: BackedUp, directory: string, states?: State[]) {
    this.#random = random;
    this.cluster = cluster;
    this.#directory = directory;
    this.states = states ?? [new Map(), new Map()];
    this.#isFirst = states === undefined;
    this.#branchPoint = this.revision;
  }

  get revision(): number {
    return this.states.length - 1;
  }

  pick<T>(items: readonly T[]): T {
    return items[this.#random.integer(items.length)] as T;
  }

  async write(kind = this.pick(['put', 'put', 'put', 'two', 'delete', 'range'])): Promise<void> {
    const state = new Map(this.states.at(-1));
    const key = kind === 'range' ? '/d' : this.pick(KEYS);
    const isDeletion = kind === 'range' || kind === 'delete';
    const doomed = [...state.keys()].filter((each) => isDeletion && each.startsWith(key));
    if (isDeletion && doomed.length === 0) return;
    for (const each of doomed) state.delete(each);
    const puts = new Set(isDeletion ? [] : [key, kind === 'two' ? this.pick(KEYS) : key]);
    const value = `v${this.#random.integer(1e9)}`;
    for (const each of puts) state.set(each, { value, revision: this.revision + 1 });
    const { kv } = this.cluster.client;
    const { header } = await (isDeletion
      ? kv.deleteRange(prefixRange(Buffer.from(key)))
      : kv.txn({ success: [...puts].map((each) => operation.put({ key: each, value })) }));
    expect(header?.revision).toBe(this.states.push(state) - 1);
  }

  async goOn(): Promise<void> {
    for (let left = this.pick([0, 1, 3, 6]); left > 0; left--) await this.write();
  }

  async compact(): Promise<void> {
    const revision = this.revision - this.pick([0, 0, 1, 3, 99]);
    if (revision <= Math.max(1, this.compacted)) return;
    await this.cluster.client.kv.compact({ revision, physical: true });
    this.compacted = revision;
  }

  async leaveExtents(
    stores: readonly string[],
    count: number,
    pass?: (millis: number) => Promise<void>,
  ): Promise<void> {
    for (let left = count; left > 0; left--) {
      if (pass)
        this.pauses.push({
          millis: nodeClock.wallMillis() + PAUSE_MILLIS / 2,
          revision: this.revision,
        });
      await pass?.(PAUSE_MILLIS);
      await this.goOn();
      await this.compact();
      const store = this.pick(stores);
      await this.pick([
        () => this.snapshot(),
        () => this.backUp(store),
        () => this.#follow(store),
        () => this.#follow(store),
        () => this.#copyDirectory(),
      ])();
    }
  }

  async snapshot(): Promise<string> {
    const path = `${this.#directory}-${this.extents.size}.db`;
    await this.cluster.save(path);
    this.extents.set(path, [[this.compacted, this.revision]]);
    return path;
  }

  async backUp(store: string): Promise<void> {
    await this.cluster.backUp(store);
    await this.#note(store);
  }

  async inherit(store: string): Promise<void> {
    for (const { name } of (await readInventory(await openStore(store))).entries)
      this.#inherited.add(name);
  }

  async #follow(store: string): Promise<void> {
    await this.cluster.follow(store, async () => {
      const end = async () => Math.max(0, ...(await this.#note(store)).map(([, last]) => last));
      for (const _round of [1, 2, 3]) {
        await this.write('put');
        await this.goOn();
        await expect.poll(end, { interval: 20 }).toBe(this.revision);
      }
    });
    await this.#note(store);
  }

  async #note(store: string): Promise<Reach[]> {
    const { chains } = await readInventory(await openStore(store));
    const reachesOf = (isInherited: boolean): Reach[] =>
      chains
        .filter(({ manifest }) => this.#inherited.has(manifest.name) === isInherited)
        .map(({ manifest, end }) => [Math.max(0, manifest.compactRevision), end.revision]);
    const reaches = reachesOf(false);
    const shared = reachesOf(true)
      .filter(([first]) => first <= this.#branchPoint)
      .map(([first, last]): Reach => [first, Math.min(last, this.#branchPoint)]);
    // The life before is joined if the first backup of this one has a state in common with it.
    const isJoined = shared.some(([, last]) => last >= (reaches[0]?.[0] ?? Infinity));
    this.extents.set(store, isJoined ? [...shared, ...reaches] : reaches);
    return reaches;
  }

  async #copyDirectory(): Promise<void> {
    const path = `${this.#directory}-${this.extents.size}.etcd`;
    await this.cluster.stop();
    await cp(this.#directory, path, { recursive: true });
    this.cluster = await startMember(this.#directory);
    const hasLog = this.#isFirst && this.pick([true, true, false]);
    if (!hasLog) await rm(join(path, 'member', 'wal'), { recursive: true });
    this.extents.set(path, [[hasLog ? 0 : this.compacted, this.revision]]);
  }

  /** Chooses some of the extents, in any order. */
  choose(isLive: boolean): { names: string[]; model: Knowledge } {
    const all = [...this.extents.keys()];
    const names = [...new Set(Array.from({ length: this.pick([2, 3, 6]) }, () => this.pick(all)))];
    return { names, model: this.knowledge(names, isLive) };
  }

  knowledge(names: readonly string[], isLive: boolean): Knowledge {
    const reaches = names.flatMap((name) => this.extents.get(name) ?? []);
    if (isLive) reaches.push([this.compacted, this.revision]);
    return new Knowledge(this.states, reaches);
  }

  /** The running member has recorded the times of all that it has not compacted. */
  hasTimeOf(pause: Pause): boolean {
    return pause !== this.pauses[0] && pause.revision > this.compacted;
  }

  async present(): Promise<Record<string, string>> {
    const { kvs } = await this.cluster.client.kv.range(prefixRange(Buffer.from('/')));
    return Object.fromEntries(kvs.map(({ key, value }) => [`${key}`, `${value}`]));
  }
}

/** Reasons for the exit code 7 that depend on the files, and not on the model's history. */
const DOUBTS = /cannot confirm that|has no WAL|the backups end with/;

const fromWords = (names: readonly string[]) => names.map((name) => `--from=${name}`).join(' ');
const timeOf = ({ millis }: Pause) => new Date(millis).toISOString();
const linesOf = (text: string) => text.split('\n').filter(Boolean);
const recordsOf = (text: string) => linesOf(text).map((line) => JSON.parse(line));
const sorted = (changes: readonly ModelChange[]) =>
  changes.toSorted((a, b) => a.revision - b.revision || a.key.localeCompare(b.key));

async function checkHistory(run: Run, model: Knowledge, [from, to]: Reach): Promise<void> {
  const line = `history / --prefix --start-rev=${from} --end-rev=${to} -w=jsonl`;
  const { stdout, stderr, exitCode } = await run(line);
  const records = recordsOf(stdout);
  const { summary } = records.pop() ?? expect.unreachable(stderr);
  const lacksChanges = summary.gaps !== undefined || Math.max(2, from) <= summary.compacted;
  expect(exitCode, stderr).toBe(lacksChanges || DOUBTS.test(stderr) ? 7 : 0);
  const changes = records.map(({ type, key, mod_revision: revision, value, prev_value, gap }) => {
    return { key, revision, before: prev_value, after: type === 'PUT' ? value : undefined, gap };
  });
  const expected = sorted(
    model.changes.filter(({ revision }) => from <= revision && revision <= to),
  );
  expect(sorted(changes)).toEqual(expected);
  expect(changes.map(({ revision }) => revision)).toEqual(expected.map(({ revision }) => revision));
  const gaps = model.gaps.map((gap) => ({
    from: Math.max(from, gap.from),
    to: Math.min(to, gap.to),
  }));
  expect(summary.gaps ?? []).toEqual(gaps.filter((gap) => gap.from <= gap.to));
  expect(Math.max(from - 1, summary.compacted)).toBe(Math.max(from - 1, model.first));
}

async function checkState(run: Run, model: Knowledge, revision: number, key: string) {
  const values = model.values(revision);
  const keys = Object.keys(values).sort();
  const differences = model.differences(revision, model.last);
  const answers: [line: string, read: (stdout: string) => unknown, expected: unknown][] = [
    ['get / --prefix', linesOf, keys.flatMap((each) => [each, values[each]])],
    [`get ${key} --print-value-only`, (text) => text.trim(), values[key] ?? ''],
    ['ls / -w=jsonl', (text) => recordsOf(text).flatMap((each) => each.key ?? []), keys],
    ['grep v', linesOf, keys.map((each) => `${each}: ${values[each]}`)],
    [
      `diff / --prefix --to=${model.last} -w=jsonl`,
      (text) =>
        recordsOf(text)
          .slice(0, -1)
          .map((each) => [each.key, each.before?.value, each.after?.value]),
      differences.map((each) => [each.key, each.before, each.after]),
    ],
  ];
  for (const [line, read, expected] of answers) {
    const { stdout, stderr, exitCode } = await run(`${line} --rev=${revision}`);
    if (exitCode !== 0 && LACKS.test(stderr) && !model.known.includes(revision)) continue;
    if (exitCode !== 7 || !DOUBTS.test(stderr)) expect(stderr, line).not.toContain('Error');
    expect(read(stdout), `${line} at ${revision}`).toEqual(expected);
  }
}

/** Returns whether both the changes of the period and the state at `since` were told. */
async function checkPeriod(
  run: Run,
  model: Knowledge,
  since: Pause,
  until: Pause,
  isRequired: boolean,
): Promise<boolean> {
  const listed = await run(`history --since=${timeOf(since)} --until=${timeOf(until)} -w=jsonl`);
  const isListed = listed.exitCode === 0 || listed.exitCode === 7;
  if (isRequired) expect(isListed, listed.stderr).toBe(true);
  if (isListed) {
    const records = recordsOf(listed.stdout);
    const { summary } = records.pop();
    const isInside = (revision: number) => since.revision < revision && revision <= until.revision;
    const wanted = model.changes.filter(({ revision }) => isInside(revision));
    expect(
      records.map((each) => [each.key, each.mod_revision]),
      listed.stderr,
    ).toEqual(expect.arrayContaining(wanted.map((each) => [each.key, each.revision])));
    for (const { mod_revision: revision, gap, time_not_before, time_not_after } of records) {
      if (gap !== undefined) continue;
      for (const { millis, revision: last } of [since, until]) {
        const isMisdated =
          revision > last
            ? Date.parse(time_not_after) < millis
            : Date.parse(time_not_before) > millis;
        expect(isMisdated, `revision ${revision}`).toBe(false);
      }
    }
    const gaps = model.gaps.filter(
      ({ from, to }) => Math.max(from, since.revision + 1) <= Math.min(to, until.revision),
    );
    expect(summary.gaps?.length ?? 0).toBeGreaterThanOrEqual(gaps.length);
  } else if (!LACKS_TIME.test(listed.stderr)) {
    expect(until.revision, listed.stderr).toBeLessThan(model.first);
  }
  const { stdout, stderr, exitCode } = await run(`get / --prefix --time=${timeOf(since)}`);
  const values = Object.entries(model.values(Math.min(since.revision, model.last)));
  const isEstimate = stderr.includes('these keys changed around');
  const isRead = exitCode === 0 || (exitCode === 7 && !isEstimate);
  if (isRequired) expect(isRead, stderr).toBe(true);
  if (isRead) expect(linesOf(stdout), stderr).toEqual(values.sort().flat());
  else if (!isEstimate && !LACKS.test(stderr)) expect(stderr).toMatch(LACKS_TIME);
  return isListed && isRead;
}

/** Returns how many of the times were found. */
async function checkTimes(
  life: Life,
  run: Run,
  model: Knowledge,
  isLive: boolean,
): Promise<number> {
  const { pauses } = life;
  let found = 0;
  for (const [at, since] of pauses.entries())
    found += Number(
      await checkPeriod(
        run,
        model,
        since,
        pauses[at + 1] ?? since,
        isLive && life.hasTimeOf(since),
      ),
    );
  return found;
}

async function checkPage(
  life: Life,
  names: readonly string[],
  model: Knowledge,
  isLive: boolean,
): Promise<void> {
  const ask = await openPage(names, life.cluster.client);
  const shown: Pick<ModelChange, 'key' | 'revision' | 'gap'>[] = [];
  let before: string | undefined;
  do {
    const list = await ask('changes', { from: '1', before });
    expect(list.hasGap).toBe(model.gaps.length > 0);
    shown.push(...list.changes.map(({ key, revision, gap }) => ({ key, revision, gap })));
    before = list.next;
  } while (before !== undefined);
  const linesFor = (changes: typeof shown) =>
    changes.map(({ key, revision, gap }) => `${key} ${revision} ${gap?.from}..${gap?.to}`).sort();
  expect(linesFor(shown)).toEqual(linesFor(model.changes));
  expect((await ask('activity', { from: '1' })).gaps).toMatchObject(model.gaps);
  for (const change of model.changes.filter((_, at) => at % 5 === 0)) {
    const { diff } = await ask('change', { key: change.key, rev: `${change.revision}` });
    expect(diff.filter((line) => /^[-+]v/.test(line))).toEqual(
      [change.before && `-${change.before}`, change.after && `+${change.after}`].filter(Boolean),
    );
  }
  for (const pause of life.pauses.filter(({ revision }) => revision <= model.last)) {
    const [rev, key, values] = [`${pause.revision}`, life.pick(KEYS), model.values(pause.revision)];
    if (!model.known.includes(pause.revision)) {
      await expect(ask('level', { prefix: '/', rev })).rejects.toThrow(LACKS);
      continue;
    }
    const { entries } = await ask('level', { prefix: '/', rev });
    expect(entries.map(({ name }) => name)).toEqual(Object.keys(values).sort());
    expect((await ask('value', { key, rev })).value?.text).toBe(values[key]);
    // A state is refused as by `get --time`. The end of a period may be a rough estimate.
    const refusals = {
      at: new RegExp(`${LACKS.source}|${LACKS_TIME.source}`),
      until: /has no times|has a gap/,
    };
    for (const [name, refusal] of Object.entries(refusals))
      await ask('point', { [name]: timeOf(pause) }).then(
        ({ revision, latest }) => {
          expect(revision).toBeLessThanOrEqual(pause.revision);
          expect(latest).toBeGreaterThanOrEqual(pause.revision);
        },
        (error: Error) => {
          expect(isLive && life.hasTimeOf(pause), error.message).toBe(false);
          expect(error.message).toMatch(refusal);
        },
      );
  }
}

async function checkReads(life: Life, bare: Run, words: string, model: Knowledge): Promise<void> {
  const run: Run = (line) => bare(`${line} ${words}`);
  const any = () => life.pick([...life.states.keys()].slice(1, model.last + 1));
  const ends = [any(), any()];
  await checkHistory(run, model, [1, model.last]);
  await checkHistory(run, model, [Math.min(...ends), Math.max(...ends)]);
  for (const revision of ends) await checkState(run, model, revision, life.pick(KEYS));
}

async function checkVersions(run: Run, names: string[], model: Knowledge): Promise<void> {
  const { stdout, stderr } = await run(`grep v -l --history ${fromWords(names)}`);
  const versions = model.known.flatMap((at) =>
    [...(model.states[at] ?? [])].map(([key, { revision }]) => `${key}@${revision}`),
  );
  expect(linesOf(stdout).sort()).toEqual([...new Set(versions)].sort());
  expect(stderr.match(/in no backup/g) ?? []).toHaveLength(model.gaps.length);
  const source = await openSource(names as [string, ...string[]]);
  const changes: ModelChange[] = [];
  const options = { netChanges: true, onGap: () => {} };
  try {
    for await (const { key, revision, before, after, gap } of history(source, options))
      changes.push({
        key: `${key}`,
        revision,
        before: before?.value.toString(),
        after: after?.value.toString(),
        gap,
      });
  } catch (error) {
    expect(String(error)).toMatch(DOUBTS);
  } finally {
    await source.close();
  }
  expect(sorted(changes)).toEqual(sorted(model.changes));
}

/** Each write is undone again, so that the keys stay those of the model's last state. */
async function checkWrites(life: Life, run: Run): Promise<void> {
  const before = await life.present();
  for (const round of [1, 2, 3, 4]) {
    const { names, model } = life.choose(true);
    const revisions = (round === 1 ? [...life.states.keys()] : model.known).filter(Boolean);
    const [start = 0, end = 0] = [life.pick(revisions), life.pick(revisions)].sort((a, b) => a - b);
    const { endpoints } = life.cluster;
    const old = model.values(start);
    const touched = model.changes.filter(({ revision }) => start < revision && revision <= end);
    const isRevert = round < 4 && start < end;
    const line = isRevert
      ? `revert --rev=${start + 1}..${end} --overwrite --yes`
      : `undelete / -w=json --keep-existing --rev=${start} ${endpoints.replace('endpoints', 'from')}`;
    const write = (flag = '') => run(`${line}${flag} ${fromWords(names)} ${endpoints}`);
    let result = await write();
    if (isRevert && result.exitCode === 7 && result.stderr.includes('cannot confirm that')) {
      expect(await life.present(), line).toEqual(before);
      result = await write(' --allow-incomplete');
    }
    const { stdout, stderr, exitCode } = result;
    if (!model.known.includes(start) || (isRevert && !model.known.includes(end))) {
      expect([exitCode, stderr]).toEqual([1, expect.stringMatching(LACKS)]);
    } else {
      const reverted = Object.fromEntries(touched.map(({ key }) => [key, old[key]]));
      expect(exitCode, stderr).toBe(isRevert && touched.length === 0 ? 1 : 0);
      expect(await life.present(), line).toEqual(
        isRevert ? { ...before, ...reverted } : { ...old, ...before },
      );
      const undo = isRevert ? undoOf(stdout) : (JSON.parse(stdout).undo ?? 'no undo');
      if (undo !== 'no undo') await output(run(undo.replace('revert', 'revert --yes')));
    }
    expect(await life.present(), stdout + stderr).toEqual(before);
  }
}

/** Returns how many times the context has turned into states. */
async function checkLife(life: Life, run: Run, stores: readonly string[]): Promise<number> {
  const { endpoints } = life.cluster;
  const backups = stores.filter((store) => life.extents.has(store));
  for (const store of backups) await indexAll(store);
  for (const isLive of [false, true]) {
    const { names, model } = life.choose(isLive);
    if (isLive) names.unshift(endpoints.replace('--endpoints=', ''));
    // A store by itself also offers the states from before a restore.
    if (names.length === 1) continue;
    await checkReads(life, run, fromWords(names), model);
    await checkVersions(run, names, model);
    if (!isLive)
      await checkTimes(life, (line) => run(`${line} ${fromWords(names)}`), model, isLive);
    if (life.pauses.length > 0) await checkPage(life, names, model, isLive);
  }
  const directory = [...life.extents.keys()].findLast((name) => name.endsWith('.etcd')) ?? '';
  const flags = stores.map((store) => `--backups=${store}`).join(' ');
  await output(run(`context set prod ${endpoints} ${flags} --data-dir=${directory}`));
  const model = life.knowledge([...backups, directory], true);
  const damage = (store: string) => damageIndexes(store, seededRandom(life.revision));
  for (const prepare of [removeIndexes, indexAll, damage]) {
    for (const store of backups) await prepare(store);
    await checkReads(life, run, '--context=prod', model);
  }
  return checkTimes(life, (line) => run(`${line} --context=prod`), model, true);
}

it.each(Array.from({ length: SEEDS }, (_, at) => SEED + at))(
  'any extents of a history give its answers, or name what they lack: seed %i',
  async (seed) => {
    const random = seededRandom(seed);
    // Times and the page are costly, so every third seed has them.
    const pass = seed % 3 === 1 ? movableClock() : undefined;
    const { home, run } = await workplace();
    const stores = [join(home, 'one'), join(home, 'two')];
    const first = new Life(random, await startMember(join(home, 'data')), join(home, 'data'));
    await first.write('put');
    await first.leaveExtents(stores, 3, pass);
    const fork = {
      path: await first.snapshot(),
      revision: first.revision,
      compacted: first.compacted,
    };
    await first.write('put');
    await first.leaveExtents(stores, 3, pass);
    for (const store of stores) await first.backUp(store);
    await first.goOn();
    await first.compact();
    const found = await checkLife(first, run, stores);
    // Refusing every time is no answer. The extents of this seed have times.
    if (seed === 1) expect(found).toBeGreaterThan(0);
    await checkWrites(first, run);

    const directory = await restoreAs(first.cluster, fork.path);
    const shared = first.states.slice(0, fork.revision + 1);
    const second = new Life(random, await startMember(directory), directory, shared);
    second.compacted = fork.compacted;
    const idOf = async ({ cluster }: Life) =>
      (await cluster.client.kv.range({ key: '/' })).header?.clusterId;
    expect(await idOf(second)).toBe(await idOf(first));
    for (const store of stores) await second.inherit(store);
    const reached = first.revision + second.pick([-3, 0, 5]);
    while (second.revision < reached) await second.write();
    await second.compact();
    for (const [name, reaches] of first.extents) {
      if (reaches.every(([, last]) => last <= fork.revision)) continue;
      const line = `revert --rev=${second.revision} --yes --from=${name} ${second.cluster.endpoints}`;
      expect((await run(line)).stderr, name).toContain('are not one history');
    }
    await second.leaveExtents(stores, 4, pass);
    await second.goOn();
    await second.compact();
    await checkLife(second, run, stores);
    await checkWrites(second, run);
  },
);
