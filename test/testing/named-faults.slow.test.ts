import { writeFileSync } from 'node:fs';
import { Agent, type OutgoingHttpHeaders, request } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import {
  PutRequest,
  WatchCreateRequest,
  WatchRequest,
} from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../src/protocol/proto/services.js';
import { serveFaults } from '../../src/testing/fault-server.js';
import { startEtcd } from '../../src/testing.js';
import { tempDir } from '../support/temp-dir.js';
import { clientOf, describeMemberKinds, started } from './support.js';

const ALL = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };
const QUICK_ELECTIONS = ['--heartbeat-interval=50', '--election-timeout=500'];
const KEY_A = '{"key":"YQ=="}';
const isPending = (promise: Promise<unknown>) =>
  Promise.race([promise.then(() => false), sleep(150, true)]);

function statusOf(
  url: string,
  body = '',
  options: { method?: string; headers?: OutgoingHttpHeaders; agent?: Agent } = {},
) {
  return new Promise<number | undefined>((resolve, reject) => {
    const call = request(url, { method: 'POST', agent: false, ...options }, (response) =>
      response.resume().once('end', () => resolve(response.statusCode)),
    );
    call.once('error', reject).end(body);
  });
}

describeMemberKinds('a fault', ({ startEtcd, startCluster, minor }) => {
  const isReal = minor !== undefined;

  describe('compact', () => {
    it('refuses a blind retry at every member, and shows no key of its own', async () => {
      const cluster = await started(startCluster());
      await clientOf(cluster).put('etcdkit-fault-compact', 'mine');
      const clients = cluster.endpoints.map((endpoint) =>
        clientOf(cluster, { endpoints: [endpoint] }),
      );
      const watch = () => clients.map((client) => client.watch.watch({ ...ALL, startRevision: 3 }));
      const open = watch();
      await Promise.all(open.map(({ established }) => established));
      await cluster.compact();
      for (const watcher of [...open, ...watch()]) {
        const seen: unknown[] = [];
        for await (const { events, error } of watcher)
          seen.push(...events, ...(error ? [error] : []));
        expect(seen).toMatchObject([{ reason: 'Compacted' }]);
      }
      expect((await clientOf(cluster).kv.range(ALL)).kvs).toMatchObject([{ modRevision: 2 }]);
    });

    it('leaves the alarm of a full database, whose writes only a real etcd refuses', async () => {
      const etcd = await started(startEtcd({ flags: ['--quota-backend-bytes=1'] }));
      const client = clientOf(etcd);
      await expect(client.put('a', '1')).rejects.toThrow('space exceeded');
      if (isReal) {
        await expect(etcd.compact()).rejects.toThrow('because its database is full');
      } else {
        await etcd.compact();
        await expect(client.kv.range({ ...ALL, revision: 2 })).rejects.toThrow('compacted');
      }
      expect((await client.maintenance.alarmList()).alarms).toHaveLength(1);
    });
  });

  it.each(['simple', 'jwt'])('expire-tokens ends %s tokens, but a reset does not', async (kind) => {
    const secret = join(await tempDir(), 'secret');
    writeFileSync(secret, 'secret');
    const flags =
      kind === 'jwt' ? [`--auth-token=jwt,sign-method=HS256,ttl=9h,priv-key=${secret}`] : [];
    const etcd = await started(startEtcd({ auth: true, flags }));
    const body = JSON.stringify({ name: etcd.login?.user, password: etcd.login?.password });
    for (let round = 0; round < 2; round++) {
      const response = await fetch(`${etcd.url}/v3/auth/authenticate`, { method: 'POST', body });
      const headers = { authorization: ((await response.json()) as { token: string }).token };
      await etcd.reset();
      expect(await statusOf(`${etcd.url}/v3/kv/put`, KEY_A, { headers })).toBe(200);
      if (isReal && kind === 'jwt') {
        await expect(etcd.fault('expire-tokens')).rejects.toThrow(
          'expire-tokens cannot act on a real etcd',
        );
        continue;
      }
      await etcd.fault('expire-tokens');
      expect(await statusOf(`${etcd.url}/v3/kv/put`, KEY_A, { headers })).toBe(401);
    }
  });

  describe('faults of connections', () => {
    it('hit clients with TLS', async () => {
      const etcd = await started(startEtcd({ tls: true }));
      const client = clientOf(etcd);
      await client.put('a', '1');
      await etcd.fault('half-open');
      const held = client.put('a', '2');
      expect(await isPending(held)).toBe(true);
      expect(await clientOf(etcd).get('a')).toMatchObject({ version: 1 });
      await etcd.fault('blackhole');
      const late = clientOf(etcd).get('a');
      expect(await isPending(late)).toBe(true);
      await etcd.fault('heal');
      await Promise.all([held, late]);
      if (isReal)
        return expect(etcd.fault('drop-reply')).rejects.toThrow(
          'drop-reply cannot act on a real etcd',
        );
      await etcd.fault('drop-reply');
      await expect(client.put('a', '3')).rejects.toThrow();
      expect(await client.get('a')).toMatchObject({ version: 3 });
    });

    it('hit clients of the JSON API; a write that is held up does not outlast recover', async () => {
      const etcd = await started(startEtcd());
      const agent = new Agent({ keepAlive: true });
      onTestFinished(() => agent.destroy());
      const put = () => statusOf(`${etcd.url}/v3/kv/put`, KEY_A, { agent }).catch(() => 'broken');
      await put();
      for (const [end, outcome] of [
        ['heal', 200],
        ['recover', 'broken'],
      ] as const) {
        await etcd.fault('blackhole');
        const held = put();
        expect(await isPending(held)).toBe(true);
        await etcd.fault(end);
        expect(await held).toBe(outcome);
      }
      await etcd.fault('drop-reply');
      expect(await put()).toBe('broken');
      expect(await clientOf(etcd).get('a')).toMatchObject({ version: 3 });
    });

    it('drop-reply hits the connection of a write over gRPC, and no other', async () => {
      const etcd = await started(startEtcd());
      const [writer, other] = [clientOf(etcd), clientOf(etcd)];
      const key = Buffer.from('a');
      const put = [
        { request: { $case: 'requestPut' as const, value: PutRequest.create({ key }) } },
      ];
      const closings: unknown[] = [];
      const stream = await other.caller.bidiStream(
        SERVICES.watch.watch,
        {},
        { onMessage() {}, onClose: (error) => closings.push(error) },
      );
      stream.send(
        WatchRequest.create({
          requestUnion: { $case: 'createRequest', value: WatchCreateRequest.create({ key }) },
        }),
      );
      await writer.get('a');
      await etcd.fault('drop-reply');
      await writer.maintenance.alarmList();
      await writer.call(SERVICES.kv.txn, { failure: put });
      await expect(writer.put('a', '', { lease: 9n })).rejects.toThrow('lease not found');
      await expect(writer.call(SERVICES.kv.txn, { success: put })).rejects.toMatchObject({
        code: 14,
      });
      await writer.put('a', Buffer.alloc(100_000));
      await etcd.fault('drop-reply');
      await expect(writer.put('a', Buffer.alloc(100_000))).rejects.toMatchObject({ code: 14 });
      expect(await other.get('a')).toMatchObject({ version: 3 });
      expect(closings).toEqual([]);
    });

    it('drop-reply waits for a write that is applied, and hits only one', async () => {
      const etcd = await started(startEtcd());
      const call = (path: string, body: string) => statusOf(`${etcd.url}/v3/kv/${path}`, body);
      await etcd.fault('drop-reply');
      expect(await call('range', KEY_A)).toBe(200);
      expect(await call('put', '{"key":"YQ==","lease":9}')).toBe(404);
      expect(await call('txn', `{"failure":[{"request_put":${KEY_A}}]}`)).toBe(200);
      await expect(call('txn', `{"success":[{"request_put":${KEY_A}}]}`)).rejects.toThrow();
      expect(await call('put', KEY_A)).toBe(200);
    });
  });

  it.each(isReal ? (['disk'] as const) : (['memory', 'disk'] as const))(
    'restore rewinds a cluster in %s, again and again',
    async (storage) => {
      const cluster = await started(startCluster({ storage, auth: true }));
      const { ID } = await clientOf(cluster).lease.grant({ TTL: 600 });
      await clientOf(cluster).put('a', '1', { lease: ID });
      await expect(cluster.fault('restore')).rejects.toThrow('there is no checkpoint');
      await cluster.checkpoint();
      const { endpoints } = cluster;
      for (const fault of ['compact', 'kill'] as const) {
        await cluster.reset();
        await cluster.fault(fault);
        await cluster.fault('restore');
        expect(await clientOf(cluster, { endpoints }).kv.range(ALL)).toMatchObject({
          header: { revision: 2 },
          kvs: [{ lease: ID }],
        });
      }
    },
  );

  it('the data can be changed while there is a majority, and recover brings one back', async () => {
    const cluster = await started(startCluster({ flags: QUICK_ELECTIONS }));
    await cluster.checkpoint();
    const changes = ['reset', 'compact', 'expire-leases', 'checkpoint', 'rollback'] as const;
    for (const [name, role] of [
      ['kill', 'leader'],
      ['isolate', 'leader'],
      ['isolate', 'follower'],
    ] as const) {
      await cluster.fault('recover');
      await clientOf(cluster).put('a', '1');
      const { members } = await cluster.fault(name, role);
      for (const change of changes) await cluster.fault(change);
      const endpoints = cluster.members
        .filter(({ name }) => name !== members[0])
        .map(({ url }) => url);
      expect(await clientOf(cluster, { endpoints }).get('a')).toBeUndefined();
    }
    await cluster.fault('kill', 'follower');
    for (const change of [...changes, 'restore', 'restart'] as const) {
      await expect(cluster.fault(change)).rejects.toThrow(/(no|lost) quorum.*"recover"/);
    }
    await cluster.fault('recover');
    await cluster.fault('restart');
    await clientOf(cluster).put('a', '1');
  });

  it('recover leaves out a member that a test has removed', async () => {
    const flags = [...QUICK_ELECTIONS, '--strict-reconfig-check=false'];
    const cluster = await started(startCluster({ flags }));
    const client = clientOf(cluster, { endpoints: [cluster.leader?.url ?? ''] });
    const [name] = (await cluster.fault('kill', 'follower')).members;
    const removed = (await client.cluster.memberList()).members.find((each) => each.name === name);
    await client.cluster.memberRemove(removed?.ID ?? 0n);
    await cluster.fault('recover');
    await cluster.reset();
    expect((await client.cluster.memberList()).members).toHaveLength(2);
  });
});

