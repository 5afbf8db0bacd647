import { afterAll, beforeAll, expect, it } from 'vitest';
import { Client } from '../../src/client/client.js';
import { startEtcd, type TestCluster } from '../../src/testing.js';
import { until } from '../support/until.js';
import { describeMemberKinds } from './support.js';

const KEY = { key: Buffer.from('k') };

describeMemberKinds('startCluster', ({ startCluster }) => {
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

  it('knows the next leader as soon as a write has succeeded', async () => {
    await cluster.fault('recover');
    const { leader } = cluster;
    await leader?.kill();
    expect(cluster.leader).toBeUndefined();
    await expect(fetch(`${leader?.url}/health`)).rejects.toMatchObject({
      cause: { code: 'ECONNREFUSED' },
    });
    // A write that is sent to the dead leader gets no answer.
    const put = () => client.kv.put(KEY, { deadlineMillis: client.deadlineIn(300) });
    await until('a write succeeds', () => put().then(Boolean, () => false));
    expect(cluster.members.filter((member) => member !== leader)).toContain(cluster.leader);
  });

  it('stops a member that waits for a majority', async () => {
    const { members } = cluster;
    await cluster.fault('stop');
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
