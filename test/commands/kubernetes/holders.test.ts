import { expect, it, onTestFinished } from 'vitest';
import Holders from '../../../src/commands/holders.js';
import { PATIENT_COMMAND } from '../../support/patience.js';
import { runCommand } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { configFlag, encrypted, startRegistry, stored } from './support.js';

it('holders does not take an encrypted Lease for one that nobody holds', async () => {
  const { etcd, client, endpoints, put } = await startRegistry();
  onTestFinished(async () => {
    client.close();
    await etcd.stop();
  });
  const lease = stored('Lease', 'kube-system/scheduler', { spec: { holderIdentity: 'node-1' } });
  await put('leases/kube-system/scheduler', encrypted(lease));
  const holders = (...argv: string[]) => runCommand(Holders, [endpoints, PATIENT_COMMAND, ...argv]);
  expect(await holders()).toMatchObject({
    exitCode: 7,
    stdout: '',
    stderr: expect.stringContaining('1 encrypted Lease was not read'),
  });
  const directory = await tempDir();
  expect(await holders(await configFlag(directory))).toMatchObject({
    exitCode: 0,
    stdout: expect.stringMatching(/scheduler +holder .* node-1\n/),
    stderr: '',
  });
  expect((await holders(await configFlag(directory, Buffer.alloc(32, 8)))).exitCode).toBe(1);
});
