import { describe, expect, it } from 'vitest';
import { clientWriter, etcdctlWriter, writeMany } from '../support/acknowledged-load.js';
import { clientDestination, clientInspection } from '../support/client-server.js';
import type { ClusterMember, ClusterProcesses } from '../support/cluster-processes.js';
import { finishLoad, testCluster, testLoad, untilWritten } from '../support/cluster-test.js';
import { CrashHistory } from '../support/crash-history.js';
import { hasRealEtcd } from '../support/real-etcd.js';
import { SEED, scaled } from '../support/scale.js';
import { seededRandom } from '../support/seeded-random.js';
import type { Destination } from '../support/workload.js';

/** Number of acknowledged writes between two events, such as a kill and a restart. */
const WRITES = 50;
const OPERATIONS = scaled(6000);
const ROUNDS = 6;
const CLIENTS = 24;
const SNAPSHOT_COUNT = 500;
/**
 * Number of writes that a stopped member misses, so that it needs a snapshot. A real 3.4 keeps 5000
 * entries for lagging members, in addition to the entries of its snapshot interval.
 */
const BEHIND = 7000;
const FLAGS = ['--unsafe-no-fsync', `--snapshot-count=${SNAPSHOT_COUNT}`];

/**
 * Makes each member the leader in turn, then kills and restarts it. If the members are connected
 * through proxies, also isolates each member while it is the leader. The other members must accept
 * writes meanwhile.
 */
async function leadAndDie(cluster: ClusterProcesses): Promise<string> {
  const load = testLoad(cluster);
  load.add(clientWriter(cluster.client()));
  load.add(etcdctlWriter(cluster.endpoints));
  for (const member of cluster.members) {
    await cluster.moveLeader(member);
    await untilWritten(cluster, load, WRITES);
    await member.end('SIGKILL');
    const others = cluster.members.filter((other) => other !== member);
    await cluster.untilLed(others, member);
    await untilWritten(cluster, load, WRITES);
    member.start();
    await member.untilServing();
    await untilWritten(cluster, load, WRITES);
    if (cluster.network === undefined) continue;
    await cluster.moveLeader(member);
    cluster.network.isolate(member.name, member.kind === 'ours' ? 'broken' : 'silent');
    await cluster.untilLed(others, member);
    await untilWritten(cluster, load, WRITES);
    cluster.network.heal();
    await member.untilServing();
  }
  return finishLoad(cluster, load);
}

/**
 * Stops one member until it lags far behind, and checks that it gets a snapshot from the leader.
 */
async function fallBehind(
  cluster: ClusterProcesses,
  behind: ClusterMember,
  leader: ClusterMember,
): Promise<void> {
  await cluster.moveLeader(leader);
  await behind.end('SIGKILL');
  const before = behind.log.length;
  await writeMany(leader.client, BEHIND);
  behind.start();
  await behind.until('applies a snapshot', () =>
    /"applied snapshot"|"applied incoming Raft snapshot"/.test(behind.log.slice(before)),
  );
  // etcd updates its applied index only with an entry. Until one follows the snapshot, it takes
  // itself for overloaded and refuses its own request to join.
  await writeMany(leader.client, 1);
  await behind.untilServing();
  await cluster.requireEqualHashes();
}

/**
 * Sends the operations to the members in turn, and rejects every operation after the first `count`.
 */
function roundRobin(members: readonly ClusterMember[], count: number): Destination {
  const destinations = members.map(({ client }) => clientDestination(client));
  let sent = 0;
  const next = (): Destination => {
    const destination = destinations[sent % destinations.length];
    if (destination === undefined || sent++ >= count) throw new Error('enough is sent');
    return destination;
  };
  return {
    put: async (request) => next().put(request),
    delete: async (request) => next().delete(request),
    txn: async (request) => next().txn(request),
    compact: async (revision) => next().compact(revision),
    grant: async (lease, ttlSeconds) => next().grant(lease, ttlSeconds),
    revoke: async (lease) => next().revoke(lease),
  };
}