it('the clock passes an hour, and no more', async () => {
  const etcd = await started(startEtcd());
  const client = clientOf(etcd);
  await client.lease.grant({ TTL: 3599 });
  const { ID } = await client.lease.grant({ TTL: 3700 });
  await etcd.fault('clock', '1h');
  expect((await client.lease.list()).leases).toEqual([{ ID }]);
});

it('the control takes only a POST with its token that comes from no browser', async () => {
  const etcd = await started(startEtcd());
  const { url, close } = await serveFaults(etcd);
  onTestFinished(close);
  const { origin } = new URL(url);
  const refusals = await Promise.all([
    statusOf(`${origin}/kill`),
    statusOf(`${origin}/${'0'.repeat(32)}/kill`),
    statusOf(`${url}/kill`, '', { headers: { origin: 'null' } }),
    statusOf(`${url}/kill`, '', { headers: { 'sec-fetch-site': 'none' } }),
    statusOf(`${url}/kill`, '', { headers: { host: 'rebound.example' } }),
    statusOf(`${url}/kill`, '', { method: 'GET' }),
    statusOf(`${url}/kill`, 'member=m2'),
    ...['kill?member=m2', 'kill/', 'kill/%', 'kill/m9', 'constructor', 'clock/-1s'].map((path) =>
      statusOf(`${url}/${path}`),
    ),
    statusOf(`${url}/kill/follower`),
  ]);
  expect(refusals).toEqual([...Array(5).fill(403), 405, ...Array(7).fill(400), 409]);
  expect((await fetch(`${etcd.url}/health`)).ok).toBe(true);
  const response = await fetch(`${url}/kill/leader`, { method: 'POST' });
  expect(await response.json()).toEqual({ members: ['default'] });
  await expect(fetch(`${etcd.url}/health`)).rejects.toThrow();
});
