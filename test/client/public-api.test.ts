import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  Client,
  CompactedError,
  compare,
  Election,
  followRange,
  GrpcCode,
  LeaseLostError,
  Lock,
  operation,
  prefixRange,
  type RangeUpdate,
  Session,
} from '../../src/index.js';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import { startFakeServer } from '../support/fake-grpc-server.js';

let etcd: TestEtcd;
let client: Client;

beforeAll(async () => {
  etcd = await startEtcd();
  client = new Client({ endpoints: [etcd.endpoint] });
});
afterAll(async () => {
  client.close();
  await etcd.stop();
});

const texts = (kvs: readonly { readonly key: Buffer }[]): string[] =>
  kvs.map(({ key }) => key.toString());

describe('keys as text', () => {
  it('are written, read, listed and deleted', async () => {
    const lease = (await client.lease.grant({ TTL: 60 })).ID;
    await client.put('text/a', 'ä', { lease });
    await client.put(Buffer.from('text/b'), new Uint8Array([0xff]));
    const found = await client.get('text/a');
    expect([found?.value.toString(), found?.lease]).toEqual(['ä', lease]);
    expect((await client.get('text/b'))?.value).toEqual(Buffer.from([0xff]));
    expect(texts(await client.list('text/'))).toEqual(['text/a', 'text/b']);
    expect(texts(await client.list(''))).toEqual(expect.arrayContaining(['text/a', 'text/b']));
    expect(await client.delete('text/a')).toBe(true);
    expect(await client.delete('text/a')).toBe(false);
    expect(await client.get('text/a')).toBeUndefined();
  });

  it('are accepted in every request', async () => {
    await client.kv.put({ key: 'typed/ö', value: 'ü' });
    const { kvs } = await client.kv.range({ key: 'typed/ö' });
    expect(kvs.map(({ key, value }) => `${key}=${value}`)).toEqual(['typed/ö=ü']);
    const watcher = client.watch.watch({ key: 'typed/ö' });
    await watcher.established;
    expect((await client.kv.deleteRange({ key: 'typed/', rangeEnd: 'typed0' })).deleted).toBe(1);
    for await (const { events } of watcher) {
      expect(events[0]?.kv?.key.toString()).toBe('typed/ö');
      break;
    }
  });

  it('must be text or bytes', async () => {
    // JavaScript has no type checks.
    const wrong = JSON.parse('5');
    expect(() => client.put('number', wrong)).toThrow('must be text or bytes, not number');
    await expect(client.kv.put({ key: 'number', value: wrong })).rejects.toThrow(
      'not bytes: number',
    );
  });

  it('are used in transactions', async () => {
    const create = (value: string) =>
      client.kv.txn({
        compare: [compare('txn/lock', 'version', '=', 0)],
        success: [operation.put({ key: 'txn/lock', value })],
        failure: [operation.range({ key: 'txn/lock' })],
      });
    expect((await create('first')).succeeded).toBe(true);
    const second = await create('second');
    const [read] = second.responses;
    const kvs = read?.response?.$case === 'responseRange' ? read.response.value.kvs : [];
    expect([second.succeeded, kvs[0]?.value.toString()]).toEqual([false, 'first']);
    const holds = async (...condition: Parameters<typeof compare>) =>
      (await client.kv.txn({ compare: [compare(...condition)] })).succeeded;
    expect(await holds('txn/lock', 'value', '=', 'first')).toBe(true);
    expect(await holds('txn/lock', 'value', '>', Buffer.from('first'))).toBe(false);
    expect(await holds('txn/lock', 'lease', '!=', 1n)).toBe(true);
    expect(await holds('txn/', 'modRevision', '<', 1, 'txn0')).toBe(false);
    const inner = { success: [operation.deleteRange(prefixRange('txn/'))] };
    await client.kv.txn({ success: [operation.txn(inner)] });
    expect(await client.list('txn/')).toEqual([]);
  });
});

