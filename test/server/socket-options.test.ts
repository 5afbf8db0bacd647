import { expect, it, onTestFinished } from 'vitest';
import { startEtcd, type TestEtcd } from '../../src/testing.js';

async function start(port: string, ...flags: string[]): Promise<TestEtcd> {
  const url = `http://127.0.0.1:${port}`;
  const etcd = await startEtcd({
    flags: [`--listen-client-urls=${url}`, `--advertise-client-urls=${url}`, ...flags],
  });
  onTestFinished(() => etcd.stop());
  return etcd;
}

it('--socket-reuse-port lets two servers listen on one port', async () => {
  const etcd = await start('0', '--socket-reuse-port');
  const [, port = ''] = etcd.endpoint.split(':');
  const second = start(port, '--socket-reuse-port');
  expect((await second).endpoint).toBe(etcd.endpoint);
});

it('a port is not shared without --socket-reuse-port', async () => {
  const etcd = await start('0');
  const [, port = ''] = etcd.endpoint.split(':');
  await expect(start(port)).rejects.toThrow('address already in use');
});
