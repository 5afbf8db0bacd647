import { expect, it } from 'vitest';
import Holders from '../../src/commands/holders.js';
import { PATIENT_COMMAND } from '../support/patience.js';
import { runCommand } from '../support/run-command.js';
import { clientOf, server } from '../tools/cluster/mirror/scene.js';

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
