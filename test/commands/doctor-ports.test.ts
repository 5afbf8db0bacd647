import { expect, it, onTestFinished } from 'vitest';
import Doctor from '../../src/commands/doctor.js';
import { startEtcd } from '../../src/testing.js';
import { startTestProxy } from '../support/grpc-proxy.js';
import { freePort } from '../support/loopback.js';
import { PATIENT_COMMAND } from '../support/patience.js';
import { runCommand } from '../support/run-command.js';

it('doctor reads the metrics at the one of --metrics-urls that belongs to the member', async () => {
  const url = `http://127.0.0.1:${await freePort()}`;
  const etcd = await startEtcd({ flags: [`--listen-client-http-urls=${url}`] });
  onTestFinished(() => etcd.stop());
  const other = await startEtcd({ flags: ['--initial-cluster-token=other'] });
  onTestFinished(() => other.stop());
  const omissions = async (urls: string): Promise<string> => {
    const argv = [etcd.endpoint, PATIENT_COMMAND, '-w=json', `--metrics-urls=${urls}`];
    return JSON.parse((await runCommand(Doctor, argv)).stdout).omissions.join();
  };
  expect(await omissions(other.url)).toMatch(/metrics of .* name it with --metrics-urls/);
  expect(await omissions(`${other.url},${url}`)).not.toContain('metrics of');
});

it('doctor finds no problem behind a gRPC proxy, which lists itself as the only member', async () => {
  const etcd = await startEtcd();
  onTestFinished(() => etcd.stop());
  const proxy = await startTestProxy(etcd.endpoint);
  onTestFinished(() => proxy.close());
  const { stdout, exitCode } = await runCommand(Doctor, [
    proxy.address,
    PATIENT_COMMAND,
    '-w=json',
  ]);
  // The members behind it cannot be checked.
  expect([exitCode, JSON.parse(stdout)]).toMatchObject([7, { healthy: false, verdicts: [] }]);
  expect(stdout).toContain(`the other members: ${proxy.address} is a proxy`);
});
