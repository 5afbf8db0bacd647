import { spawnSync } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  readdirSync,
  realpathSync,
  symlinkSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { execa } from 'execa';
import * as fc from 'fast-check';
import { expect, it, onTestFinished } from 'vitest';
import { succeed } from '../../safety/support.js';
import { binaryPath } from '../../support/binary.js';
import { ALL_RELEASES, describeReleases } from '../../support/describe-releases.js';
import { buildEarlierServer, hasEarlierCommit } from '../../support/earlier-build.js';
import { PATIENT_COMMAND } from '../../support/patience.js';
import { type RealEtcdOptions, startRealEtcd } from '../../support/real-etcd.js';
import { REAL_ENVIRONMENT } from '../../support/real-programs.js';
import { scaled } from '../../support/scale.js';
import { tempDir } from '../../support/temp-dir.js';
import { Followers } from '../../tools/backup/window/followers.js';
import { listed } from '../backup-scene.js';
import { contentsOf, controlPlane, put } from './node.js';

const shell = (script: string, cwd: string) =>
  execa(
    'bash',
    [
      '-eo',
      'pipefail',
      '-c',
      `etcdkit() { "${process.execPath}" "${binaryPath('etcdkit')}" "$@"; }; ${script}`,
    ],
    { cwd },
  );

const name = fc.constantFrom(
  'a',
  '-b',
  'with space',
  'ключ',
  'x'.repeat(120),
  'é'.repeat(60),
  'a=b',
  '..c',
  'q\\"$',
  '007',
  'new\nline',
);
const entry = fc.record({
  directories: fc.array(name, { maxLength: 3 }),
  name,
  size: fc.constantFrom(0, 1, 511, 512, 513, 70_000),
  mode: fc.constantFrom(0o400, 0o600, 0o640, 0o666, 0o755),
  owner: fc.constantFrom(0, 1000, 65_534),
  link: fc.option(name, { freq: 2 }),
});

it.skipIf(spawnSync('age', ['--version']).error)(
  'age and tar extract what a restore does, which is what was there',
  async () => {
    const { key, backUp, archives, restore } = await controlPlane();
    const property = fc.property(
      fc.array(entry, { minLength: 1, maxLength: 12 }),
      async (entries) => {
        const root = realpathSync(await tempDir());
        const tree = join(root, 'tree');
        for (const [at, { directories, name, size, mode, owner, link }] of entries.entries()) {
          const path = put(join(tree, ...directories, `${name}.${at}`), Buffer.alloc(size, name));
          chmodSync(path, mode);
          chmodSync(dirname(path), mode | 0o700);
          if (process.getuid?.() === 0)
            for (const each of [path, dirname(path)]) chownSync(each, owner, owner);
          if (link !== null) symlinkSync(link, `${path}.link`);
        }
        await backUp(key.write, `--include=${tree}`);
        expect(await restore(`--files-to=${root}/ours`)).toMatchObject({ exitCode: 0, stderr: '' });
        mkdirSync(join(root, 'theirs'));
        const { stderr } = await shell(
          `age --decrypt -i ${key.path} ${archives().at(-1)} | tar -xp -C theirs`,
          root,
        );
        expect(stderr).toBe('');
        for (const copy of ['ours', 'theirs'])
          expect(contentsOf(join(root, copy, tree))).toEqual(contentsOf(tree));
      },
    );
    await fc.assert(property, { numRuns: scaled(12) });
  },
);

