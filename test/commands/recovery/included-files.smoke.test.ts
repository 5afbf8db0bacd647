import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { DAY } from '../../../src/base/period.js';
import { TreeReader } from '../../../src/base/platform/files/read-tree.js';
import { IS_WINDOWS } from '../../../src/base/platform/system.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { ARCHIVE_LIMITS, storeArchive } from '../../../src/tools/backup/included/archive.js';
import { Inclusion } from '../../../src/tools/backup/included/inclusion.js';
import { addControlPlane } from '../../../src/tools/nodes/control-plane-files.js';
import { openStore } from '../../../src/tools/stores/open-store.js';
import { expectRefusal, run, succeed } from '../../safety/support.js';
import { ManualClock } from '../../support/manual-clock.js';
import { tempDir } from '../../support/temp-dir.js';
import { Followers } from '../../tools/backup/window/followers.js';
import { backedUpMember, listed, restored } from '../backup-scene.js';
import { contentsOf, controlPlane, encryptionConfig, Node, newKey, put } from './node.js';

function skipDays(days: number): void {
  const spy = vi.spyOn(nodeClock, 'wallMillis').mockImplementation(() => Date.now() + days * DAY);
  onTestFinished(() => spy.mockRestore());
}

describe.skipIf(IS_WINDOWS)('included files', () => {
  it.each(['--include=/etc/hosts', '--include-control-plane'])(
    'need encryption: %s',
    async (flag) => {
      const { backup, store } = await controlPlane();
      expectRefusal(await run(`${backup} ${flag}`), 'needs encryption');
      expectRefusal(await run(`${backup.replace('run', 'follow')} ${flag}`), 'needs encryption');
      expect(existsSync(store)).toBe(false);
    },
  );

  it('are what the static pods need, without data, logs and copies from upgrades', async () => {
    const { node, root, backUpNode, restore } = await controlPlane();
    const needed = contentsOf(node.root);
    for (const file of ['tmp/kubeadm-backup-etcd/db', 'audit/log'])
      put(node.path(`etc/kubernetes/${file}`));
    put(join(node.data, 'member/snap/db'));
    await backUpNode();
    expect((await restore(`--files-to=${root}/out`)).stdout).toMatch(/^Restored 9 files of cp1/);
    expect(contentsOf(join(root, 'out', node.root))).toEqual(needed);
    expect(existsSync(join(root, 'out', node.data))).toBe(false);
    expect(statSync(join(root, 'out')).mode & 0o777).toBe(0o700);
  });

  it.each(['k3s', 'rke2'])('are the token and the keys on %s', async (product) => {
    const { root, key, backUp, restore, verify, secret } = await controlPlane();
    const server = `${root}/var/lib/rancher/${product}/server`;
    put(`${server}/db/etcd/config`, 'listen-client-urls: http://127.0.0.1:1\ndata-dir: /x');
    const paths = [
      put(`${root}/etc/rancher/${product}/config.yaml`, 'cluster-init: true'),
      put(`${server}/cred/encryption-config.json`, encryptionConfig('k')),
      put(`${server}/token`),
    ];
    await secret('db', 'k');
    await backUp(key.write, `--static-pod=${dirname(server)}`, '--include-control-plane');
    expect((await verify('--drill')).stdout).toContain('decrypted with the aescbc key k');
    expectRefusal(await restore(`--static-pod=${dirname(server)}`), '--to-snapshot');
    rmSync(server, { recursive: true });
    const { stdout } = await restore(`--with-files --to-snapshot=${root}/s.db -w=json`);
    expect(JSON.parse(stdout).files.paths).toEqual(paths);
    expect(paths.every((path) => existsSync(path))).toBe(true);
  });

  it.each([
    ['missing', 'no such file', () => {}],
    ['a loop', 'too many levels', (path: string) => symlinkSync(path, path)],
    ['too large', 'limit of 32 MiB', (path: string) => truncateSync(put(`${path}/big`), 2 ** 40)],
  ])('cost neither the snapshot nor other files if one is %s', async (_, reason, make) => {
    const { root, store, key, backup, restore, verify } = await controlPlane();
    make(`${root}/bad`);
    const good = put(`${root}/good`);
    const result = await run(
      `${backup} ${key.write} --include=${root}/bad --include=${good} --metrics-file=${root}/m`,
    );
    expect(result).toMatchObject({ exitCode: 6, stderr: expect.stringContaining(reason) });
    expect(readFileSync(`${root}/m`, 'utf8')).toContain('etcdkit_backup_last_succeeded 0');
    expect((await restored(store, key.read)).exitCode).toBe(0);
    expect((await verify()).stderr).toContain('lacks files');
    expect((await restore(`--files-to=${root}/out`)).exitCode).toBe(7);
    expect(readFileSync(`${root}/out${good}`, 'utf8')).toBe(good);
  });

  it('are read up to exactly the limits', async () => {
    const directory = realpathSync(await tempDir());
    for (const name of 'ab') put(join(directory, name), '12345');
    const entries = directory.split('/').length + 1;
    const files = async (maxBytes: number, maxEntries: number) => {
      const reader = new TreeReader({ maxBytes, maxEntries });
      await reader.add(directory, 'required');
      return [reader.tree.files.length, reader.problems.size];
    };
    expect([
      await files(10, entries),
      await files(9, entries),
      await files(10, entries - 1),
    ]).toEqual([
      [2, 0],
      [0, 1],
      [0, 1],
    ]);
  });

  it.each(['damaged', 'lost'])(
    'fail the check if their archive is %s, and a restore takes the earlier one',
    async (fate) => {
      const { root, backUpNode, archives, verify, restore } = await controlPlane();
      await backUpNode();
      await backUpNode();
      expect((await verify()).stdout).toContain('files of cp1: sound (9 files');
      const last = archives().at(-1) as string;
      if (fate === 'lost') rmSync(last);
      else put(last, readFileSync(last).fill(0, 40, 41));
      expect(await verify()).toMatchObject({
        exitCode: 1,
        stdout: expect.stringContaining('files of cp1: damaged'),
      });
      expect(await restore(`--files-to=${root}/out`)).toMatchObject({
        exitCode: 0,
        stderr: expect.stringContaining('are used, because'),
      });
    },
  );

  it('belong to their backup, also while the revision stands still', async () => {
    const { root, key, backUp, restore } = await controlPlane();
    const names = [];
    for (const text of 'abc')
      names.push((await backUp(key.write, `--include=${put(`${root}/f`, text)}`)).name);
    for (const [at, name] of [...names, ''].entries()) {
      await restore(`${name} --files-to=${root}/${at}`);
      expect(readFileSync(`${root}/${at}${root}/f`, 'utf8')).toBe('abcc'[at]);
    }
  });

  it('are pruned with their backup, but not by backups of other nodes or without files', async () => {
    const { root, store, key, node, backUp, backUpNode, archives, restore } = await controlPlane();
    const other = new Node(root, 'cp2');
    const names = [];
    for (const each of [node, node, other, other])
      names.push((await backUpNode(each, '--keep-last=1')).name);
    const byHand = await backUp(key.write, '--keep-last=1');
    expect((await listed(store)).map(({ name }) => name)).toEqual([
      names[1],
      names[3],
      byHand.name,
    ]);
    expect(archives()).toHaveLength(2);
    expectRefusal(await restore(`--files-to=${root}/out`), 'there are files of cp1, cp2;');
    expect((await restore(`--files-to=${root}/out --node=cp1`)).stdout).toContain('9 files of cp1');
  });

  it.each([
    [7, 6],
    [9, 0],
  ])('lack a static pod that was there %d days ago: exit code %d', async (days, exitCode) => {
    const { root, node, key, backup, secret, backUpNode, restore } = await controlPlane();
    await secret('db', 'key1');
    await backUpNode();
    rmSync(join(node.manifests, 'kube-apiserver.yaml'));
    put(node.path('etc/kubernetes/pki/sa.key'));
    skipDays(days);
    expect(
      (await run(`${backup} ${key.write} ${node.flag} --include-control-plane --keep-last=1`))
        .exitCode,
    ).toBe(exitCode);
    // Either the earlier key returns, or the restore says that it is gone.
    expect((await restore(`--files-to=${root}/out`)).exitCode).toBe(exitCode === 0 ? 7 : 0);
  });

  it.each([
    [29, 2],
    [31, 1],
  ])('of a node that stopped %d days ago leave %d backups', async (days, count) => {
    const { root, store, backUpNode } = await controlPlane();
    await backUpNode();
    skipDays(days);
    await backUpNode(new Node(root, 'cp2'), '--keep-last=1');
    expect(await listed(store)).toHaveLength(count);
  });

  it('come from the restored state, not from what the restore has abandoned', async () => {
    const { root, store, key, node, fill, backUpNode, restore } = await controlPlane();
    const file = node.path('etc/kubernetes/pki/ca.key');
    await fill(20);
    const good = await backUpNode();
    put(file, 'corrupt');
    await fill(1, 'later');
    await backUpNode();
    const { directory } = await restored(store, good.name, key.read, '--for=kubernetes');
    await (await backedUpMember(store, { storage: { directory } })).backUp(key.write);
    await restore(`--files-to=${root}/out`);
    expect(readFileSync(`${root}/out${file}`, 'utf8')).toBe(file);
  });

  it('stay those of the first import of a snapshot', async () => {
    const { root, store, key, endpoint, restore } = await controlPlane();
    await succeed(`snapshot save ${root}/s.db --endpoints=${endpoint}`);
    for (const token of ['first', 'second'])
      await succeed(
        `backup run --from=${root}/s.db --to=${store} ${key.write} --include=${put(`${root}/token`, token)}`,
      );
    await restore(`--files-to=${root}/out`);
    expect(readFileSync(`${root}/out${root}/token`, 'utf8')).toBe('first');
  });

  it('overwrite nothing, but accept a file that is the same', async () => {
    const { node, backUpNode, restore } = await controlPlane();
    await backUpNode();
    const before = node.lose();
    node.setKeys('other');
    const left = contentsOf(node.root);
    expectRefusal(await restore(`${node.flag} --with-files`), node.config);
    expect([contentsOf(node.root), existsSync(node.data)]).toEqual([left, false]);
    node.setKeys('key1');
    expect((await restore(`${node.flag} --with-files`)).exitCode).toBe(0);
    expect(contentsOf(node.root)).toEqual(before);
  });

  it.each([
    ['out/inside', 0],
    ['outside', 1],
  ])('follow a link to %s only within the target', async (target, exitCode) => {
    const { root, node, backUpNode, restore } = await controlPlane();
    await backUpNode();
    for (const path of [`${root}/${target}`, `${root}/out${root}`])
      mkdirSync(path, { recursive: true });
    symlinkSync(`${root}/${target}`, `${root}/out${node.root}`);
    expect((await restore(`--files-to=${root}/out`)).exitCode).toBe(exitCode);
    expect(existsSync(`${root}/${target}/etc`)).toBe(exitCode === 0);
  });

  it.each(['/../escaped', '/link/escaped', '//escaped', '/link'])(
    'are refused if the archive has the entry %s',
    async (path) => {
      const { root, store, key, backUp, restore } = await controlPlane();
      const { name: backup } = await backUp(key.write);
      const link = {
        path: '/link',
        kind: 'link',
        content: Buffer.from(root),
        uid: 0,
        gid: 0,
        mode: 0o600,
        modifiedMillis: 0,
      };
      const tree = { entries: [link, { ...link, path, kind: 'file' }] };
      const facts = {
        backup,
        node: 'n',
        revision: 1,
        millis: 0,
        isComplete: true,
        isControlPlane: false,
        pods: 0,
      };
      await storeArchive(await openStore(store), facts, tree as never, {
        recipients: [key.recipient],
      });
      expectRefusal(await restore(`--files-to=${root}/out`), 'unsafe entry');
      expect(readdirSync(root).filter((name) => /out|escaped/.test(name))).toEqual([]);
    },
  );
});

