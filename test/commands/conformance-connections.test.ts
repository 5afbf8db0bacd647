import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import Conformance from '../../src/commands/conformance.js';
import type { TestEtcd } from '../../src/testing.js';
import { TestAuthority } from '../support/certificates.js';
import { refuse, startFakeServer } from '../support/fake-grpc-server.js';
import { PATIENT_COMMAND } from '../support/patience.js';
import { refusingEndpoint } from '../support/refusing-endpoint.js';
import { type CommandResult, runCommand } from '../support/run-command.js';
import { startEtcd } from '../support/start-etcd.js';
import { startRelay } from '../support/tcp-relay.js';
import { tempDir } from '../support/temp-dir.js';

async function start(...flags: string[]): Promise<TestEtcd> {
  const etcd = await startEtcd({ flags });
  onTestFinished(() => etcd.stop());
  return etcd;
}

const run = (endpoint: string, ...argv: string[]): Promise<CommandResult> =>
  runCommand(Conformance, [`--endpoints=${endpoint}`, PATIENT_COMMAND, ...argv]);

const listensAt = (url: string): string[] => [
  `--listen-client-urls=${url}`,
  `--advertise-client-urls=${url}`,
];

const PASSED = { stdout: expect.stringMatching(/: \d+ ok, 0 missing\n$/), stderr: '', exitCode: 0 };

describe('conformance', () => {
  it('finds nothing missing in a server with --grpc-transport=grpc-js', async () => {
    const etcd = await start('--grpc-transport=grpc-js');
    const result = await run(etcd.endpoint, '--allow-compaction', '--allow-auth');
    expect(result).toEqual(PASSED);
    expect(result.stdout).toMatch(/: \d\d ok/);
  });

  it('speaks through grpc-js', async () => {
    const agents = new Set<string | undefined>();
    const server = await startFakeServer((stream, headers) => {
      agents.add(headers['user-agent']);
      refuse(stream, 7, 'etcdserver: permission denied');
    });
    onTestFinished(() => server.close());
    expect((await run(server.endpoint)).stderr).toContain('Error: etcdserver: permission denied');
    expect([...agents]).toEqual([expect.stringMatching(/^etcdkit grpc-node-js\//)]);
  });

  it('logs in, over a Unix socket', async () => {
    const url = `unix://${join(await tempDir(), 'etcd.sock')}`;
    await start(...listensAt(url));
    const client = new Client({ endpoints: [url] });
    onTestFinished(() => client.close());
    await client.auth.userAdd({ name: 'root', password: 'secret' });
    await client.auth.roleAdd('root');
    await client.auth.userGrantRole('root', 'root');
    await client.auth.enable();
    expect(await run(url, '--area=keys', '--user=root:secret')).toEqual(PASSED);
    expect((await run(url, '--user=root:wrong')).stderr).toContain('authentication failed');
  });

  it('presents a client certificate, and verifies that of the server', async () => {
    const directory = await tempDir();
    const authority = new TestAuthority(directory);
    const { certFile, keyFile } = authority.issue('both');
    const url = `unixs://${join(directory, 'etcd.sock')}`;
    await start(
      ...listensAt(url),
      `--cert-file=${certFile}`,
      `--key-file=${keyFile}`,
      `--trusted-ca-file=${authority.caFile}`,
      '--client-cert-auth',
    );
    const own = [`--cert=${certFile}`, `--key=${keyFile}`, '--area=keys'];
    expect(await run(url, ...own, `--cacert=${authority.caFile}`)).toEqual(PASSED);
    const stranger = new TestAuthority(directory, 'stranger');
    const refused = await run(url, ...own, `--cacert=${stranger.caFile}`, '--command-timeout=2s');
    expect(refused).toMatchObject({ stdout: '', exitCode: 1 });
    expect(refused.stderr).toContain('authority');
  });

  it('says why it cannot connect', async () => {
    const { stderr, exitCode } = await run(await refusingEndpoint(), '--command-timeout=1s');
    expect(exitCode).toBe(1);
    expect(stderr).toContain('connection refused');
  });

  it('calls no feature missing because the connection broke', async () => {
    const relay = await startRelay((await start()).endpoint, {
      fault: 'cut once',
      afterBytes: 6000,
    });
    onTestFinished(() => relay.close());
    const { stdout } = await run(relay.endpoint, '--area=keys,ranges', '-w=json');
    expect(relay.hasFailed).toBe(true);
    expect(JSON.parse(stdout)).toMatchObject({ missing: 0 });
  });
});