describeReleases('snapshot files', ALL_RELEASES, (release) => {
  async function started(options: RealEtcdOptions = {}) {
    const etcd = await startRealEtcd({ release, ...options });
    onTestFinished(() => etcd.stop());
    return etcd;
  }

  it('come in through a pipe, beside the backups of the member', async () => {
    const [root, etcd] = [await tempDir(), await started()];
    for (const value of 'ab') {
      etcd.ctl(['put', 'key', value]);
      etcd.ctl(['snapshot', 'save', join(root, 's.db')]);
      expect(
        (await shell('gzip <s.db | etcdkit backup run --from - --to store', root)).stderr,
      ).toBe('');
      await succeed(`backup run --endpoints=${etcd.endpoint} --to=${root}/store`);
    }
    const backups = await listed(join(root, 'store'));
    expect(backups.map(({ revision, timeline }) => [revision, timeline])).toEqual([
      [2, 1],
      [2, 1],
      [3, 1],
      [3, 1],
    ]);
    await succeed(`backup verify ${root}/store --all --drill`);
  });

  it.each([
    ['', 0],
    ['--for kubernetes', 1e9],
  ])('go out to etcdutl for a state between backups %s', async (flags, bump) => {
    const [root, etcd] = [await tempDir(), await started()];
    const followers = new Followers(join(root, 'store'));
    const running = await followers.start(etcd.endpoint);
    await followers.wait();
    for (const value of 'abc') etcd.ctl(['put', 'key', value]);
    await followers.stored(4);
    await running.stop();
    await shell(`etcdkit backup restore store --rev 3 ${flags} --to - | cat >s.db`, root);
    expect(existsSync(join(root, '-'))).toBe(false);
    const dataDir = join(root, 'data');
    await execa(release.filesProgram, ['snapshot', 'restore', 's.db', `--data-dir=${dataDir}`], {
      cwd: root,
      env: REAL_ENVIRONMENT,
    });
    const { header, kvs } = JSON.parse(
      String((await started({ dataDir })).ctl(['get', 'key', '-w=json'])),
    );
    expect([header.revision, atob(kvs[0].value)]).toEqual([3 + bump, 'b']);
  });
});

it.skipIf(!hasEarlierCommit())(
  '1c24cb78 shares a store with this release, which judges its files',
  async () => {
    const { root, store, key, node, endpoint, secret, backUpNode, verify } = await controlPlane();
    const server = await buildEarlierServer(join(root, 'earlier'), '1c24cb78');
    const earlier = (...argv: string[]) =>
      execa(process.execPath, [join(dirname(server), 'etcdkit.js'), 'backup', ...argv], {
        env: { XDG_STATE_HOME: `${root}/state` },
      });
    const pss = put(node.path('srv/pss.yaml'));
    const admission = put(
      node.path('srv/admission.yaml'),
      'kind: AdmissionConfiguration\nplugins: [{path: pss.yaml}]',
    );
    node.addFlags(`--admission-control-config-file=${admission}`);
    put(node.path('etc/systemd/system/kubelet.service'), '[Service]\nExecStart=/usr/bin/kubelet');
    await secret('db', 'key1');
    await earlier(
      'run',
      `--endpoints=${endpoint}`,
      PATIENT_COMMAND,
      `--to=${store}`,
      key.write,
      node.flag,
      '--include-control-plane',
    );
    expect(await verify('--drill')).toMatchObject({
      exitCode: 1,
      stdout: expect.stringContaining(`needs ${pss}`),
    });

    const latest = await backUpNode(node, '--keep-last=1');
    expect(await verify('--drill')).toMatchObject({ exitCode: 0, stderr: '' });
    expect((await earlier('verify', store, key.read, '--all', '--drill')).stdout).toContain(
      latest.name,
    );
    const before = node.lose();
    await earlier('restore', store, key.read, node.flag, '--with-files');
    expect(contentsOf(node.root)).toEqual(before);
  },
);

it.skipIf(!hasEarlierCommit())(
  'e78380e0 restores, verifies and prunes a store with included and imported files',
  async () => {
    const { root, store, key, endpoint, fill, backUpNode, archives, verify } = await controlPlane();
    const server = await buildEarlierServer(join(root, 'earlier'), 'e78380e0');
    const earlier = (...argv: string[]) =>
      execa(process.execPath, [join(dirname(server), 'etcdkit.js'), 'backup', ...argv]);
    await fill(1);
    await succeed(`snapshot save ${root}/old.db --endpoints=${endpoint}`);
    await fill(1);
    await backUpNode();
    await fill(1, 'last');
    const latest = await backUpNode();
    await succeed(`backup run --from=${root}/old.db --to=${store} ${key.write}`);

    await earlier('restore', store, key.read, `--to=${root}/data`);
    expect(await succeed(`get /0 --from=${root}/data`)).toBe('/0\nlast\n');
    expect((await earlier('verify', store, key.read, '--all')).stderr).toBe('');
    await earlier('prune', store, '--keep-last=1');
    expect(readdirSync(store).filter((file) => !file.startsWith(latest.name))).toEqual([]);
    expect(archives()).toHaveLength(1);
    expect((await verify()).stdout).toContain('files of cp1: sound');
  },
);