describe.skipIf(!hasRealEtcd)('two real members and one etcdkit member', () => {
  it('elect leaders, replicate and tolerate failures when they form a new cluster', async () => {
    const cluster = await testCluster({ kinds: 'rro', flags: FLAGS, hasNetwork: true });
    console.info(`formed together: ${await leadAndDie(cluster)}`);
  });

  it('tolerate failures if etcdkit joined as a learner, and accept another real member later', async () => {
    const flags = [...FLAGS, '--strict-reconfig-check=false'];
    const cluster = await testCluster({ kinds: 'rr', flags });
    const [first] = cluster.members;
    await cluster.grow(cluster.client(), 'ours');
    console.info(`ours joined: ${await leadAndDie(cluster)}`);
    if (first === undefined) throw new Error('there is no member');
    await cluster.shrink(cluster.client(cluster.members.slice(1)), first);
    const ours = cluster.members.find(({ kind }) => kind === 'ours');
    if (ours === undefined) throw new Error('ours is missing');
    await cluster.moveLeader(ours);
    await cluster.grow(ours.client, 'real', 'successor');
    await cluster.requireEqualHashes();
  });

  it('send snapshots to each other, from a real leader to etcdkit and the other way round', async () => {
    const cluster = await testCluster({ kinds: 'rro', flags: FLAGS });
    const [real, other, ours] = cluster.members;
    if (real === undefined || other === undefined || ours === undefined) {
      throw new Error('three members are expected');
    }
    await fallBehind(cluster, ours, real);
    await fallBehind(cluster, real, ours);
    await cluster.moveLeader(other);
    const { revision, hash } = await cluster.requireEqualHashes();
    console.info(`snapshots both ways: revision ${revision}, hash ${hash}`);
  });

  it("renew each other's leases, and let them expire", async () => {
    const cluster = await testCluster({ kinds: 'rro', flags: FLAGS });
    let next = 0n;
    for (const leader of cluster.members) {
      await cluster.moveLeader(leader);
      for (const { client, name } of cluster.members) {
        const ID = ++next;
        await client.lease.grant({ ID, TTL: 60 });
        await client.kv.put({ key: Buffer.from(`${ID}`), value: Buffer.from(name), lease: ID });
        for (const other of cluster.members) {
          const { TTL } = await other.client.lease.keepAliveOnce(ID);
          expect(TTL).toBe(60);
          const { keys, grantedTTL } = await other.client.lease.timeToLive({ ID, keys: true });
          expect({ keys: keys.map(String), grantedTTL }).toEqual({
            keys: [`${ID}`],
            grantedTTL: 60,
          });
        }
      }
    }
    const ours = cluster.members.find(({ kind }) => kind === 'ours');
    if (ours === undefined) throw new Error('ours is missing');
    for (const leader of [ours, cluster.members.find((member) => member !== ours) ?? ours]) {
      await cluster.moveLeader(leader);
      const ID = ++next;
      await ours.client.lease.grant({ ID, TTL: 1 });
      const key = Buffer.from(`${ID}`);
      await ours.client.kv.put({ key, value: Buffer.from('short'), lease: ID });
      await cluster.until('the lease has ended', async () => {
        const { kvs } = await ours.client.kv.range({ key });
        return kvs.length === 0;
      });
    }
    await cluster.requireEqualHashes();
  });

  it(`have the same data after ${OPERATIONS} operations of all kinds`, async () => {
    const cluster = await testCluster({ kinds: 'rro', flags: FLAGS });
    const random = seededRandom(SEED);
    const history = new CrashHistory(CLIENTS);
    const perRound = Math.ceil(OPERATIONS / ROUNDS);
    await history.begin(roundRobin(cluster.members, 1));
    for (let round = 0; history.acknowledgedCount < OPERATIONS; round++) {
      const leader = cluster.members[round % 3];
      const inspected = cluster.members[(round + 1) % 3];
      if (leader === undefined || inspected === undefined) throw new Error('a member is missing');
      await history.verify(clientInspection(inspected.client));
      await cluster.moveLeader(leader);
      await history.write(roundRobin(cluster.members, perRound), random, () => {});
    }
    for (const { client, name, kind } of cluster.members) {
      await history.verify(clientInspection(client)).catch((error: unknown) => {
        throw new Error(`${name} (${kind}), seed ${SEED}`, { cause: error });
      });
    }
    expect(history.compactRevision).toBeGreaterThan(0);
    const { revision, hash } = await cluster.requireEqualHashes();
    console.info(
      `${history.acknowledgedCount} operations: revision ${revision}, compacted ${history.compactRevision}, hash ${hash}`,
    );
  });
});
