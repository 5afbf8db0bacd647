import { describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { SERVICES } from '../../../src/protocol/proto/services.js';
import { startTestProxy } from '../../support/grpc-proxy.js';
import { startEtcd } from '../../support/start-etcd.js';
import { until } from '../../support/until.js';

const key = Buffer.from('k');

async function start(...flags: readonly string[]) {
  const etcd = await startEtcd();
  const direct = new Client({ endpoints: [etcd.endpoint] });
  const proxy = await startTestProxy(etcd.endpoint, ...flags);
  onTestFinished(async () => {
    direct.close();
    await proxy.close();
    await etcd.stop();
  });
  /** Returns the values that the proxy reports, or the message of its error. */
  const read = (fields: Parameters<Client['kv']['range']>[0] = {}): Promise<string> =>
    proxy.client.kv.range({ key, serializable: true, ...fields }).then(
      ({ kvs }) => kvs.map(({ value }) => value.toString()).join(),
      ({ message }: Error) => message,
    );
  return { etcd, direct, proxy, read };
}

async function enableAuth({ auth }: Client): Promise<void> {
  await auth.userAdd({ name: 'root', password: 'pw' });
  await auth.userGrantRole('root', 'root');
  await auth.enable();
}

describe('a cached response ends after a change that bypasses the proxy', () => {
  it.each<[string, string, (direct: Client, lease: bigint) => Promise<unknown>]>([
    ['a write', 'new', (direct) => direct.put('k', 'new')],
    ['the end of a lease', '', (direct, lease) => direct.lease.revoke(lease)],
    ['new permissions', 'etcdserver: user name is empty', enableAuth],
  ])('%s', async (_what, expected, change) => {
    const { direct, read } = await start('--cache-max-age=50ms');
    const { ID: lease } = await direct.lease.grant({ TTL: 600 });
    await direct.kv.put({ key, value: Buffer.from('old'), lease });
    expect(await read()).toBe('old');
    await change(direct, lease);
    await until('the proxy shows the change', async () => (await read()) === expected);
  });

  it('a compaction', async () => {
    const { direct, read } = await start('--cache-max-age=50ms');
    for (const value of ['1', '2']) await direct.put('k', value);
    expect(await read({ revision: 2 })).toBe('1');
    await direct.kv.compact({ revision: 3 });
    await until('the proxy refuses', async () => /compacted/.test(await read({ revision: 2 })));
  });

  it('a write, without any flag', async () => {
    const { direct, read } = await start();
    expect(await read()).toBe('');
    await direct.put('k', 'new');
    await until('the proxy shows the write', async () => (await read()) === 'new');
  });
});

it('ends cached responses at once for leases and elections that pass through the proxy', async () => {
  const { proxy, read } = await start('--cache-max-age=1h');
  const { client } = proxy;
  const candidates = { key: Buffer.from('k/'), rangeEnd: Buffer.from('k0') };
  const { ID: lease } = await client.lease.grant({ TTL: 600 });
  expect(await read(candidates)).toBe('');
  await client.caller.call(SERVICES.election.campaign, { name: key, lease, value: key });
  expect(await read(candidates)).toBe('k');
  await client.lease.revoke(lease);
  expect(await read(candidates)).toBe('');
});

it('caches nothing with --cache-max-age=0', async () => {
  const { direct, proxy, read } = await start('--cache-max-age=0');
  for (const value of ['1', '2']) {
    await direct.put('k', value);
    expect(await read()).toBe(value);
  }
  expect(await proxy.metric('etcd_grpc_proxy_cache_keys_total')).toBe(0);
});

describe('the value of a key that the proxy owns', () => {
  const LINEARIZABLE = { serializable: false };
  const leasingKey = Buffer.from('leasing/k');

  async function owning(maxAge: string) {
    const world = await start(
      '--experimental-leasing-prefix=leasing/',
      `--cache-max-age=${maxAge}`,
    );
    await world.direct.put('k', 'old');
    await until('the proxy owns the key', async () => {
      await world.read(LINEARIZABLE);
      return (await world.direct.kv.range({ key: leasingKey })).count === 1;
    });
    return world;
  }

  it('is read again after a write that ignores the leasing protocol', async () => {
    const { direct, read } = await owning('50ms');
    await direct.put('k', 'new');
    await until('the proxy shows the write', async () => (await read(LINEARIZABLE)) === 'new');
  });

  it('is forgotten when its leasing key is deleted', async () => {
    const { direct, read } = await owning('1h');
    await direct.put('k', 'new');
    await direct.kv.deleteRange({ key: leasingKey });
    await until('the proxy shows the write', async () => (await read(LINEARIZABLE)) === 'new');
  });

  it('is not given to a client with another token', async () => {
    const { direct, proxy } = await owning('1h');
    await enableAuth(direct);
    const other = proxy.client.caller.withToken('unknown.1');
    await expect(other.call(SERVICES.kv.range, { key })).rejects.toThrow('invalid auth token');
  });
});
