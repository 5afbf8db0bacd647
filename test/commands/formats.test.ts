import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import EndpointHealth from '../../src/commands/endpoint/health.js';
import Get from '../../src/commands/get.js';
import LeaseGrant from '../../src/commands/lease/grant.js';
import MemberList from '../../src/commands/member/list.js';
import MemberRemove from '../../src/commands/member/remove.js';
import Put from '../../src/commands/put.js';
import Watch from '../../src/commands/watch.js';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import { runCommand } from '../support/run-command.js';

let etcd: TestEtcd;

beforeAll(async () => {
  etcd = await startEtcd();
  await run(Put, 'a', 'x');
  await run(Put, 'b', '\x1b[2J');
});

afterAll(() => etcd.stop());

const run = (command: Parameters<typeof runCommand>[0], ...argv: string[]) =>
  runCommand(command, [`--endpoints=${etcd.endpoint}`, ...argv]);

describe('endpoint health', () => {
  it.each(EndpointHealth.formats)('prints the format %s, which its help offers', async (format) => {
    const { stdout, exitCode } = await run(EndpointHealth, '-w', format);
    expect(exitCode).toBe(0);
    expect(stdout).toContain(etcd.endpoint);
  });
});

describe('get', () => {
  it('prints only the value with -w raw', async () => {
    expect(await run(Get, 'b', '-w', 'raw')).toEqual({
      stdout: '\x1b[2J',
      stderr: '',
      exitCode: 0,
    });
  });

  it('prints keys without values, and counts', async () => {
    const keys = await run(Get, '--prefix', '', '--keys-only', '-w', 'jsonl');
    expect(keys.stdout.split('\n')[0]).toBe(
      '{"key":"a","create_revision":2,"mod_revision":2,"version":1}',
    );
    const count = await run(Get, '--prefix', '', '--count-only', '-w', 'yaml');
    expect(count.stdout).toBe('count: 2\n');
  });

  it.each([
    ['-w json --value-encoding hex', /--value-encoding cannot be used with -w json/],
    ['--key-encoding utf16', /unknown --key-encoding utf16: must be auto, text, base64, hex/],
    ['-w raw --keys-only', /--keys-only cannot be used with -w raw/],
    ['-w k8s --count-only', /--count-only cannot be used with -w k8s/],
    ['-w raw --prefix', /prints one value, but there are 2 keys/],
    ['-w xml', /unsupported output format/],
  ])('refuses %s', async (flags, message) => {
    const { stdout, stderr, exitCode } = await run(Get, '', ...flags.split(' '));
    expect(stderr).toMatch(message);
    expect(stdout).toBe('');
    expect(exitCode).not.toBe(0);
  });
});

it.each(['a --prefix', 'a c', '--interactive'])('watch %s refuses -w raw', async (words) => {
  expect(await run(Watch, ...words.split(' '), '--rev=1', '-w', 'raw')).toEqual({
    stdout: '',
    stderr: expect.stringContaining('-w raw prints the values of one key'),
    exitCode: 4,
  });
});

it('a lease has the same id in jsonl, in yaml and in commands', async () => {
  const { stdout } = await run(LeaseGrant, '100', '-w', 'jsonl');
  const id: string = JSON.parse(stdout).ID;
  const put = await run(Put, 'leased', 'x', `--lease=${id}`);
  expect(put.exitCode).toBe(0);
  const { stdout: key } = await run(Get, 'leased', '-w', 'yaml');
  expect(key).toMatch(new RegExp(`^lease: "?0*${id}"?$`, 'm'));
});

it('a command refuses an unsupported format before it changes anything', async () => {
  const { stdout: before } = await run(MemberList, '-w', 'jsonl');
  const { id } = JSON.parse(before);
  expect(await run(MemberRemove, id, '-w', 'csv')).toMatchObject({
    stderr: 'Error: csv not supported as output format\n',
    exitCode: 4,
  });
  expect((await run(MemberList, '-w', 'jsonl')).stdout).toBe(before);
});
