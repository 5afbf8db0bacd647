import { existsSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { IS_WINDOWS } from '../../../src/base/platform/system.js';
import { snapshotFacts } from '../../../src/tools/backup/snapshot-facts.js';
import { storedMembers } from '../../../src/tools/files/snapshot-restore/stored-members.js';
import { expectRefusal, run, succeed } from '../../safety/support.js';
import { WatchedDisk } from '../../safety/watched-disk.js';
import { tempDir } from '../../support/temp-dir.js';
import { contentsOf, controlPlane, Node } from './node.js';

async function stateOf({ data }: Node) {
  const members = (await storedMembers(nodeFs, data)).map(
    ({ name, peerUrls }) => `${name}=${peerUrls}`,
  );
  return {
    members: members.sort().join(),
    revision: (await snapshotFacts(nodeFs, `${data}/member/snap/db`)).revision,
  };
}

const commandsIn = (text: string) =>
  [...text.matchAll(/etcdkit (backup restore .*)/g)].map(([, line]) => line as string);

describe.skipIf(IS_WINDOWS)('a restore with static pods', () => {
  it('brings back a lost node, with all else durable before its manifests appear', async () => {
    const { root, node, secret, backUpNode, restore } = await controlPlane();
    const revision = await secret('db', 'key1');
    await backUpNode();
    const before = node.lose();
    const disk = new WatchedDisk(root);
    const { link } = nodeFs;
    const seen: unknown[] = [];
    const spy = vi.spyOn(nodeFs, 'link').mockImplementation((from, to) => {
      if (dirname(to) === node.manifests)
        seen.push(
          disk.unsynced(/snap\/db$/),
          disk.unsynced(/dated\.pem$/),
          disk.unsynced(/enc\.yaml$/),
        );
      return link(from, to);
    });
    onTestFinished(() => spy.mockRestore());
    const result = await restore(`${node.flag} --with-files`);
    expect(result).toMatchObject({
      exitCode: 0,
      stderr: '',
      stdout: expect.stringContaining('decrypt with the aescbc key key1'),
    });
    expect(seen).toEqual(Array(6).fill([]));
    expect(contentsOf(node.root)).toEqual(before);
    expect(await stateOf(node)).toEqual({
      members: 'cp1=http://127.0.0.1:2380',
      revision: revision + 1e9,
    });
    expectRefusal(await restore(node.flag), 'already has a member');
    expect((await restore(`${node.flag} --if-missing`)).stdout).toContain('nothing was restored');
  });

  it('writes files only on request, and prints that command', async () => {
    const { node, backUpNode, restore } = await controlPlane();
    await backUpNode();
    const before = node.lose();
    const [command = ''] = commandsIn((await restore(node.flag)).stdout);
    expect(existsSync(node.root)).toBe(false);
    await succeed(command);
    expect(contentsOf(node.root)).toEqual(before);
  });

  it("judges the node's keys, not the backup's, while only its manifests are away", async () => {
    const { node, secret, backUpNode, restore } = await controlPlane();
    await secret('db', 'key1');
    await backUpNode();
    node.setKeys('key0');
    rmSync(node.manifests, { recursive: true });
    expect(await restore(node.flag)).toMatchObject({
      exitCode: 7,
      stdout: expect.not.stringContaining('Checked'),
    });
  });

  it('names files that the node has lost, and completes an interrupted restore', async () => {
    const { root, node, backUpNode, restore } = await controlPlane();
    await backUpNode();
    const before = contentsOf(node.root);
    rmSync(node.config);
    const { stdout, stderr } = await restore(node.flag);
    expect(stderr).toContain('the static pods may not start');
    await succeed(commandsIn(stdout)[0] ?? '');
    expect(contentsOf(node.root)).toEqual(before);

    rmSync(node.root, { recursive: true });
    expectRefusal(await restore('--with-files'), 'needs a destination for the data');
    expectRefusal(await restore(`--with-files --to=${root}/other`), 'would start etcd');
    expectRefusal(await restore(`${node.flag} --with-files`), '--files-to / in place of');
    await restore(`${node.flag} --files-to=/`);
    expect(contentsOf(node.root)).toEqual(before);
  });

  it('never lets the kubelet start etcd without its data', async () => {
    const { root, node, backUpNode, restore } = await controlPlane();
    await backUpNode();
    node.lose();
    for (const flags of [
      '--files-to=/',
      `--with-files --to=${node.data}`,
      `${node.flag} --with-files --to=${root}/other`,
    ]) {
      expectRefusal(await restore(flags), 'would start etcd');
      expect([node.root, node.data].filter((path) => existsSync(path))).toEqual([]);
    }
  });

  it("takes the node's own manifest for a backup without files, and checks the node's keys", async () => {
    const { node, secret, backUp, restore } = await controlPlane();
    await secret('db', 'key2');
    await backUp();
    expectRefusal(await restore(`${node.flag} --with-files`), 'include no files');
    expectRefusal(await restore(`${node.flag} --name=cp2`), 'runs the member cp1');
    expect(await restore(node.flag)).toMatchObject({
      exitCode: 7,
      stderr: expect.stringContaining('lacks the aescbc key key2'),
    });
    rmSync(node.data, { recursive: true });
    node.setKeys('key2');
    expect(await restore(node.flag)).toMatchObject({ exitCode: 0, stderr: '' });
    node.lose();
    expectRefusal(await restore(node.flag), 'neither this machine nor the backup');
  });

  it('prints the flags for the manifest only if the member gets another address', async () => {
    const { node, secret, backUpNode, restore } = await controlPlane();
    await secret('db', 'key1');
    await backUpNode();
    expect((await restore(node.flag)).stdout).not.toContain('peer URLs');
    rmSync(node.data, { recursive: true });
    const flags = [
      '--initial-advertise-peer-urls=http://127.0.0.1:2',
      '--initial-cluster=cp1=http://127.0.0.1:2',
    ];
    const { stdout } = await restore(`${node.flag} ${flags.join(' ')}`);
    expect(stdout).toContain(`${node.manifests}/etcd.yaml has other peer URLs`);
    expect(stdout.match(/--initial-\S+/g)).toEqual(flags);
    expect((await stateOf(node)).members).toBe('cp1=http://127.0.0.1:2');
  });

  it('gives all nodes the same members and revision', async () => {
    const { root, store, key, endpoint, fill, restore, verify, secret } = await controlPlane();
    const urls = ['a', 'b', 'c'].map((name, at) => [name, `http://127.0.0.1:${at + 1}`] as const);
    const cluster = urls.map((each) => each.join('=')).join();
    const [a, b, c] = urls.map(([name, url]) => new Node(root, name, url)) as [Node, Node, Node];
    await secret('db', 'key1');
    const revision = await fill(2);
    await succeed(`snapshot save ${root}/one.db --endpoints=${endpoint}`);
    await succeed(
      `backup restore ${root}/one.db --all-members --initial-cluster=${cluster} --to=${root}/three --bump-revision=0`,
    );
    await succeed(
      `backup restore ${root}/three/a.etcd/member/snap/db --skip-hash-check --to-snapshot=${root}/three.db --bump-revision=0`,
    );
    const backUp = (node: Node) =>
      succeed(
        `backup run --from=${root}/three.db --to=${store} ${key.write} ${node.flag} --include-control-plane`,
      );
    await backUp(a);
    a.lose();
    expect((await verify('--drill')).stderr).toMatch(/no files of (b, c|c, b)/);
    expectRefusal(await restore(`${a.flag} --with-files`), 'choose with --node');
    for (const node of [b, c]) await backUp(node).then(() => node.lose());

    const [ofB = '', ofC = ''] = commandsIn(
      (await restore(`${a.flag} --with-files --node=a`)).stdout,
    );
    await succeed(ofB.replace(a.flag, b.flag));
    await succeed(ofC.replace(a.flag, c.flag));
    for (const node of [a, b, c])
      expect(await stateOf(node)).toEqual({ members: cluster, revision: revision + 1e9 });

    const stranger = new Node(root, 'd');
    const refusal = await restore(stranger.flag);
    expectRefusal(refusal, 'this node is d=');
    await restore(`${stranger.flag} ${/--initial-cluster=\S+/.exec(refusal.stderr)}`);
    expect((await stateOf(stranger)).members).toBe('d=http://127.0.0.1:2380');
  });

  it.each([
    'backup restore STORE --to=OUT',
    'backup restore STORE --all-members --to=OUT',
    'backup restore STORE --to-snapshot=OUT',
    'snapshot restore STORE --format=etcdkit --data-dir=OUT',
  ])('is not the only one to notice Kubernetes: %s bumps the revision unasked', async (line) => {
    const { store, client, secret, backUp } = await controlPlane();
    const bumps = async (flags = '') => {
      const { stdout, stderr, exitCode } = await run(
        `${line.replace('STORE', store).replace('OUT', `${await tempDir()}/out`)} ${flags}`,
      );
      expect(exitCode, stderr).toBe(0);
      return (stdout + stderr).includes('Revisions continue 1000000000 higher');
    };
    await client.put('/registry/services/web', '10.0.0.1');
    await backUp();
    expect(await bumps()).toBe(false);
    await secret('db', 'key1');
    await backUp();
    expect([await bumps(), await bumps('--bump-revision=5 --mark-compacted')]).toEqual([
      true,
      false,
    ]);
  });
});
