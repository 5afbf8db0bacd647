import { rm } from 'node:fs/promises';
import { expect, it, onTestFinished } from 'vitest';
import {
  type ClusterMember,
  ClusterProcesses,
  initialFlags,
} from '../support/cluster-processes.js';
import { RECOVERED } from '../support/damaged-member.js';
import { describeReleases } from '../support/describe-releases.js';
import { tempDir } from '../support/temp-dir.js';

const KEY = Buffer.from('paid');

describeReleases('a member without data beside etcd', ['main', 4], (release) => {
  it('votes at its first start, but not after its directory was emptied', async () => {
    const cluster = await ClusterProcesses.plan(await tempDir(), { kinds: 'rro', release });
    onTestFinished(() => cluster.stop());
    const [sound, behind, ours] = cluster.members as [ClusterMember, ClusterMember, ClusterMember];
    const flags = initialFlags({ cluster: cluster.initialCluster, state: 'new' });
    const serve = async (...members: ClusterMember[]): Promise<void> => {
      for (const member of members) member.start(flags);
      for (const member of members) await member.untilServing();
    };
    await serve(sound, behind);
    await Promise.all([sound.end(), behind.end()]);
    await serve(ours, behind);
    await serve(sound);

    await cluster.moveLeader(sound);
    await behind.end();
    await sound.client.kv.put({ key: KEY });
    await Promise.all([sound.end(), ours.end()]);
    await rm(ours.dataDir, { recursive: true });
    ours.log = '';
    ours.start(flags);
    await ours.until('has founded the cluster again', () => ours.log.includes('became follower'));
    behind.start();
    await ours.until('notices its loss', () => ours.log.includes('has run before, but its log'));

    await serve(sound);
    await ours.until('has recovered', () => ours.log.includes(RECOVERED));
    for (const member of cluster.members) {
      await member.untilServing();
      expect((await member.client.kv.range({ key: KEY })).count).toBe(1);
    }
  });
});
