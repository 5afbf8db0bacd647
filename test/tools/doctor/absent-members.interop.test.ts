/* Members that are dead or frozen must be named as such, even where little else can be asked. */

import { expect, it, onTestFinished } from 'vitest';
import { listeningProcess } from '../../../src/base/platform/network/local-listeners.js';
import type { Verdict } from '../../../src/tools/doctor/verdict.js';
import { etcdkit } from '../../commands/stored-state/support.js';
import { describeReleases } from '../../support/describe-releases.js';
import { startRealCluster } from '../../support/real-cluster.js';
import type { RealEtcd } from '../../support/real-etcd.js';
import { until } from '../../support/until.js';

async function untilLeaderless({ endpoint }: RealEtcd): Promise<void> {
  const metrics = async () => (await fetch(`http://${endpoint}/metrics`)).text();
  await until('it has no leader', async () => (await metrics()).includes('has_leader 0\n'));
}

async function verdictsOf(flags: string): Promise<Verdict[]> {
  return JSON.parse((await etcdkit(`doctor ${flags} -w=json`)).stdout).verdicts;
}

describeReleases('a cluster without quorum, to which nobody can log in', [4], (release) => {
  it('has two members to start, and none that was removed', async () => {
    const cluster = await startRealCluster(3, { release });
    onTestFinished(() => cluster.stop());
    const [left, ...dead] = cluster.members as [RealEtcd, ...RealEtcd[]];
    for (const line of ['user add root:secret', 'user grant-role root root', 'auth enable'])
      left.ctl(line.split(' '));
    await Promise.all(dead.map((member) => member.kill()));
    await untilLeaderless(left);
    expect(await verdictsOf(`--endpoints=${cluster.endpoints} --user=root:secret`)).toMatchObject([
      {
        id: 'quorum-lost',
        evidence: expect.arrayContaining(['1 of 3 members running; quorum needs 2']),
      },
    ]);
  });
});

describeReleases('a frozen member to which the others stay connected', ['main'], (release) => {
  it('is said to hang, and does not count for quorum', async () => {
    const cluster = await startRealCluster(3, { release });
    onTestFinished(() => cluster.stop());
    const [frozen, left, dead] = cluster.members as [RealEtcd, RealEtcd, RealEtcd];
    process.kill((await listeningProcess(frozen.ports.client))?.id as number, 'SIGSTOP');
    await until('the others serve', async () => {
      return (await etcdkit(`put a b --endpoints=${left.endpoint}`)).exitCode === 0;
    });
    const flags = `--endpoints=${cluster.endpoints}`;
    expect(await verdictsOf(flags)).toContainEqual(
      expect.objectContaining({ id: 'member-down', title: expect.stringContaining('m0 hangs') }),
    );

    await dead.kill();
    await untilLeaderless(left);
    const [verdict] = await verdictsOf(flags);
    expect(verdict?.id).toBe('quorum-lost');
    expect(verdict?.evidence.join('\n')).toMatch(/1 of 3 members running.*m0 hangs/s);
    expect(verdict?.next[0]?.text).toBe('Start m2');
  });
});
