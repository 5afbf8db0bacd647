import { describe, expect, it } from 'vitest';
import { Client } from '../../src/client/client.js';
import { startCluster, startEtcd } from '../../src/testing.js';
import { until } from '../support/until.js';

const KEY = { key: Buffer.from('k') };

describe.each(['memory', 'disk'] as const)('a server with its data in %s', (storage) => {
  it('loses only unfinished writes when it is killed', async () => {
    const etcd = await startEtcd({ storage });
    const client = new Client({ endpoints: [etcd.endpoint] });
    await client.kv.put({ ...KEY, value: Buffer.from('1') });
    const health = await fetch(`${etcd.url}/health`);
    expect(health.ok).toBe(true);
    etcd.slowDisk(60_000);
    const unfinished = client.kv.put({ ...KEY, value: Buffer.from('2') });
    const outcome = expect(unfinished).rejects.toThrow();
    await new Promise((resolve) => setTimeout(resolve, 20));
    await etcd.kill();
    await outcome;
    await expect(fetch(`${etcd.url}/health`)).rejects.toThrow();
    etcd.slowDisk(0);
    await etcd.restart();
    const { kvs } = await client.kv.range(KEY);
    expect(kvs[0]?.value.toString()).toBe('1');
    await etcd.restart();
    expect((await client.kv.range(KEY)).count).toBe(1);
    client.close();
    await etcd.stop();
  });
});

it('delays writes on a slow disk, but does not delay reads', async () => {
  const etcd = await startEtcd();
  const client = new Client({ endpoints: [etcd.endpoint] });
  await client.kv.put(KEY);
  etcd.slowDisk(100);
  const started = performance.now();
  await client.kv.put(KEY);
  expect(performance.now() - started).toBeGreaterThanOrEqual(95);
  // A read that waited for this disk would not end in time.
  etcd.slowDisk(600_000);
  expect((await client.kv.range(KEY)).count).toBe(1);
  await etcd.kill();
  expect(() => etcd.slowDisk(-1)).toThrow('invalid delay: -1');
  client.close();
  await etcd.stop();
});

it('elects another leader when the leader is killed', async () => {
  const cluster = await startCluster();
  const client = new Client({ endpoints: cluster.endpoints });
  await client.kv.put({ ...KEY, value: Buffer.from('1') });
  const { leader } = cluster;
  await leader?.kill();
  expect(cluster.leader).toBeUndefined();
  await cluster.clock.advance('2s');
  await client.kv.put({ ...KEY, value: Buffer.from('2') });
  expect(cluster.leader?.name).not.toBe(leader?.name);
  await leader?.start();
  const own = new Client({ endpoints: [leader?.endpoint ?? ''] });
  await until('it has caught up', async () => {
    const { kvs } = await own.kv.range({ ...KEY, serializable: true });
    return kvs[0]?.value.toString() === '2';
  });
  own.close();
  client.close();
  await cluster.stop();
});
