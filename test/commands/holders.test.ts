import { expect, it, onTestFinished, vi } from 'vitest';
import Holders from '../../src/commands/holders.js';
import { StoredChange } from '../../src/storage/offline/stored-change.js';
import { PATIENT_COMMAND } from '../support/patience.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { clientOf, server } from '../tools/cluster/mirror/scene.js';
import { startMember } from './past/support.js';

it('shows a leader with one key of a fixed name, and points to other keys with a lease', async () => {
  const etcd = await server();
  await clientOf(etcd).lease.grant({ ID: 48_879n, TTL: 900 });
  await etcd.change(
    '/pg/leader=node2@48879',
    '/pg/members/a=1@48879',
    '/app/boss=b@48879',
    '/plain/leader=c',
  );
  const run = (prefix: string) =>
    runCommand(Holders, [prefix, `--endpoints=${etcd.endpoint}`, PATIENT_COMMAND]);
  expect((await run('/pg/')).stdout).toMatch(/^NAME.*\n\/pg\/leader +holder +0*beef .* node2\n$/);
  expect((await run('/app/')).stderr).toContain('other keys with a lease, such as /app/boss,');
  expect(await run('/plain/')).toMatchObject({
    stdout: '',
    stderr: expect.not.stringContaining('lease'),
  });
});

it('reads from a file only the values of keys that may be locks', async () => {
  const [etcd, store] = [await startMember(), await tempDir()];
  const { kv, lease } = etcd.client;
  await lease.grant({ ID: 0xbeefn, TTL: 900 });
  // Numbered keys look like contenders, and lie between the two locks.
  for (let at = 0; at < 20; at++) await etcd.put(`/m/${at}`, 'other');
  for (const key of ['/a/beef', '/z/leader'])
    await kv.put({ key: Buffer.from(key), value: Buffer.from('me'), lease: 0xbeefn });
  await etcd.backUp(store);
  const decoded = vi.spyOn(StoredChange.prototype, 'keyValue');
  onTestFinished(() => decoded.mockRestore());
  const run = (prefix: string) => runCommand(Holders, [prefix, `--from=${store}`]);
  expect((await run('/')).stdout).toMatch(/\n\/a +holder .* me\n\/z\/leader +holder .* me\n$/);
  expect((await run('/m/')).stderr).toContain('found no active lock');
  expect(decoded.mock.results.filter(({ value }) => value.key.includes('/m/'))).toHaveLength(0);
});

it('knows a lock by its own lease, in hexadecimal or in decimal', async () => {
  const etcd = await server();
  // As long as the ids that etcd chooses: 19 digits in decimal.
  const [first, second, short] = [0x694d_7a3f_0000_0002n, 0x694d_7a3f_0000_0001n, 0xbeefn];
  for (const ID of [first, second, short]) await clientOf(etcd).lease.grant({ ID, TTL: 900 });
  await etcd.change(
    `/locks/decimal/${first}=one@${first}`,
    `/locks/decimal/${second}=two@${second}`,
    `/locks/padded/000000000000beef=three@${short}`,
    `/other/lease/${first}=a@${second}`,
    `/other/longer/1${short}=b@${short}`,
    `/other/none/${first}=c`,
  );
  const run = (prefix: string) =>
    runCommand(Holders, [prefix, `--endpoints=${etcd.endpoint}`, PATIENT_COMMAND, '-w=jsonl']);
  const rows = (await run('/locks/')).stdout.trimEnd().split('\n');
  expect(rows.map((row) => JSON.parse(row))).toMatchObject([
    { name: '/locks/decimal', role: 'holder', value: 'one', foreign: false },
    { name: '/locks/decimal', role: 'waiter', value: 'two', foreign: false },
    { name: '/locks/padded', role: 'holder', value: 'three', foreign: false },
  ]);
  expect(await run('/other/')).toMatchObject({ stdout: '', exitCode: 0 });
});
