import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { TestEtcd } from '../../src/testing.js';
import { freePort } from '../support/loopback.js';
import { type ProxyProcess, startProxy } from '../support/proxy-process.js';
import { type RealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { hasRealEtcd, REAL_ENVIRONMENT, REAL_ETCDCTL } from '../support/real-programs.js';
import { runBinary, startBinary } from '../support/run-binary.js';
import { startEtcd } from '../support/start-etcd.js';

async function startGrpcProxy(
  endpoint: string,
  ...flags: readonly string[]
): Promise<ProxyProcess> {
  const own = `127.0.0.1:${await freePort()}`;
  const target = [`--endpoints=${endpoint}`, `--advertise-client-url=${own}`];
  return startProxy(['grpc-proxy', 'start', ...target, ...flags], own);
}

async function ctl(proxy: ProxyProcess, ...args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await runBinary('etcdctl', [`--endpoints=${proxy.endpoint}`, ...args]);
  return `${stdout}${stderr}`.trimEnd();
}

describe('etcd grpc-proxy start', () => {
  let etcd: TestEtcd;
  let proxy: ProxyProcess;
  beforeAll(async () => {
    etcd = await startEtcd();
    proxy = await startGrpcProxy(etcd.endpoint);
  });
  afterAll(async () => {
    expect(await proxy.stop()).toBe('SIGTERM');
    await etcd.stop();
  });

  it('serves etcdctl', async () => {
    expect(await ctl(proxy, 'put', 'k', 'v')).toBe('OK');
    expect(await ctl(proxy, 'get', 'k', '--consistency=s')).toBe('k\nv');
    expect(await ctl(proxy, 'member', 'list')).toContain(proxy.endpoint);
    const argv = [`--endpoints=${proxy.endpoint}`, 'watch', 'k', '--rev=1'];
    const watch = startBinary('etcdctl', argv);
    await watch.until('PUT\nk\nv\n');
    watch.child.kill('SIGKILL');
    await watch.done;
  });

  it.runIf(hasRealEtcd)('serves the real etcdctl', async () => {
    const real = async (args: readonly string[], input = ''): Promise<string> => {
      const argv = [`--endpoints=${proxy.endpoint}`, ...args];
      return (await execa(REAL_ETCDCTL, argv, { env: REAL_ENVIRONMENT, input })).stdout;
    };
    expect(await real(['put', 'real', '1'])).toBe('OK');
    expect(await real(['get', 'real'])).toBe('real\n1');
    const txn = 'value("real") = "1"\n\nput real 2\n\n\n\n';
    expect(await real(['txn'], txn)).toBe('SUCCESS\n\nOK');
    const [, id = ''] = /lease (\w+) granted/.exec(await real(['lease', 'grant', '60'])) ?? [];
    expect(await real(['put', 'leased', 'v', `--lease=${id}`])).toBe('OK');
    expect(await real(['lease', 'keep-alive', '--once', id])).toContain('keepalived with TTL(60)');
    expect(await real(['lease', 'timetolive', id, '--keys'])).toContain('attached keys([leased])');
    expect(await real(['lease', 'revoke', id])).toBe(`lease ${id} revoked`);
    expect(await real(['get', 'leased'])).toBe('');
    expect(await real(['del', 'real'])).toBe('1');
  });

  it('reports wrong flags as etcd does', async () => {
    const target = [`--endpoints=${etcd.endpoint}`, '--listen-addr=127.0.0.1:0'];
    const argv = ['grpc-proxy', 'start', ...target, '--resolver-prefix=p'];
    const { exitCode, stderr } = await runBinary('etcd', argv);
    expect([exitCode, stderr]).toEqual([1, 'invalid resolver-ttl 0\n']);
  });

  it('forwards the identity of users', async () => {
    for (const command of [
      'user add root:r --interactive=false',
      'user grant-role root root',
      'user add alice:a',
      'role add reader',
      'role grant-permission reader read k',
      'user grant-role alice reader',
      'auth enable',
    ]) {
      await ctl(proxy, ...command.split(' '));
    }
    expect(await ctl(proxy, '--user=root:r', 'get', 'k', '--consistency=s')).toBe('k\nv');
    expect(await ctl(proxy, 'get', 'k', '--consistency=s')).toContain('user name is empty');
    expect(await ctl(proxy, '--user=alice:a', 'get', 'k')).toBe('k\nv');
    expect(await ctl(proxy, '--user=alice:a', 'put', 'k', 'x')).toContain('permission denied');
    expect(await ctl(proxy, '--user=alice:a', 'watch', 'secret')).toContain('permission denied');
    expect(await ctl(proxy, '--user=root:r', 'auth', 'disable')).toBe('Authentication Disabled');
  });
});

describe.runIf(hasRealEtcd)('in front of a real etcd', () => {
  let etcd: RealEtcd;
  let proxy: ProxyProcess;
  beforeAll(async () => {
    etcd = await startRealEtcd();
    proxy = await startGrpcProxy(etcd.endpoint, '--namespace=app/');
  });
  afterAll(async () => {
    await proxy.stop();
    await etcd.stop();
  });

  it('confines clients to the namespace', async () => {
    expect(await ctl(proxy, 'put', 'k', 'v')).toBe('OK');
    expect(await ctl(proxy, 'get', '--prefix', '')).toBe('k\nv');
    expect(etcd.ctl(['get', '--prefix', '']).toString()).toBe('app/k\nv\n');
  });
});
