import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { execa } from 'execa';
import { expect, it } from 'vitest';
import { DROP_IN_NAMES, linkInProject } from '../../src/cli/drop-in-names.js';
import { binaryPath } from '../support/binary.js';
import { tempDir } from '../support/temp-dir.js';

/** Creates a project in which the package is installed. Its programs are empty files. */
async function installation() {
  const prefix = await tempDir();
  const root = join(prefix, 'node_modules/etcdkit');
  mkdirSync(join(root, 'bin'), { recursive: true });
  for (const name of DROP_IN_NAMES) writeFileSync(join(root, 'bin', `${name}.js`), '');
  return { prefix, root };
}

it('links all unused names when the package is installed in a project', async () => {
  const { prefix, root } = await installation();
  const bin = join(prefix, 'node_modules/.bin');
  mkdirSync(bin);
  writeFileSync(join(bin, 'etcdctl'), 'of another package');
  expect(linkInProject(root)).toEqual(DROP_IN_NAMES.filter((name) => name !== 'etcdctl'));
});

it('links names after an installation into a project, but none after a global one', async () => {
  const { prefix, root } = await installation();
  const bin = join(prefix, 'node_modules/.bin');
  mkdirSync(bin);
  const script = join(root, 'bin/after-install.js');
  copyFileSync(join(dirname(binaryPath('etcdkit')), 'after-install.js'), script);
  symlinkSync(join(dirname(binaryPath('etcdkit')), '../dist'), join(root, 'dist'));

  await execa(process.execPath, [script], { env: { npm_config_global: 'true' } });
  expect(readdirSync(bin)).toEqual([]);
  await execa(process.execPath, [script], { env: { npm_config_global: '' } });
  expect(readdirSync(bin).sort()).toEqual(DROP_IN_NAMES.toSorted());
});

it('links nothing when the project itself is installed', async () => {
  expect(linkInProject(await tempDir())).toEqual([]);
});

it('adds and removes the names beside etcdkit and does not change other programs', async () => {
  const bin = await tempDir();
  const program = join(bin, 'etcdkit');
  symlinkSync(binaryPath('etcdkit'), program);
  writeFileSync(join(bin, 'etcdctl'), 'of another program');

  const linked = await execa(program, ['link'], { reject: false });
  expect(linked.exitCode).toBe(1);
  expect(linked.stdout).toContain(`${join(bin, 'etcdctl')} is another program, left alone`);
  expect(realpathSync(join(bin, 'etcd-dump-db'))).toBe(realpathSync(binaryPath('etcd-dump-db')));
  const version = await execa(join(bin, 'etcdutl'), ['version']);
  expect(version.stdout).toContain('etcdutl version: ');

  const forced = await execa(program, ['link', '--force', 'etcdctl']);
  expect(forced.stdout).toBe(`${join(bin, 'etcdctl')} is etcdkit now`);

  await execa(program, ['link', '--remove']);
  expect(DROP_IN_NAMES.filter((name) => existsSync(join(bin, name)))).toEqual([]);
});

it('rejects names that etcd does not have', async () => {
  const program = join(await tempDir(), 'etcdkit');
  symlinkSync(binaryPath('etcdkit'), program);
  const { exitCode, stderr } = await execa(program, ['link', 'vi'], { reject: false });
  expect(exitCode).toBe(128);
  expect(stderr).toContain('unknown name vi; valid names: etcd, etcdctl');
});
