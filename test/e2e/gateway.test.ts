import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import { freePort, type RefusingAddress, refusingAddress } from '../support/loopback.js';
import { type ProxyProcess, startProxy } from '../support/proxy-process.js';
import { type RealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { hasRealEtcd, REAL_ENVIRONMENT, REAL_ETCDCTL } from '../support/real-programs.js';
import { runBinary } from '../support/run-binary.js';

const start = ['gateway', 'start'] as const;

describe('etcd gateway start', () => {
  let etcd: TestEtcd;
  let gateway: ProxyProcess;
  let down: RefusingAddress;
  beforeAll(async () => {
    etcd = await startEtcd();
    down = await refusingAddress();
    gateway = await startProxy([...start, `--endpoints=${down.text},${etcd.url}`]);
  });
  afterAll(async () => {
    expect(await gateway.stop()).toBe('SIGTERM');
    await etcd.stop();
    down.release();
  });

  it('connects etcdctl to a server that can be reached', async () => {
    const endpoints = `--endpoints=${gateway.endpoint}`;
    const put = await runBinary('etcdctl', [endpoints, 'put', 'k', 'v']);
    expect(put).toMatchObject({ stdout: Buffer.from('OK\n'), exitCode: 0 });
    const get = await runBinary('etcdctl', [endpoints, 'get', 'k']);
    expect(get.stdout.toString()).toBe('k\nv\n');
    expect(gateway.log()).toContain('"deactivated endpoint"');
  });

  it.runIf(hasRealEtcd)('connects the real etcdctl', async () => {
    const ctl = async (...args: string[]): Promise<string> => {
      const argv = [`--endpoints=${gateway.endpoint}`, ...args];
      return (await execa(REAL_ETCDCTL, argv, { env: REAL_ENVIRONMENT })).stdout;
    };
    expect(await ctl('put', 'real', 'v')).toBe('OK');
    expect(await ctl('get', 'real')).toBe('real\nv');
  });

  it.runIf(hasRealEtcd)('forwards HTTP and gRPC to a real etcd', async () => {
    const real: RealEtcd = await startRealEtcd();
    const proxy = await startProxy([...start, '--endpoints', real.endpoint]);
    try {
      const put = await runBinary('etcdctl', [`--endpoints=${proxy.endpoint}`, 'put', 'k', 'v']);
      expect(put.stdout.toString()).toBe('OK\n');
      const health = await fetch(`http://${proxy.endpoint}/health`);
      expect(await health.text()).toContain('"health":"true"');
    } finally {
      await proxy.stop();
      await real.stop();
    }
  });
});

describe('a gateway with wrong flags', () => {
  const fails = async (...flags: string[]): Promise<string> => {
    const listen = `--listen-addr=127.0.0.1:${await freePort()}`;
    const { exitCode, stdout } = await runBinary('etcd', [...start, listen, ...flags]);
    expect(exitCode).toBe(1);
    return stdout.toString().trimEnd();
  };

  it('reports what etcd reports', async () => {
    expect(await fails('--endpoints=x')).toBe('error parsing endpoint "x"');
    expect(await fails('--endpoints=')).toBe('no endpoints found');
    expect(await fails('--listen-addr=x')).toBe('failed to validate listen address: x');
    const own = `127.0.0.1:${await freePort()}`;
    expect(await fails(`--listen-addr=${own}`, `--endpoints=http://${own}`)).toBe(
      `SRV or endpoint (${own}->${own}) should not resolve to the gateway listen addr (${own})`,
    );
  });
});
