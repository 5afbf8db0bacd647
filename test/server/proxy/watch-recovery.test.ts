import { describe, expect, it, onTestFinished } from 'vitest';
import { Client, type ClientOptions } from '../../../src/client/client.js';
import { RollbackError } from '../../../src/client/errors.js';
import type { Watcher } from '../../../src/client/watcher.js';
import {
  WatchCreateRequest,
  type WatchResponse,
} from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../../src/protocol/proto/services.js';
import { startTestProxy } from '../../support/grpc-proxy.js';
import { freePort } from '../../support/loopback.js';
import { CHEAP_HASHES } from '../../support/patience.js';
import { startEtcd } from '../../support/start-etcd.js';
import { until } from '../../support/until.js';

const ROOT = { user: 'root', password: 'pw' };

function connect(endpoint: string, options: Partial<ClientOptions> = {}): Client {
  const client = new Client({ endpoints: [endpoint], ...options });
  onTestFinished(() => client.close());
  return client;
}

async function start() {
  const flags = [`--listen-client-urls=http://127.0.0.1:${await freePort()}`, CHEAP_HASHES];
  const etcd = await startEtcd({ flags });
  const proxy = await startTestProxy(etcd.endpoint);
  onTestFinished(async () => {
    await proxy.close();
    await etcd.stop();
  });
  const isShared = async (): Promise<boolean> =>
    (await proxy.metric('etcd_grpc_proxy_watchers_coalescing_total')) === 1;
  return { etcd, flags, proxy, isShared, direct: connect(etcd.endpoint) };
}

async function enableAuth({ auth }: Client): Promise<void> {
  await auth.userAdd({ name: 'root', password: 'pw' });
  await auth.userGrantRole('root', 'root');
  await auth.enable();
}

/** Collects the values that a watcher receives, and the error that ends it. */
function collect(watcher: Watcher): (string | Error)[] {
  const seen: (string | Error)[] = [];
  const run = async (): Promise<void> => {
    for await (const { events, error } of watcher) {
      seen.push(...events.map(({ kv }) => String(kv?.value)));
      if (error !== undefined) seen.push(error);
    }
  };
  void run();
  return seen;
}

/** A Watch stream that shows the responses as they arrive. */
async function openStream({ caller }: Client, ...requests: readonly Partial<WatchCreateRequest>[]) {
  const responses: WatchResponse[] = [];
  const listener = { onMessage: (one: WatchResponse) => void responses.push(one), onClose() {} };
  const call = await caller.bidiStream(SERVICES.watch.watch, {}, listener);
  for (const request of requests) {
    const value = WatchCreateRequest.create(request);
    call.send({ requestUnion: { $case: 'createRequest', value } });
  }
  await until('the watches exist', () => responses.length >= requests.length);
  responses.splice(0, requests.length);
  const ask = (): void => call.send({ requestUnion: { $case: 'progressRequest', value: {} } });
  /** `id@revision` for progress, `id:value` for events. */
  const seen = (): string[] =>
    responses.map(({ watchId, header, events }) =>
      events.length === 0
        ? `${watchId}@${header?.revision}`
        : `${watchId}:${events.map(({ kv }) => kv?.value)}`,
    );
  return { ask, seen };
}

const [A, B] = [Buffer.from('a'), Buffer.from('b')];

describe('a progress request', () => {
  it('is answered for the whole stream, and only to the client that asked', async () => {
    const { proxy, direct } = await start();
    const asking = await openStream(proxy.client, { key: A }, { key: B });
    const silent = await openStream(proxy.client, { key: A });
    await direct.put('other', '');
    asking.ask();
    await until('the answer arrived', () => asking.seen().length === 1);
    await direct.put('a', 'v');
    await until('the event arrived', () => silent.seen().length + asking.seen().length >= 3);
    expect(asking.seen()).toEqual(['-1@2', '0:v']);
    expect(silent.seen()).toEqual(['0:v']);
  });

  it('is answered after the events that the watcher still lacks', async () => {
    const { proxy, direct } = await start();
    await direct.put('a', 'old');
    await direct.put('other', '');
    const stream = await openStream(proxy.client, { key: A, startRevision: 1 });
    stream.ask();
    await until('the answer arrived', () => stream.seen().length === 2);
    expect(stream.seen()).toEqual(['0:old', '-1@3']);
  });

  it('is answered although another watcher starts in the future', async () => {
    const { proxy, direct } = await start();
    const stream = await openStream(proxy.client, { key: A, startRevision: 4 }, { key: B });
    stream.ask();
    await until('the answer arrived', () => stream.seen().length === 1);
    expect(stream.seen()).toEqual(['1@1']);
    for (const value of ['2', '3', '4']) await direct.put('a', value);
    await until('the event arrived', () => stream.seen().includes('0:4'));
    expect(stream.seen().filter((text) => text.includes(':'))).toEqual(['0:4']);
  });
});

it('watchers that are logged in go on after a member has forgotten their tokens', async () => {
  const { etcd, proxy, direct, isShared } = await start();
  await enableAuth(direct);
  const watchers = [1, 2].map(() => connect(proxy.address, ROOT).watch.watch({ key: A }));
  const seen = watchers.map(collect);
  await until('the watchers share a watch', isShared);
  const root = connect(etcd.endpoint, ROOT);
  await root.put('a', 'one');
  await until('the first event arrived', () => seen.every(({ length }) => length === 1));
  await etcd.restart();
  await connect(etcd.endpoint, ROOT).put('a', 'two');
  await until('the second event arrived', () => seen.every(({ length }) => length === 2));
  for (const values of seen) expect(values).toEqual(['one', 'two']);
});

it('a watcher that may no longer read gets the refusal of the cluster', async () => {
  const { etcd, proxy, direct } = await start();
  const watcher = proxy.client.watch.watch({ key: A });
  const seen = collect(watcher);
  await watcher.established;
  await enableAuth(direct);
  await etcd.restart();
  await until('the watch has ended', () => seen.length === 1);
  expect(String(seen[0])).toMatch(/user name is empty|permission denied/);
});

it('all watchers of a shared watch learn that the cluster has gone back', async () => {
  const { etcd, flags, proxy, direct, isShared } = await start();
  const seen = [1, 2].map(() => collect(connect(proxy.address).watch.watch({ key: A })));
  await until('the watchers share a watch', isShared);
  for (const value of ['1', '2', '3']) await direct.put('a', value);
  await until('the events arrived', () => seen.every(({ length }) => length === 3));
  await etcd.stop();
  const restored = await startEtcd({ flags });
  onTestFinished(() => restored.stop());
  await until('the watches have ended', () => seen.every(({ length }) => length === 4));
  for (const values of seen) {
    expect(values[3]).toBeInstanceOf(RollbackError);
    expect(String(values[3])).toContain('gone back from revision 4 to 1');
  }
  const fresh = proxy.client.watch.watch({ key: A });
  const later = collect(fresh);
  await fresh.established;
  await connect(restored.endpoint).put('a', 'new');
  await until('a new watcher gets the new history', () => later.includes('new'));
});
