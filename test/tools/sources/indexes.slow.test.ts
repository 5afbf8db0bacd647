import { cp, mkdtemp, readdir, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { boundsOf } from '../../../src/base/range-bounds.js';
import { Secret } from '../../../src/base/secret.js';
import BackupVerify from '../../../src/commands/backup/verify.js';
import Get from '../../../src/commands/get.js';
import History from '../../../src/commands/history.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { encodeTombstone } from '../../../src/protocol/proto/hot/key-value.js';
import { encodeRevisionKey } from '../../../src/storage/mvcc/revision-key.js';
import { OpenSegment } from '../../../src/tools/backup/following/open-segment.js';
import { SegmentWriter } from '../../../src/tools/backup/following/segment-writer.js';
import { readInventory } from '../../../src/tools/backup/inventory.js';
import { openChains } from '../../../src/tools/backup/reading/chain-reader.js';
import { publishIndex } from '../../../src/tools/backup/segments/index-writer.js';
import { parseSegment } from '../../../src/tools/backup/segments/segment.js';
import { indexedFile } from '../../../src/tools/backup/segments/segment-index.js';
import { SegmentReader } from '../../../src/tools/backup/segments/segment-store.js';
import type { Extent } from '../../../src/tools/sources/history/extent.js';
import { storedExtents } from '../../../src/tools/sources/history/stored-extents.js';
import {
  ALL_KEYS,
  type ChangesRequest,
  type KeySource,
  keyAt,
  prefixRange,
} from '../../../src/tools/sources/source.js';
import { openStore } from '../../../src/tools/stores/open-store.js';
import type { BackupStore } from '../../../src/tools/stores/store.js';
import { startBackedUp } from '../../commands/sources/support.js';
import { runCommand } from '../../support/run-command.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir } from '../../support/temp-dir.js';
import { damageIndexes, indexPaths, removeIndexes } from './indexes.js';

/*
 * One encrypted store, written with only the public key. Most changes are heartbeats, one in ten
 * is of a busy status, and one in a hundred of a ConfigMap.
 */

const FILES = 6;
const FILE_REVISIONS = 1500;
const MAPS = 40;
const mapKey = (at: number) => `/registry/configmaps/team-${at % 4}/secret-name-${at}`;

interface Change {
  readonly key: string;
  readonly revision: number;
  /** Undefined for a deletion. */
  readonly put: KeyValue | undefined;
  readonly millis?: number;
}

const truth: Change[] = [];
let root: string;
let identity: string;
let first: number;

beforeAll(async () => {
  const random = seededRandom(1);
  root = await mkdtemp(join(tmpdir(), 'etcdkit-indexes-'));
  identity = await generateX25519Identity();
  await writeFile(join(root, 'key'), identity);
  const recipient = await identityToRecipient(identity);
  const cluster = await startBackedUp();
  try {
    for (let at = 0; at < MAPS; at += 2) await cluster.put(mapKey(at), 'first');
    await cluster.backUp(join(root, 'store'), `--recipient=${recipient}`);
    for (const put of (await cluster.client.kv.range(ALL_KEYS)).kvs)
      truth.push({ key: `${put.key}`, revision: put.modRevision, put });
  } finally {
    await cluster.stop();
  }
  const store = await openStore(join(root, 'store'));
  const [chain = expect.unreachable()] = (await readInventory(store)).chains;
  const fail = () => expect.unreachable();
  const writer = new SegmentWriter({
    store,
    manifest: chain.manifest,
    keys: { recipients: [recipient] },
    onUntidy: fail,
    onUnindexed: fail,
  });
  const latest = new Map(truth.map(({ key, put }) => [key, put]));
  let { end, untilMillis: millis } = chain;
  first = end.revision + 1;
  for (let file = 0; file < FILES; file++) {
    const open = new OpenSegment(end, millis);
    for (let revision = end.revision + 1; revision <= end.revision + FILE_REVISIONS; revision++) {
      const draw = random.integer(100);
      const name =
        draw === 0
          ? mapKey(random.integer(MAPS))
          : draw < 10
            ? '/registry/pods/team-0/busy'
            : `/registry/leases/kube-node-lease/node-${revision % 20}`;
      const key = Buffer.from(name);
      const { createRevision = revision, version = 0 } = latest.get(name) ?? {};
      const value = Buffer.from(
        `${random.integer(1e9)}-${random.integer(1e9)}`.padEnd(name.includes('/pods/') ? 600 : 100),
      );
      const isDelete = draw === 0 && version > 0 && random.integer(4) === 0;
      const put = isDelete
        ? undefined
        : { key, value, createRevision, modRevision: revision, version: version + 1, lease: 0n };
      millis += random.integer(2);
      latest.set(name, put);
      truth.push({ key: name, revision, put, millis });
      const encoded = put ? Buffer.from(KeyValue.encode(put).finish()) : encodeTombstone(key);
      const rows = [[encodeRevisionKey(revision, 0, isDelete), encoded] as const];
      open.add(
        { revision, rows, leases: new Set(), isComplete: true },
        { millis, sinceMillis: millis },
        new Map(),
        false,
      );
    }
    ({ end } = await writer.publish(open, end.hash));
    await writer.tidy();
  }
  await writer.finish();
});

afterAll(() => rm(root, { recursive: true }));

async function copyOfStore(): Promise<string> {
  const directory = await tempDir();
  await cp(join(root, 'store'), directory, { recursive: true });
  return directory;
}

/** Runs `work` with a new reader of a store, and returns the files that it has fetched. */
async function reading(
  directory: string,
  work: (source: KeySource, changes: Extent) => Promise<void>,
  scope = ALL_KEYS,
): Promise<string[]> {
  const plain = await openStore(directory);
  const { chains, files } = await readInventory(plain);
  const fetched: string[] = [];
  const store = {
    locate: (name: string) => plain.locate(name),
    list: () => plain.list(),
    read(name: string) {
      fetched.push(name);
      return plain.read(name);
    },
  } as BackupStore;
  const access = {
    store,
    keys: { identities: [new Secret(identity)], passphrase: undefined },
    indexFiles: new Set(files.map(({ name }) => name)),
    temporaryDirectory: () => tempDir(),
  };
  const group = storedExtents(openChains(chains, access, boundsOf(scope)));
  const changes = group.extents.at(-1) ?? expect.unreachable();
  await work(changes.source, changes).finally(() => group.close());
  return fetched;
}

async function checkChanges(
  source: KeySource,
  request: ChangesRequest,
  isWanted: (key: string) => boolean,
): Promise<void> {
  const { from = first, to = Infinity } = request;
  const found: Change[] = [];
  for await (const changes of source.changes({ ...request, from })) {
    for (const { isDelete, keyValue, time } of changes) {
      const [key, revision] = [`${keyValue.key}`, keyValue.modRevision];
      if (isWanted(key))
        found.push({
          key,
          revision,
          put: isDelete ? undefined : keyValue,
          millis: time?.notAfter ?? 0,
        });
    }
  }
  expect(found).toEqual(
    truth.filter(({ key, revision }) => isWanted(key) && from <= revision && revision <= to),
  );
}

const inTeam = (team: number) => (key: string) => key.includes(`/team-${team}/`);
const teamRequest = (team: number) => ({
  range: ALL_KEYS,
  keyFilter: (key: Buffer) => inTeam(team)(`${key}`),
});
const valueAt = (name: string, at: number) =>
  truth.findLast(({ key, revision }) => key === name && revision <= at)?.put;
const segmentsOf = (names: readonly string[]) =>
  names.filter((name) => parseSegment({ name, bytes: 0 }));

it.each([
  ['with indexes', async () => {}],
  ['without them', removeIndexes],
  ['with some of them damaged or lost', (store: string) => damageIndexes(store, seededRandom(1))],
  ['with others damaged or lost', (store: string) => damageIndexes(store, seededRandom(2))],
])('changes, their times and states are right %s', async (_, prepare) => {
  const [directory, random] = [await copyOfStore(), seededRandom(3)];
  await prepare(directory);
  const any = () => first + random.integer(FILES * FILE_REVISIONS);
  const steps: ((source: KeySource) => Promise<void>)[] = [
    (source) => {
      const [team, from] = [random.integer(4), any()];
      return checkChanges(
        source,
        { ...teamRequest(team), from, to: Math.max(from, any()) },
        inTeam(team),
      );
    },
    async (source) => {
      const reads = Array.from({ length: 4 }, async () => {
        const [name, revision] = [mapKey(random.integer(MAPS)), any()];
        expect(await keyAt(source, Buffer.from(name), revision)).toEqual(valueAt(name, revision));
      });
      await Promise.all(reads);
    },
    async (source) => {
      const prefix =
        ['/registry/configmaps/team-1/', '/registry/pods/', '/'][random.integer(3)] ?? '';
      const revision = any();
      const names = [...new Set(truth.map(({ key }) => key))].filter((key) =>
        key.startsWith(prefix),
      );
      const page = await source.page({
        range: prefixRange(Buffer.from(prefix)),
        revision,
        limit: 99,
      });
      expect(page.keyValues).toEqual(names.sort().flatMap((name) => valueAt(name, revision) ?? []));
    },
  ];
  // What one read has loaded must not mislead the next.
  for (let round = 0; round < 4; round++) {
    await reading(directory, async (source) => {
      for (let step = 0; step < 5; step++) await steps[random.integer(steps.length)]?.(source);
    });
  }
});

it('a question about quiet keys fetches no segment, and one about a busy key does', async () => {
  const directory = join(root, 'store');
  const name = mapKey(1);
  const quiet = await reading(directory, async (source) => {
    const range = { key: Buffer.from(name), rangeEnd: Buffer.alloc(0) };
    await checkChanges(source, { range }, (key) => key === name);
    await checkChanges(source, teamRequest(1), inTeam(1));
    const last = truth.at(-1)?.revision ?? 0;
    expect(await keyAt(source, Buffer.from(mapKey(2)), last)).toEqual(valueAt(mapKey(2), last));
  });
  expect(segmentsOf(quiet)).toEqual([]);
  expect(quiet).toHaveLength(new Set(quiet).size);
  const busy = await reading(directory, (source) =>
    checkChanges(source, teamRequest(0), inTeam(0)),
  );
  expect(segmentsOf(busy)).toHaveLength(FILES);
});

it('indexes count the changes of the files that lie within some revisions', async () => {
  const fetched = await reading(join(root, 'store'), async (_, changes) => {
    const files = (await changes.reader?.counts({ from: first + 1, to: Infinity })) ?? [];
    expect(files).toHaveLength(FILES - 1);
    for (const { from, to, time, keys } of files) {
      const within = truth.filter(({ revision }) => from <= revision && revision <= to);
      const counted = [...keys()].map(({ key, changes, deletions }) => [key, changes, deletions]);
      const expected = [...new Set(within.map(({ key }) => key))].sort().map((name) => {
        const own = within.filter(({ key }) => key === name);
        return [name, own.length, own.filter(({ put }) => put === undefined).length];
      });
      expect(counted).toEqual(expected);
      expect(time.notBefore).toBeLessThanOrEqual(within[0]?.millis ?? 0);
      expect(time.notAfter).toBe(within.at(-1)?.millis);
    }
  });
  expect(fetched.every((name) => name.includes('.index.'))).toBe(true);
});

it('the full backup is fetched once, also if a read of one key is followed by one of others', async () => {
  const [key, revision] = [Buffer.from(mapKey(0)), first - 1];
  const work = async (source: KeySource) => {
    expect(await keyAt(source, key, revision)).toEqual(valueAt(mapKey(0), revision));
    source.liftScope();
    expect(await source.count(ALL_KEYS, revision)).toBe(MAPS / 2);
  };
  const fetched = await reading(join(root, 'store'), work, { key, rangeEnd: Buffer.alloc(0) });
  expect(fetched.filter((name) => name.includes('.db.'))).toHaveLength(1);
});

it('indexes add at most 15% to the changes, and are encrypted', async () => {
  const directory = join(root, 'store');
  const sizeOf = async (paths: string[]) =>
    (await Promise.all(paths.map((path) => stat(path)))).reduce((sum, { size }) => sum + size, 0);
  const paths = await indexPaths(directory);
  expect(paths).toHaveLength(2 * FILES);
  const segments = segmentsOf(await readdir(directory)).map((name) => join(directory, name));
  expect(await sizeOf(paths)).toBeLessThan(0.15 * (await sizeOf(segments)));
  for (const path of paths) expect(await readFile(path, 'latin1')).toMatch(/^age-encryption.org/);
});

const verify = (directory: string, ...flags: string[]) =>
  runCommand(BackupVerify, [directory, `--identity=${join(root, 'key')}`, ...flags], {
    program: 'etcdkit',
  });

it('backup verify warns of a damaged or wrong index, and --reindex mends it', async () => {
  const directory = await copyOfStore();
  expect(await verify(directory)).toMatchObject({ exitCode: 0, stderr: '' });
  const paths = await indexPaths(directory);
  await truncate(paths.find((path) => path.includes('.extract.')) ?? '', 300);
  const store = await openStore(directory);
  const [{ manifest, segments } = expect.unreachable()] = (await readInventory(store)).chains;
  const [one = expect.unreachable(), other = expect.unreachable()] = segments.slice(-2);
  const reader = new SegmentReader(store, manifest, {
    identities: [new Secret(identity)],
    passphrase: undefined,
  });
  const parts = [(await reader.read(other)).body ?? expect.unreachable()];
  const keys = { recipients: [await identityToRecipient(identity)] };
  await publishIndex(store, { segment: one, header: (await reader.read(one)).header, parts }, keys);
  expect(await verify(directory)).toMatchObject({
    exitCode: 0,
    stderr: expect.stringMatching(
      /^Warning: the extract of \S+ cannot be used: .* \(and 1 more\);.* --reindex/,
    ),
  });
  expect((await verify(directory, '--reindex')).stderr).toContain('indexes written: 2');
  expect(await verify(directory)).toMatchObject({ exitCode: 0, stderr: '' });
});

it('--reindex adds indexes to a store without them, for no key that the changes are not for', async () => {
  const [directory, stranger] = [await copyOfStore(), await generateX25519Identity()];
  await removeIndexes(directory);
  expect(await verify(directory)).toMatchObject({ exitCode: 0, stderr: '' });
  const both = join(await tempDir(), 'keys');
  await writeFile(both, `${stranger}\n${identity}\n`);
  const result = await runCommand(BackupVerify, [directory, `--identity=${both}`, '--reindex'], {
    program: 'etcdkit',
  });
  expect(result).toMatchObject({
    exitCode: 0,
    stderr: expect.stringContaining(`indexes written: ${FILES}`),
  });
  const fetched = await reading(directory, (source) =>
    checkChanges(source, teamRequest(1), inTeam(1)),
  );
  expect(fetched.filter((name) => !indexedFile(name))).toEqual([]);
  const store = await openStore(directory);
  const [
    {
      manifest,
      segments: [segment = expect.unreachable()],
    } = expect.unreachable(),
  ] = (await readInventory(store)).chains;
  const reader = new SegmentReader(store, manifest, {
    identities: [new Secret(stranger)],
    passphrase: undefined,
  });
  for (const path of await indexPaths(directory))
    await expect(reader.readCompanion(segment, basename(path))).rejects.toThrow(
      'another age recipient',
    );
});

it('an index that has outlived the newest changes fails reads and checks', async () => {
  const directory = await copyOfStore();
  const from = [`--from=${directory}`, `--identity=${join(root, 'key')}`];
  const outcomes = async () => {
    const results = [
      await runCommand(Get, [mapKey(0), ...from], { program: 'etcdkit' }),
      await runCommand(History, [mapKey(0), ...from], { program: 'etcdkit' }),
      await verify(directory),
    ];
    return results.map(({ exitCode, stdout, stderr }) => [
      exitCode,
      /the newest changes are missing/.test(stdout + stderr),
    ]);
  };
  await rm(
    join(
      directory,
      segmentsOf(await readdir(directory))
        .sort()
        .at(-1) ?? '',
    ),
  );
  expect(await outcomes()).toEqual(new Array(3).fill([1, true]));
  for (const path of (await indexPaths(directory)).slice(-2)) await rm(path);
  expect(await outcomes()).toEqual(new Array(3).fill([0, false]));
});
