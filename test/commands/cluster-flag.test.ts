import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { binaryPath } from '../support/binary.js';
import { type RealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { runBinary } from '../support/run-binary.js';

describe('--cluster with authentication', () => {
  let server: RealEtcd;
  const ctl = (...argv: string[]) =>
    runBinary('etcdctl', [`--endpoints=${server.endpoint}`, ...argv]);

  beforeAll(async () => {
    server = await startRealEtcd({
      program: [process.execPath, binaryPath('etcd')],
    });
    await ctl('user', 'add', 'root:x');
    await ctl('user', 'add', 'reader:y');
    await ctl('auth', 'enable');
  });

  afterAll(async () => {
    await server?.stop();
  });

  it.each(['endpoint status', 'endpoint health', 'endpoint hashkv', 'defrag'])(
    '%s uses the credentials of --user to list the members',
    async (command) => {
      const argv = ['--user=root:x', ...command.split(' '), '--cluster'];
      const { exitCode, stdout, stderr } = await ctl(...argv);
      expect(stdout.toString() + stderr).toContain(`http://${server.endpoint}`);
      expect(exitCode).toBe(0);
    },
  );

  it('fails for a wrong password', async () => {
    const { exitCode, stderr } = await ctl('--user=reader:z', 'endpoint', 'status', '--cluster');
    expect(stderr).toContain(
      'Error: etcdserver: authentication failed, invalid user ID or password',
    );
    expect(exitCode).toBe(1);
  });
});
