import { once } from 'node:events';
import { cp, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../src/client/client.js';
import { isReadOnlyTxn } from '../../src/member/apply/kv/is-read-only.js';
import { RangeRequest, TxnRequest } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { ClusterSource } from '../../src/tools/sources/cluster-source.js';
import { openSource } from '../../src/tools/sources/open/open-source.js';
import { ALL_KEYS } from '../../src/tools/sources/source.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { type Running, startBinary } from '../support/run-binary.js';
import { seededRandom } from '../support/seeded-random.js';
import { makeTempDir, type TempDir } from '../support/temp-dir.js';
import { RequestGenerator } from './random-requests.js';
import { realRestore } from './snapshot-restore.js';

const WRITES = 400;
const READS = 300;

/** Starts `etcdkit serve --read-only`. Returns the process and the endpoint that it prints. */
async function serveReadOnly(...argv: string[]): Promise<{ running: Running; endpoint: string }> {
  const flags = ['--listen-client-urls', 'http://127.0.0.1:0'];
  const running = startBinary('etcdkit', ['serve', '--read-only', ...argv, ...flags]);
  let printed = '';
  for (;;) {
    const [chunk] = await Promise.race([
      once(running.child.stderr, 'data'),
      running.done.then(({ stderr }) => Promise.reject(new Error(stderr))),
    ]);
    printed += chunk;
    const endpoint = /serving .* on (\S+), read-only/.exec(printed)?.[1];
    if (endpoint !== undefined) return { running, endpoint };
  }
}

/** Returns a call's response without the fields that differ between clusters, or its error text. */
async function answerOf(call: Promise<object>): Promise<unknown> {
  try {
    const answer = await call;
    const header =
      'header' in answer ? (answer.header as { revision: number } | undefined) : undefined;
    return { ...answer, header: header?.revision };
  } catch (error) {
    return String(error);
  }
}

describe.skipIf(!hasRealEtcd)('a read-only server', () => {
  let directory: TempDir;
  let snapshot: string;
  let original: Client;
  let source: RealEtcd;
  let restored: RealEtcd;
  let oracle: Client;
  let ours: Awaited<ReturnType<typeof serveReadOnly>>;
  let client: Client;
  let revision = 1;

  beforeAll(async () => {
    directory = await makeTempDir();
    source = await startRealEtcd({ flags: ['--unsafe-no-fsync'] });
    original = new Client({ endpoints: [source.endpoint] });
    for (const ID of [1n, 2n]) await original.lease.grant({ ID, TTL: 3600 });
    const state = { currentRevision: revision };
    const requests = new RequestGenerator(seededRandom(1), state);
    for (let at = 0; at < WRITES; at++) {
      const { kind, value } = requests.next();
      const call =
        kind === 'txn' || kind === 'put' || kind === 'deleteRange'
          ? original.kv[kind](value as never)
          : Promise.resolve({ header: undefined });
      const { header } = await call.catch(() => ({ header: undefined }));
      state.currentRevision = header?.revision ?? state.currentRevision;
    }
    revision = state.currentRevision;
    await original.kv.compact({ revision: revision - 60, physical: true });
    snapshot = join(directory.path, 'snapshot.db');
    source.ctl(['snapshot', 'save', snapshot]);
    const dataDir = join(directory.path, 'real');
    expect(await realRestore([snapshot, '--data-dir', dataDir])).toMatchObject({ exitCode: 0 });
    restored = await startRealEtcd({ dataDir, flags: ['--unsafe-no-fsync'] });
    oracle = new Client({ endpoints: [restored.endpoint] });
    ours = await serveReadOnly(snapshot);
    client = new Client({ endpoints: [ours.endpoint] });
  });

  afterAll(async () => {
    for (const each of [original, oracle, client]) each?.close();
    ours?.running.child.kill('SIGTERM');
    await ours?.running.done;
    await restored?.stop();
    await source?.stop();
    await directory?.remove();
  });

  it('answers reads like a real etcd that was restored from the same snapshot', async () => {
    const requests = new RequestGenerator(seededRandom(2), { currentRevision: revision });
    let compared = 0;
    while (compared < READS) {
      const { kind, value } = requests.next();
      if (kind === 'range') {
        const request = RangeRequest.create(value);
        const [theirs, actual] = await Promise.all(
          [oracle, client].map(({ kv }) => answerOf(kv.range(request))),
        );
        expect(actual, JSON.stringify(request)).toEqual(theirs);
      } else if (kind === 'txn' && isReadOnlyTxn(value)) {
        const request = TxnRequest.create(value);
        const [theirs, actual] = await Promise.all(
          [oracle, client].map(({ kv }) => answerOf(kv.txn(request))),
        );
        expect(actual).toEqual(theirs);
      } else {
        continue;
      }
      compared++;
    }
    const range = { $case: 'requestRange' as const, value: RangeRequest.create(ALL_KEYS) };
    const inner = TxnRequest.create({ success: [{ request: range }] });
    const nested = { success: [{ request: { $case: 'requestTxn' as const, value: inner } }] };
    const [expected, answer] = await Promise.all(
      [oracle, client].map(({ kv }) => answerOf(kv.txn(nested))),
    );
    expect(answer).toEqual(expected);
    const hashes = [oracle, client].map(({ maintenance }) => maintenance.hashKv(revision));
    const [theirs, actual] = await Promise.all(hashes);
    expect(actual?.hash).toBe(theirs?.hash);
    expect(actual?.compactRevision).toBe(theirs?.compactRevision);
  });

  it('has a source that rebuilds all revisions from a log, including compacted revisions', async () => {
    const log = join(directory.path, 'wal');
    await cp(join(source.dataDir, 'member', 'wal'), log, { recursive: true });
    const opened = await openSource({ location: log });
    const replayed = await opened.keys();
    const cluster = new ClusterSource({ client: original, name: '' });
    try {
      expect(await replayed.revisions()).toEqual({ current: revision, compacted: 0 });
      const { compacted } = await cluster.revisions();
      const [theirs, actual] = await Promise.all(
        [cluster, replayed].map(async (each) => {
          const events = [];
          const request = { range: ALL_KEYS, from: compacted + 1 };
          for await (const changes of each.changes(request)) events.push(...changes);
          return events;
        }),
      );
      expect(theirs?.length).toBeGreaterThan(40);
      expect(actual).toEqual(theirs);
      const then = await original.kv.range({ ...ALL_KEYS, revision: compacted });
      const page = await replayed.page({ range: ALL_KEYS, revision: compacted, limit: 1000 });
      expect(page.keyValues).toEqual(then.kvs);
    } finally {
      await opened.close();
    }
  });

  it('sends past events, and refuses every write with an explanation', async () => {
    const [theirs, actual] = await Promise.all(
      [oracle, client].map(async (each) => {
        const events = [];
        const past = new ClusterSource({ client: each, name: '' });
        for await (const changes of past.changes({ range: ALL_KEYS })) events.push(...changes);
        return events;
      }),
    );
    expect(actual?.length).toBeGreaterThan(40);
    expect(actual).toEqual(theirs);
    const reason = `this server is read-only: it shows ${snapshot} at revision ${revision}`;
    const key = Buffer.from('a');
    const writes = [
      client.kv.put({ key }),
      client.kv.deleteRange({ key }),
      client.kv.txn({
        success: [
          {
            request: { $case: 'requestDeleteRange', value: { key, rangeEnd: key, prevKv: false } },
          },
        ],
      }),
      client.kv.compact({ revision }),
      client.lease.grant({ TTL: 10 }),
      client.maintenance.defragment(),
      client.auth.userAdd({ name: 'x', password: 'x' }),
    ];
    for (const result of await Promise.allSettled(writes)) {
      expect(result).toMatchObject({ status: 'rejected', reason: { message: reason } });
    }
    expect((await client.kv.range({ key })).header?.revision).toBe(revision);
  });

  it('shows an earlier revision as the current one, and leaves the source as it is', async () => {
    const before = await readFile(snapshot);
    const past = await serveReadOnly(snapshot, '--rev', String(revision - 20));
    const earlier = new Client({ endpoints: [past.endpoint] });
    try {
      const range = ALL_KEYS;
      const [then, now] = await Promise.all([
        original.kv.range({ ...range, revision: revision - 20 }),
        earlier.kv.range(range),
      ]);
      expect(now.kvs).toEqual(then.kvs);
      expect(now.header?.revision).toBe(revision - 20);
    } finally {
      earlier.close();
      past.running.child.kill('SIGINT');
      await past.running.done;
    }
    expect(await readFile(snapshot)).toEqual(before);
    const { exitCode, stderr } = await startBinary('etcdkit', [
      'serve',
      `--read-only=${snapshot}`,
      '--rev=3',
    ]).done;
    expect(stderr).toBe(
      `Error: ${snapshot}: it has no revision 3: those left are ${revision - 60} to ${revision}\n`,
    );
    expect(exitCode).toBe(1);
  });
});
