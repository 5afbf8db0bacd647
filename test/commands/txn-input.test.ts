import { afterAll, beforeAll, expect, it } from 'vitest';
import Txn from '../../src/commands/txn.js';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import { runBinary } from '../support/run-binary.js';
import { runCommand } from '../support/run-command.js';

let etcd: TestEtcd;
beforeAll(async () => {
  etcd = await startEtcd();
});
afterAll(() => etcd.stop());

it.each([
  ['conditions', 'version("k") = "0"\n'],
  ['success requests', '\nput k v\n'],
  ['failure requests', '\nput k v\n\n'],
])('txn on a terminal names the missing empty line after the %s', async (section, stdin) => {
  const argv = [`--endpoints=${etcd.endpoint}`];
  const { stderr, exitCode } = await runCommand(Txn, argv, { stdin, errorIsTerminal: true });
  expect(stderr).toMatch(/^Error: EOF\nnothing was sent: /);
  expect(stderr).toContain(`lacks the empty line after the ${section}.`);
  expect(exitCode).toBe(3);
});

it('in a script, etcdkit explains the early end, and etcdctl prints only the error of etcd', async () => {
  const argv = ['txn', `--endpoints=${etcd.endpoint}`];
  const input = { stdin: '\nput k v\n\n' };
  expect((await runBinary('etcdkit', argv, input)).stderr).toContain('nothing was sent');
  expect((await runBinary('etcdctl', argv, input)).stderr).toBe('Error: EOF\n');
});
