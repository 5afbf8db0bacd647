import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { GrpcCode, RpcError } from '../../src/protocol/proto/errors.js';
import { AcknowledgedLoad, clientWriter } from '../support/acknowledged-load.js';
import { type ClusterMember, STEADY_LEADER } from '../support/cluster-processes.js';
import { finishLoad, testCluster, untilWritten } from '../support/cluster-test.js';
import { ALL_RELEASES, describeReleases } from '../support/describe-releases.js';

/** Pause between two writes of a writer, ms. */
const WRITE_PAUSE_MILLIS = 120;

/**
 * Two passing errors have the code Unknown in etcd: a leader drops proposals while it hands over,
 * and a removed etcd stops its Raft node before it stops serving.
 */
function mayBeRetried(error: unknown): boolean {
  if (!(error instanceof RpcError)) return false;
  if (error.code === GrpcCode.Unavailable || error.code === GrpcCode.DeadlineExceeded) return true;
  return ['raft proposal dropped', 'raft: stopped'].includes(error.message);
}

describeReleases('three real members under load', ALL_RELEASES, (release) => {
  it('become etcdkit members with one start each, and real ones again', async () => {
    // With frequent snapshots, some members get the state as a snapshot and others as a log.
    const flags = ['--snapshot-count=150', STEADY_LEADER];
    const cluster = await testCluster({ kinds: 'rrr', release, flags });
    const client = cluster.client();
    const write = clientWriter(client, 5000);
    const load = new AcknowledgedLoad('load/');
    onTestFinished(() => load.stop());
    load.add((key, value) => sleep(WRITE_PAUSE_MILLIS).then(() => write(key, value)), 3);
    const settle = async (): Promise<void> => {
      client.setEndpoints(cluster.endpoints);
      await untilWritten(cluster, load, 20);
      const { members } = await client.cluster.memberList();
      expect(members.map(({ peerURLs, isLearner }) => `${peerURLs} ${isLearner}`).sort()).toEqual(
        cluster.members.map(({ peerUrl }) => `${peerUrl} false`).sort(),
      );
    };
    const versionAt = async ({ endpoint }: ClusterMember): Promise<unknown> =>
      ((await (await fetch(`http://${endpoint}/version`)).json()) as { etcdcluster: string })
        .etcdcluster;
    const version = `3.${release.minor}.0`;
    const first = await cluster.leader();
    await first.until('has the cluster version', async () => (await versionAt(first)) === version);

    /** Starts a new member, kills it when it logs `killedAt`, and starts it again. */
    const replace = async (old: ClusterMember, killedAt: string, name?: string) => {
      const joining = [`--join=${cluster.endpoints.join()}`, `--replace=${old.name}`];
      const member = await cluster.prepare('ours', name);
      member.start(joining);
      await member.until(killedAt, () => member.log.includes(killedAt));
      await member.end();
      member.start(joining);
      await member.until('has joined', () => member.log.includes('joined the cluster'));
      await member.untilServing();
      // etcd ends by itself when it has been removed.
      await old.exit;
      await old.close();
      cluster.members.splice(cluster.members.indexOf(old), 1);
      await settle();
      return member;
    };
    const [dead, last] = cluster.members.filter((member) => member !== first);
    if (dead === undefined || last === undefined) throw new Error('three members are needed');
    await dead.end();
    await replace(dead, 'added this member as a learner', 'new0');
    await cluster.moveLeader(first);
    const successor = await replace(first, 'ready to serve client requests', 'new1');
    expect(successor.log).toContain('leadership transfer starting');
    await replace(last, 'starting an etcd server', last.name);

    // A new leader checks the members' versions at once.
    const ours = [...cluster.members];
    for (const member of ours) await cluster.moveLeader(member);
    for (const member of ours) expect(await versionAt(member)).toBe(version);

    for (const [position, old] of ours.entries()) {
      const real = await cluster.grow(client, 'real', `back${position}`);
      await cluster.moveLeader(real);
      await cluster.shrink(real.client, old);
      await settle();
    }
    expect(cluster.members.map(({ kind }) => kind)).toEqual(['real', 'real', 'real']);
    await finishLoad(cluster, load);
    expect([...load.failures.values()].filter((error) => !mayBeRetried(error))).toEqual([]);
  });
});