describe.skipIf(IS_WINDOWS)('backup follow', () => {
  async function followed() {
    const scene = await controlPlane();
    const keys = { recipients: [scene.key.recipient] };
    const inclusion = new Inclusion({
      paths: [],
      staticPods: scene.node.manifests,
      keys,
      clock: nodeClock,
    });
    const followers = new Followers(scene.store);
    const running = await followers.start(scene.endpoint, { keys, inclusion });
    await followers.wait();
    return { ...scene, followers, running };
  }

  it('has the key of every state of a rotation, and stores nothing while no file changes', async () => {
    const { root, node, secret, followers, archives, restore, verify, fill } = await followed();
    const states = [await secret('db', 'key1')];
    await followers.stored(await fill(1));
    expect(archives()).toHaveLength(1);
    node.setKeys('key2', 'key1');
    states.push(await secret('new', 'key2'));
    await followers.stored(await fill(2));
    states.push(await fill(1), await secret('db', 'key2'));
    node.setKeys('key2');
    await followers.stored(await fill(1));
    expect(archives()).toHaveLength(3);
    const proven = [];
    for (const revision of states) {
      const { stdout, exitCode } = await restore(
        `--rev=${revision} --files-to=${root}/${revision} -w=json`,
      );
      proven.push([exitCode, JSON.parse(stdout).at_rest.proven.join().match(/key\d/g).join()]);
    }
    expect(proven).toEqual([
      [0, 'key1'],
      [0, 'key1,key2'],
      [0, 'key1,key2'],
      [0, 'key2'],
    ]);
    expect((await verify('--drill')).stdout).toContain('at-rest keys of cp1: sound');
  });

  it('goes on while the files are deleted, and they are restored all the same', async () => {
    const { node, secret, followers, running, restore, fill } = await followed();
    const before = node.lose();
    put(node.path('etc/kubernetes/admin.conf'), 'renewed');
    await followers.stored(await secret('db', 'key1'));
    await followers.stored(await fill(1));
    expect(followers.problems.at(-1)).toContain('not all files');
    await expect(running.stop()).rejects.toThrow('not all files');
    expect(await restore(`${node.flag} --with-files`)).toMatchObject({
      exitCode: 0,
      stderr: expect.stringContaining('the rest is as of'),
    });
    expect(readFileSync(node.path('etc/kubernetes/admin.conf'), 'utf8')).toBe('renewed');
    expect(contentsOf(node.root).var).toEqual(before.var);
  });

  it.each([
    ['manifests', true],
    ['mistyped', false],
  ])('reads the files beside a missing directory "%s": %s', async (name, areRead) => {
    const root = await tempDir();
    put(`${root}/admin.conf`, 'renewed');
    const reader = new TreeReader(ARCHIVE_LIMITS);
    await addControlPlane(reader, `${root}/${name}`);
    expect([reader.tree.files.length, reader.problems.size]).toEqual([areRead ? 1 : 0, 1]);
  });

  it('keeps a deleted file when another changes, and prints a command for the files of a time', async () => {
    const { root, node, followers, restore, fill } = await followed();
    await followers.stored(await followers.inTime(() => fill(1)));
    await followers.wait();
    const [time, before] = [
      new Date(nodeClock.wallMillis() - 1000).toISOString(),
      contentsOf(node.root),
    ];
    rmSync(node.path('etc/kubernetes/pki/ca.key'));
    put(node.path('etc/kubernetes/admin.conf'), 'broken');
    await followers.wait(120_000);
    expect((await restore(`--files-to=${root}/out`)).stdout).toContain('Restored 9 files');
    node.lose();
    const { stdout, stderr } = await restore(`${node.flag} --time=${time}`);
    await succeed(/backup restore .*/.exec(stdout)?.[0] ?? stderr);
    expect(contentsOf(node.root)).toEqual(before);
  });

  it('leaves files deleted that nothing needs, but not those of a node that is being wiped', async () => {
    const { root, store, key, node, backUp, restore } = await controlPlane();
    const [clock, keys] = [new ManualClock(Date.now()), { recipients: [key.recipient] }];
    const inclusion = new Inclusion({ paths: [], staticPods: node.manifests, keys, clock });
    const backup = await backUp(key.write);
    const [copy, old, admin] = [
      put(join(node.manifests, 'etcd.yaml.bak')),
      put(node.path('etc/kubernetes/pki/old.pub')),
      node.path('etc/kubernetes/admin.conf'),
    ];
    const restoredAfter = async (millis: number, ...deleted: string[]) => {
      clock.advance(millis);
      for (const path of deleted) rmSync(path, { recursive: true });
      await inclusion.store(await openStore(store), backup);
      rmSync(`${root}/out`, { recursive: true, force: true });
      await restore(`--files-to=${root}/out`);
      return [copy, old, admin, node.config].map((path) => existsSync(`${root}/out${path}`));
    };
    expect(await restoredAfter(0)).toEqual([true, true, true, true]);
    expect(await restoredAfter(1000, old)).toEqual([true, false, true, true]);
    expect(await restoredAfter(3_600_000, copy, admin)).toEqual([false, false, false, true]);
    expect(await restoredAfter(1000, node.root)).toEqual([false, false, true, true]);
  });

  async function inclusionOfOneFile() {
    const root = await tempDir();
    const [clock, store] = [new ManualClock(Date.now()), await openStore(root)];
    const keys = { recipients: [(await newKey(`${root}/key`)).recipient] };
    const inclusion = new Inclusion({ paths: [`${root}/f`], staticPods: undefined, keys, clock });
    const change = (text: string) => {
      put(`${root}/f`, text);
      return inclusion.store(store, { name: '2026-01-01T00-00-00.000Z', revision: 1 });
    };
    return { clock, change };
  }

  it('limits the archives of a file that keeps changing, except for at-rest keys', async () => {
    const { clock, change } = await inclusionOfOneFile();
    for (let at = 0; at <= 20; at++) expect((await change(`${at}`)).archive).toBeDefined();
    expect((await change('more')).failure?.message).toContain('20 changes in an hour');
    expect((await change(encryptionConfig('k'))).archive).toBeDefined();
    clock.advance(3_600_000);
    expect((await change('more')).archive).toBeDefined();
  });

  it('does not wait for a mount that hangs, nor ask it twice', async () => {
    const { clock, change } = await inclusionOfOneFile();
    const add = vi.spyOn(TreeReader.prototype, 'add').mockReturnValue(new Promise(() => {}));
    onTestFinished(() => add.mockRestore());
    const first = change('a');
    clock.advance(20_000);
    for (const { failure } of [await first, await change('b')])
      expect(failure?.message).toContain('more than 20 s');
    expect(add).toHaveBeenCalledOnce();
  });
});
