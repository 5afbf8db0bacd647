import { execa } from 'execa';
import { expect, it } from 'vitest';
import manifest from '../../../package.json' with { type: 'json' };
import { binaryPath } from '../../support/binary.js';

const [major = 0, minor = 0] = manifest.engines.node.replace('>=', '').split('.').map(Number);

function runOn(version: string, program: 'etcd' | 'etcdkit', argument: string) {
  const pretend = `Object.defineProperty(process.versions, 'node', { value: '${version}' })`;
  const argv = [`--import=data:text/javascript,${pretend}`, binaryPath(program), argument];
  return execa(process.execPath, argv, { reject: false });
}

it.each([`${major}.${minor - 1}.9`, `${major - 2}.${minor + 1}.0`])(
  'the server and the commands refuse Node.js %s',
  async (version) => {
    const stderr = `Error: etcdkit needs Node.js ${major}.${minor} or later, but ${process.execPath} is ${version}`;
    const refusal = { exitCode: 1, stdout: '', stderr };
    expect(await runOn(version, 'etcd', '--version')).toMatchObject(refusal);
    expect(await runOn(version, 'etcdkit', 'version')).toMatchObject(refusal);
  },
);

it.each([`${major}.${minor}.0`, `${major + 1}.0.0`])('they run on Node.js %s', async (version) => {
  expect(await runOn(version, 'etcd', '--version')).toMatchObject({ exitCode: 0 });
  expect(await runOn(version, 'etcdkit', 'version')).toMatchObject({ exitCode: 0 });
});
