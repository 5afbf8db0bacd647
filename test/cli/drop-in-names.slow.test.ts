import {
  cpSync,
  existsSync,
  readdirSync,
  readFileSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { execa } from 'execa';
import { expect, it } from 'vitest';
import { DROP_IN_NAMES } from '../../src/cli/drop-in-names.js';
import { binaryPath } from '../support/binary.js';
import { tempDir } from '../support/temp-dir.js';

it('a project gets no name of etcd by installing, and loses those of an earlier release on request', async () => {
  const cwd = await tempDir();
  const bin = join(cwd, 'node_modules/.bin');
  const source = join(await tempDir(), 'etcdkit');
  const root = join(dirname(binaryPath('etcdkit')), '..');
  // The real manifest, without what needs the network or a build.
  const {
    name,
    version,
    bin: programs,
    scripts,
  } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const { prepare: _, ...others } = scripts;
  cpSync(join(root, 'bin'), join(source, 'bin'), { recursive: true });
  writeFileSync(
    join(source, 'package.json'),
    JSON.stringify({ name, version, bin: programs, scripts: others }),
  );
  writeFileSync(join(cwd, 'package.json'), '{}');
  await execa('npm', ['install', '--offline', '--no-audit', '--install-links', source], { cwd });
  expect(readdirSync(bin)).toEqual(['etcdkit']);
  expect(Object.keys(scripts).filter((each) => /^(pre|post)?install$/.test(each))).toEqual([]);

  symlinkSync(join(root, 'dist'), join(cwd, 'node_modules/etcdkit/dist'));
  for (const each of DROP_IN_NAMES) symlinkSync(`../etcdkit/bin/${each}.js`, join(bin, each));
  await execa('npx', ['--offline', 'etcdkit', 'link', '--remove'], { cwd });
  expect(readdirSync(bin)).toEqual(['etcdkit']);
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
