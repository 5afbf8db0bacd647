import { existsSync, realpathSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { expectRefusal, run, succeed } from '../../safety/support.js';
import { ALL_RELEASES, describeReleases } from '../../support/describe-releases.js';
import { startRealCluster } from '../../support/real-cluster.js';
import { type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import type { RealRelease } from '../../support/real-programs.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';
import { Node, newKey } from './node.js';

/** Backs up three nodes, and loses the last. */
async function withLostNode(release: RealRelease) {
  const root = realpathSync(await tempDir());
  const cluster = await startRealCluster(3, { release, flags: ['--unsafe-no-fsync'] });
  onTestFinished(() => cluster.stop());
  const members = cluster.members as [RealEtcd, RealEtcd, RealEtcd];
  const nodes = members.map(
    ({ ports }, at) => new Node(root, `m${at}`, `http://127.0.0.1:${ports.peer}`),
  ) as [Node, Node, Node];
  const key = await newKey(`${root}/key.txt`);
  await succeed(`put color green --endpoints=${cluster.endpoints}`);
  for (const node of nodes)
    await succeed(
      `backup run --endpoints=${cluster.endpoints} --to=${root}/store ${key.write} ${node.flag} --include-control-plane`,
    );
  const [, , lost] = nodes;
  await members[2].kill();
  lost.lose();
  const restore = (flags = '') =>
    run(`backup restore ${root}/store ${key.read} ${lost.flag} --node=m2 ${flags}`);
  return { root, members, nodes, lost, restore };
}

describeReleases('the restore of one of three nodes', ALL_RELEASES, (release) => {
  it('is refused while the others have a quorum, and says how to go on', async () => {
    const { root, members, nodes, lost, restore } = await withLostNode(release);
    const refusal = await restore('--with-files');
    expectRefusal(refusal, 'still has a quorum with m0 and m1');
    expectRefusal(await restore('--bump-revision=1000000000 --mark-compacted'), 'has a quorum');
    expect([existsSync(lost.root), existsSync(lost.data)]).toEqual([false, false]);
    expect((await restore(`--data-dir=${root}/elsewhere`)).exitCode).toBe(0);
    expect((await restore(`--files-to=${root}/files`)).exitCode).toBe(0);

    const [, removal = ''] = /etcdkit (.*member remove \w+)/.exec(refusal.stderr) ?? [];
    const survivors = `--endpoints=${members[0].endpoint}`;
    await until('etcd removes the member', () =>
      succeed(`${removal.replace(lost.flag, nodes[0].flag)} ${survivors}`).then(Boolean),
    );
    expect(await succeed(`member list ${survivors}`)).not.toContain('m2');
    const again = await restore('--with-files');
    expectRefusal(again, 'has a quorum');
    expect(again.stderr).not.toContain('member remove');

    const forced = await restore(`--with-files ${/--replace-\w+/.exec(again.stderr)}`);
    expect([forced.exitCode, forced.stdout.match(/--replace-cluster/g)?.length]).toEqual([0, 2]);
  });

  it('warns if they cannot be asked or still run, but not if they are stopped', async () => {
    const { root, members, lost, restore } = await withLostNode(release);
    await members[1].kill();
    expect(await restore()).toMatchObject({
      exitCode: 0,
      stderr: expect.stringContaining('etcd still runs on m0, without a quorum'),
    });
    await succeed(`snapshot save ${root}/newer.db --endpoints=${members[0].endpoint}`);
    rmSync(lost.data, { recursive: true });
    const refusing = createServer((socket) => socket.destroy()).listen(
      members[1].ports.peer,
      '127.0.0.1',
    );
    onTestFinished(() => void refusing.close());
    expect(await restore()).toMatchObject({
      exitCode: 0,
      stderr: expect.stringContaining('could not be asked (m1: '),
    });
    rmSync(lost.data, { recursive: true });
    await members[0].kill();
    expect(await restore()).toMatchObject({ exitCode: 0, stderr: '' });
  });

  it('goes on by the printed commands once the restored nodes have a quorum', async () => {
    const { members, nodes, lost, restore } = await withLostNode(release);
    for (const member of members) await member.kill();
    for (const node of nodes.slice(0, 2)) node.lose();
    const [first = '', last = ''] =
      (await restore('--with-files')).stdout.match(/backup restore .*/g) ?? [];
    await succeed(first.replace(lost.flag, nodes[0].flag));
    const restored = await Promise.all(
      ([0, 2] as const).map((at) =>
        startRealEtcd({
          release,
          dataDir: nodes[at].data,
          ports: members[at].ports,
          flags: [`--name=m${at}`],
        }),
      ),
    );
    onTestFinished(async () => void (await Promise.all(restored.map((each) => each.kill()))));
    expect(await succeed(`get color --endpoints=${members[0].endpoint}`)).toBe('color\ngreen\n');
    const command = last.replace(lost.flag, nodes[1].flag);
    expectRefusal(
      await run(command.replace(/(--replace\S+ )?--bump\S+ --mark-compacted/, '')),
      'has a quorum',
    );
    expect(await run(command)).toMatchObject({ exitCode: 0, stderr: '' });
  });
});
