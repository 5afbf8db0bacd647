import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../src/client/client.js';
import { startCluster, startEtcd, type TestCluster } from '../../src/testing.js';
import { until } from '../support/until.js';

const KEY = { key: Buffer.from('k') };

describe('startCluster', () => {
  let cluster: TestCluster;
  let client: Client;

  beforeAll(async () => {
    cluster = await startCluster();
    client = new Client({ endpoints: cluster.endpoints });
  });
  afterAll(async () => {
    client?.close();
    await cluster?.stop();
    await cluster?.stop();
  });

  const valueAt = async (index: number, serializable: boolean): Promise<string | undefined> => {
    const one = new Client({ endpoints: [cluster.endpoints[index] ?? ''] });
    try {
      const signal = AbortSignal.timeout(serializable ? 5000 : 300);
      const { kvs } = await one.kv.range({ ...KEY, serializable }, { signal });
      return kvs[0]?.value.toString();
    } finally {
      one.close();
    }
  };

  it('starts members that know each other', async () => {
    const { members } = await client.cluster.memberList();
    expect(members.map(({ name }) => name).sort()).toEqual(['m1', 'm2', 'm3']);
  });

  it('keeps working while a member is down, and the member catches up when it is back', async () => {
    await client.kv.put({ ...KEY, value: Buffer.from('1') });
    await cluster.members[0]?.stop();
    await client.kv.put({ ...KEY, value: Buffer.from('2') });
    await cluster.members[0]?.start();
    await until('the member has caught up', async () => (await valueAt(0, true)) === '2');
  });

  it('isolates a member until the network is healed', async () => {
    const alone = cluster.members.findIndex((member) => member !== cluster.leader);
    cluster.isolate(alone);
    const { leader } = cluster;
    const atLeader = new Client({ endpoints: [leader?.endpoint ?? ''] });
    await atLeader.kv.put({ ...KEY, value: Buffer.from('3') });
    atLeader.close();
    expect(await valueAt(alone, true)).toBe('2');
    await expect(valueAt(alone, false)).rejects.toThrow();
    cluster.heal();
    await until('the member has caught up', async () => (await valueAt(alone, true)) === '3');
  });

  it('stops a member that waits for a majority', async () => {
    const { members } = cluster;
    await Promise.all(members.map((member) => member.stop()));
    const starting = members[0]?.start();
    await members[0]?.stop();
    await expect(starting).rejects.toThrow();
    await Promise.all(members.map((member) => member.start()));
  });

  it('refuses an invalid number of members, and an unknown member', async () => {
    await expect(startCluster({ members: 0 })).rejects.toThrow('1 to 7 members, not 0');
    expect(() => cluster.partition(0, 'm9')).toThrow('the cluster has no member m9');
  });
});

it('lets leases expire when the clock is advanced', async () => {
  const etcd = await startEtcd();
  const client = new Client({ endpoints: [etcd.endpoint] });
  const { ID } = await client.lease.grant({ TTL: 60 });
  await client.kv.put({ ...KEY, lease: ID });
  await etcd.clock.advance('50s');
  expect((await client.kv.range(KEY)).count).toBe(1);
  await etcd.clock.advance(15_000);
  expect((await client.kv.range(KEY)).count).toBe(0);
  await expect(etcd.clock.advance('soon')).rejects.toThrow();
  client.close();
  await etcd.stop();
});
