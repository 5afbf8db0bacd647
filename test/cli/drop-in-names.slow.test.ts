import {
  existsSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, it } from 'vitest';
import { DROP_IN_NAMES, keepNames } from '../../src/cli/drop-in-names.js';
import { binaryPath } from '../support/binary.js';
import { tempDir } from '../support/temp-dir.js';

/** Creates an npm prefix in which the package is installed. Its programs are empty files. */
async function installation(...parts: string[]) {
  const prefix = await tempDir();
  const root = join(prefix, ...parts, 'node_modules/etcdkit');
  mkdirSync(join(root, 'bin'), { recursive: true });
  for (const name of DROP_IN_NAMES) writeFileSync(join(root, 'bin', `${name}.js`), '');
  return { prefix, root };
}

it('keeps the names that an earlier release had installed globally', async () => {
  const { prefix, root } = await installation('lib');
  const bin = join(prefix, 'bin');
  mkdirSync(bin);
  symlinkSync('../lib/node_modules/etcdkit/bin/etcd.js', join(bin, '.etcd-x1y2z3'));
  symlinkSync('../lib/node_modules/etcdkit/bin/etcdctl.js', join(bin, '.etcdctl-x1y2z3'));
  symlinkSync('../lib/node_modules/other/bin/etcdutl.js', join(bin, '.etcdutl-x1y2z3'));
  writeFileSync(join(bin, 'etcdctl'), 'of another program');

  expect(keepNames(root, true)).toEqual(['etcd']);
  expect(readlinkSync(join(bin, 'etcd'))).toBe('../lib/node_modules/etcdkit/bin/etcd.js');
  expect(readFileSync(join(bin, 'etcdctl'), 'utf8')).toBe('of another program');
  expect(existsSync(join(bin, 'etcdutl'))).toBe(false);
});

it('links all unused names when the package is installed in a project', async () => {
  const { prefix, root } = await installation();
  const bin = join(prefix, 'node_modules/.bin');
  mkdirSync(bin);
  writeFileSync(join(bin, 'etcdctl'), 'of another package');
  expect(keepNames(root, false)).toEqual(DROP_IN_NAMES.filter((name) => name !== 'etcdctl'));
});

it('links nothing when the project itself is installed', async () => {
  expect(keepNames(await tempDir(), false)).toEqual([]);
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
