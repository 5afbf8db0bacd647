import { execa } from 'execa';
import { expect, it } from 'vitest';
import manifest from '../../../package.json' with { type: 'json' };
import { binaryPath } from '../../support/binary.js';

const OLDEST = manifest.engines.node.replace('>=', '');
const [major = 0, minor = 0, patch = 0] = OLDEST.split('.').map(Number);

function runOn(version: string, program: 'etcd' | 'etcdkit', argument: string) {
  const pretend = `Object.defineProperty(process.versions, 'node', { value: '${version}' })`;
  const argv = [`--import=data:text/javascript,${pretend}`, binaryPath(program), argument];
  return execa(process.execPath, argv, { reject: false });
}

it.each([
  `${major}.${minor}.${patch - 1}`,
  `${major}.${minor - 1}.9`,
  `${major - 2}.${minor + 1}.0`,
])('the server and the commands refuse Node.js %s', async (version) => {
  const stderr = `Error: etcdkit needs Node.js ${OLDEST} or later, but ${process.execPath} is ${version}`;
  const refusal = { exitCode: 1, stdout: '', stderr };
  expect(await runOn(version, 'etcd', '--version')).toMatchObject(refusal);
  expect(await runOn(version, 'etcdkit', 'version')).toMatchObject(refusal);
});

it.each([OLDEST, `${major}.${minor + 1}.0`, `${major + 1}.0.0`])(
  'they run on Node.js %s',
  async (version) => {
    expect(await runOn(version, 'etcd', '--version')).toMatchObject({ exitCode: 0 });
    expect(await runOn(version, 'etcdkit', 'version')).toMatchObject({ exitCode: 0 });
  },
);