describe('time limits', () => {
  it('end a call to a server that does not answer', async () => {
    const silent = await startFakeServer(() => undefined);
    const patient = new Client({ endpoints: [silent.endpoint] });
    const hasty = new Client({ endpoints: [silent.endpoint], callTimeoutMillis: 50 });
    const late = { code: GrpcCode.DeadlineExceeded };
    await expect(patient.get('a', { timeoutMillis: 50 })).rejects.toMatchObject(late);
    await expect(hasty.get('a')).rejects.toMatchObject(late);
    const signal = AbortSignal.timeout(100);
    // The call's own time limit applies, not the client's shorter limit.
    const longer = hasty.get('a', { timeoutMillis: 10_000, signal });
    await expect(longer).rejects.toMatchObject({ code: GrpcCode.Canceled });
    patient.close();
    hasty.close();
    await silent.close();
  });
});

describe('watches', () => {
  it('end when their signal is aborted', async () => {
    const abort = new AbortController();
    const watcher = client.watch.watch(prefixRange('watch/'), { signal: abort.signal });
    await watcher.established;
    await client.put('watch/a', '1');
    const seen: string[] = [];
    for await (const { events } of watcher) {
      seen.push(...events.map(({ kv }) => String(kv?.value)));
      abort.abort();
    }
    expect(seen).toEqual(['1']);
    const late = client.watch.watch(prefixRange('watch/'), { signal: abort.signal });
    expect(await late[Symbol.asyncIterator]().next()).toEqual({ done: true, value: undefined });
  });

  it('report a compaction that they missed', async () => {
    const { header } = await client.put('compacted', '2');
    const revision = header?.revision ?? 0;
    await client.kv.compact({ revision });
    const key = Buffer.from('compacted');
    for await (const { error } of client.watch.watch({ key, startRevision: 1 })) {
      expect(error).toBeInstanceOf(CompactedError);
      expect(error).toMatchObject({ reason: 'Compacted', compactRevision: revision });
    }
  });

  it('follow a range, and start over after a compaction', async () => {
    await client.put('follow/a', '1');
    let watches = 0;
    // The first watch begins too late: its events have been compacted.
    const interrupted: Pick<Client, 'kv' | 'watch'> = {
      kv: client.kv,
      watch: Object.create(client.watch, {
        watch: {
          value: (...[options, bounds]: Parameters<Client['watch']['watch']>) => {
            const startRevision = watches++ === 0 ? 1 : (options.startRevision ?? 0);
            return client.watch.watch({ ...options, startRevision }, bounds);
          },
        },
      }),
    };
    await client.kv.compact({ revision: (await client.get('follow/a'))?.modRevision ?? 0 });
    const updates: RangeUpdate[] = [];
    for await (const update of followRange(interrupted, prefixRange('follow/'))) {
      updates.push(update);
      if (updates.length === 2) await client.put('follow/b', '2');
      if (updates.length === 3) break;
    }
    expect(updates.map(({ type }) => type)).toEqual(['keys', 'keys', 'events']);
    expect(updates[2]).toMatchObject({ events: [{ kv: { key: Buffer.from('follow/b') } }] });
  });
});

describe('sessions', () => {
  it('report whether their lease is lost', async () => {
    const session = await Session.open(client, 1);
    expect(session.state).toBe('alive');
    await client.lease.revoke(session.lease);
    await new Promise((resolve) => session.lost.addEventListener('abort', resolve));
    expect(session.state).toBe('lost');
    expect(session.lost.reason).toBeInstanceOf(LeaseLostError);
  });

  it('hold locks and elections whose names are given as strings', async () => {
    const session = await Session.open(client);
    const lock = new Lock(session, 'locks/a');
    await lock.acquire();
    expect(texts(await client.list('locks/a/'))).toEqual([lock.key.toString()]);
    const election = new Election(session, 'leader');
    await election.campaign('host-1');
    await election.proclaim('host-2');
    expect((await client.get(election.key))?.value.toString()).toBe('host-2');
    await session.close();
    expect(session.state).toBe('closed');
    expect(await client.list('leader/')).toEqual([]);
  });
});
