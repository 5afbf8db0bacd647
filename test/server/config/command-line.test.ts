import { expect, it } from 'vitest';
import { commandLine } from '../../../src/server/config/command-line.js';

it('the command line in /debug/vars hides passwords, whichever flag syntax is used', () => {
  const argv = ['etcd', '--discovery-password=a b', '-discovery-password', 'c', '--name', 'n'];
  expect(commandLine(argv)).toEqual([
    'etcd',
    '--discovery-password=***',
    '-discovery-password',
    '***',
    '--name',
    'n',
  ]);
});
