import { describe, expect, it } from 'vitest';
import { describeReleases } from '../support/describe-releases.js';
import { canRunNodes } from '../support/nodes/kubeadm-node.js';
import { privateNetwork } from '../support/nodes/machine.js';
import type { Supervisor } from '../support/nodes/supervisor.js';
import type { RealRelease } from '../support/real-programs.js';
import { IS_EXHAUSTIVE } from '../support/scale.js';
import { KUBEADM, type Platform, SYSTEMD } from './recovery-clusters.js';
import { Reader } from './recovery-guide.js';
import { RecoveryLoad } from './recovery-load.js';

/* Follows docs/disaster-recovery.md and docs/restoring.md on real members that take writes. */

const DESTROY_DATA = 'rm -r $DATA/member/*';
const DESTROY_DATABASE = 'dd if=/dev/zero of=$DATA/member/snap/db bs=4096 count=2 conv=notrunc';

async function loadedCluster(platform: Platform, release: RealRelease) {
  const members = await platform.create(await privateNetwork(), release);
  const [cp1, cp2, cp3] = members as [Supervisor, Supervisor, Supervisor];
  const reader = new Reader(platform, members);
  const status = await reader.run(cp1, 'etcdkit wait --healthy --cluster; etcdctl endpoint status');
  expect(status).toContain(`, ${release.version}, `);
  const load = await RecoveryLoad.start(reader, cp1);
  /** Makes a member the leader, which never lags, and lets it acknowledge some writes. */
  const lead = async (member: Supervisor): Promise<void> => {
    await reader.run(
      member,
      `id=$(etcdctl endpoint status | cut -d, -f2)
      ETCDCTL_ENDPOINTS=$(etcdctl member list | cut -d, -f5 | xargs | tr ' ' ,) etcdctl move-leader $id`,
    );
    await load.untilMoreWrites();
  };
  const crash = async (...lost: Supervisor[]): Promise<void> => {
    await Promise.all(lost.map((member) => member.kill()));
    for (const member of lost) await reader.run(member, DESTROY_DATA);
  };
  return { members, cp1, cp2, cp3, reader, load, lead, crash };
}

type Cluster = Awaited<ReturnType<typeof loadedCluster>>;

/** The first node of kubeadm is the hardest: with its own flags, it founds another cluster. */
async function loseLeader({ cp1, cp2, reader, load, lead, crash }: Cluster): Promise<void> {
  await lead(cp1);
  await crash(cp1);
  await load.untilMoreWrites();
  await reader.replace(cp1, cp2);
  await load.expectRecovered();
}

async function loseTwoMembers(cluster: Cluster): Promise<void> {
  const { members, cp1, cp2, cp3, reader, load, lead, crash } = cluster;
  await lead(cp2);
  await crash(cp1, cp3);
  await cp2.kill();
  await reader.stop(...members);
  await reader.pickSurvivor(cp2);
  const report = await reader.salvage(cp2);
  expect(report).toMatch(/other members of the cluster may have writes after revision.*exit 7$/s);
  await reader.addOthers(cp2);
  await load.expectRecovered();
}

/** The only intact member has lagged, and the last writes are in the WAL of a damaged one. */
async function damageTheLatest(cluster: Cluster): Promise<void> {
  const { members, cp1, cp2, cp3, reader, load, lead, crash } = cluster;
  await lead(cp3);
  await cp1.kill();
  await load.untilMoreWrites();
  await Promise.all([cp2.kill(), crash(cp3)]);
  await reader.run(cp2, DESTROY_DATABASE);
  await reader.stop(...members);
  const alone = await reader.run(
    cp1,
    `etcdkit salvage $DATA --to alone.db >/dev/null 2>&1 || [ $? = 7 ]
    etcdkit get / --prefix --keys-only --from alone.db`,
  );
  expect(alone.split('\n')).toContain(load.acknowledged.at(0));
  expect(alone.split('\n')).not.toContain(load.acknowledged.at(-1));
  expect(await reader.pickSurvivor(cp1, cp2)).toContain('Do not use --force-new-cluster');
  expect(await reader.salvage(cp1, cp2)).toMatch(/exit 0$/);
  await reader.addOthers(cp1);
  await load.expectRecovered();
}

/** Without writes in flight, the survivor knows that all its entries are committed. */
async function loseIdleQuorum(cluster: Cluster): Promise<void> {
  const { members, cp1, cp2, cp3, reader, load, lead, crash } = cluster;
  await lead(cp3);
  await load.stop();
  await load.expectRecovered();
  await crash(cp1, cp2);
  await reader.stop(...members);
  const picked = await reader.pickSurvivor(cp3);
  expect(picked).toMatch(/^ {2}etcd --name cp3 .* --force-new-cluster$/m);
  expect(picked).toMatch(/exit 7$/);
  await reader.forceNewCluster(cp3);
  await reader.addOthers(cp3);
  await load.expectRecovered();
}

async function restoreBackup({ members, cp1, reader, load, crash }: Cluster): Promise<void> {
  await load.stop();
  await reader.run(cp1, 'etcdkit backup run --to backups');
  await crash(...members);
  await reader.restore(cp1);
  await load.expectRecovered();
}

async function losePassword({ cp1, reader, load }: Cluster): Promise<void> {
  await load.stop();
  await load.expectRecovered();
  await reader.run(cp1, 'etcdkit user add root:forgotten; etcdkit auth enable');
  await reader.resetPassword(cp1, 'remembered');
  await reader.run(cp1, 'etcdctl --user=root:remembered auth disable');
  await load.expectRecovered();
}

/** Every run takes each block of the guides, and each release. The full run takes all pairs. */
const RARER_LOSSES = [
  { lose: damageTheLatest, usually: ['With systemd 6'] },
  { lose: loseIdleQuorum, usually: ['With systemd 5', 'With kubeadm 6'] },
  { lose: restoreBackup, usually: ['With systemd 6', 'With kubeadm 5'] },
  { lose: losePassword, usually: ['With systemd 5'] },
];

describe.skipIf(!canRunNodes).each([SYSTEMD, KUBEADM])('$heading', (platform) => {
  describeReleases('the guides lose no acknowledged write', [6, 5], (release) => {
    // One test for all, because a cluster takes long to set up.
    it('after the loss of a member, of the quorum, and rarer ones', async () => {
      const cluster = await loadedCluster(platform, release);
      await loseLeader(cluster);
      await loseTwoMembers(cluster);
      for (const { lose, usually } of RARER_LOSSES) {
        if (IS_EXHAUSTIVE || usually.includes(`${platform.heading} ${release.minor}`))
          await lose(cluster);
      }
    });
  });
});
