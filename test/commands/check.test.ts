import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { nodeClock } from '../../src/base/platform/time/node-clock.js';
import { Client } from '../../src/client/client.js';
import CheckDatascale from '../../src/commands/check/datascale.js';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import { TestAuthority } from '../support/certificates.js';
import { startBinary } from '../support/run-binary.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';

let server: TestEtcd;
let client: Client;

beforeAll(async () => {
  server = await startEtcd();
  client = new Client({ endpoints: [server.endpoint] });
});

afterAll(async () => {
  client?.close();
  await server?.stop();
});

async function countKeys(prefix: string): Promise<number> {
  const range = { key: Buffer.from(prefix), rangeEnd: Buffer.from(`${prefix}\xff`, 'latin1') };
  return (await client.kv.range({ ...range, countOnly: true })).count;
}

it('an interrupted check perf gives a verdict for the time that it ran, and deletes its keys', async () => {
  const argv = [`--endpoints=${server.endpoint}`, 'check', 'perf', '--auto-compact'];
  const { child, done } = startBinary('etcdctl', argv);
  await until('it writes', async () => (await countKeys('/etcdctl-check-perf/')) > 100);
  child.kill('SIGINT');
  const { stdout, exitCode } = await done;
  // Whether it passes depends on the load on the machine.
  expect(stdout.toString()).toMatch(
    new RegExp(
      '^Compacting with revision (\\d+)\nCompacted with revision \\1\n' +
        '(PASS: Throughput is|FAIL: Throughput too low:) \\d+ writes/s\n' +
        '(PASS: Slowest request took|Slowest request took too long:) \\d\\.\\d{6}s\n' +
        '(PASS: Stddev is|Stddev too high:) \\d\\.\\d{6}s\n(PASS|FAIL)\n$',
    ),
  );
  expect(exitCode).toBe(stdout.toString().endsWith('\nPASS\n') ? 0 : 1);
  expect(await countKeys('/etcdctl-check-perf/')).toBe(0);
});

/** Starts a relay to the server. Requests on all its connections but the first arrive late. */
async function slowRelay() {
  let connections = 0;
  let open = 0;
  let isStalled = false;
  let hasDroppedPut = false;
  const relay = createServer((near) => {
    const delay = connections++ === 0 ? 0 : 300;
    const far = connect(Number(server.endpoint.split(':').at(-1)), '127.0.0.1');
    open++;
    near.on('data', (chunk) => {
      if (!isStalled || delay === 0) setTimeout(() => far.write(chunk), delay);
      // The key and the value of a put have 1024 bytes.
      else if (chunk.length > 1024) hasDroppedPut = true;
    });
    near.on('close', () => setTimeout(() => far.end(), delay));
    far.on('data', (chunk) => near.write(chunk));
    far.on('close', () => open--);
    for (const socket of [near, far]) socket.on('error', () => socket.destroy());
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void relay.close());
  const endpoint = `127.0.0.1:${(relay.address() as AddressInfo).port}`;
  const stall = () => {
    isStalled = true;
  };
  return { endpoint, stall, isIdle: () => open === 0, hasDroppedPut: () => hasDroppedPut };
}

it('check datascale deletes its keys when it is interrupted, even those in flight', async () => {
  const relay = await slowRelay();
  const argv = [`--endpoints=${relay.endpoint}`, 'check', 'datascale', '--load=m'];
  const { child, done } = startBinary('etcdctl', argv);
  await until('it writes', async () => (await countKeys('/etcdctl-check-datascale/')) > 1000);
  child.kill('SIGINT');
  expect((await done).exitCode).toBe('SIGINT');
  await until('all requests have arrived', relay.isIdle);
  expect(await countKeys('/etcdctl-check-datascale/')).toBe(0);
});

it('an interrupted check datascale says that keys may remain if puts are not answered', async () => {
  const relay = await slowRelay();
  const argv = [`--endpoints=${relay.endpoint}`, 'check', 'datascale', '--prefix=/stalled/'];
  const { child, done } = startBinary('etcdctl', [...argv, '--load=m']);
  await until('it writes', async () => (await countKeys('/stalled/')) > 100);
  relay.stall();
  // Each client that is stalled sends its next put once the last one is answered.
  await until('a put is lost', relay.hasDroppedPut);
  child.kill('SIGINT');
  const { stdout, exitCode } = await done;
  expect(stdout.toString()).toContain('Some puts were not answered. Their keys may remain.');
  expect(exitCode).toBe('SIGINT');
});

it('check datascale cancels its timers if keys with its prefix already exist', async () => {
  await client.kv.put({ key: Buffer.from('/taken/k') });
  const { setPeriodic } = nodeClock;
  const running = new Set<() => void>();
  const spy = vi.spyOn(nodeClock, 'setPeriodic').mockImplementation((interval, callback) => {
    running.add(callback);
    const timer = setPeriodic(interval, callback);
    return {
      cancel: () => {
        running.delete(callback);
        timer.cancel();
      },
    };
  });
  const argv = [`--endpoints=${server.endpoint}`, '--prefix=/taken/'];
  const { stderr, exitCode } = await runCommand(CheckDatascale, argv);
  expect(stderr).toContain('prefix "/taken/" has keys');
  expect(exitCode).not.toBe(0);
  expect(spy).toHaveBeenCalled();
  await until('every timer is cancelled', () => running.size === 0);
  spy.mockRestore();
});

it('check datascale reads the metrics of a server with TLS', async () => {
  const authority = new TestAuthority(await tempDir());
  const { certFile, keyFile } = authority.issue('server');
  const secure = await startEtcd({
    flags: [
      '--listen-client-urls=https://127.0.0.1:0',
      '--advertise-client-urls=https://127.0.0.1:0',
      `--cert-file=${certFile}`,
      `--key-file=${keyFile}`,
    ],
  });
  const endpoint = `--endpoints=https://${secure.endpoint}`;
  const argv = [endpoint, `--cacert=${authority.caFile}`, 'check', 'datascale'];
  const { child, done, until: printed } = startBinary('etcdctl', argv);
  await printed('Start data scale check for work load [10000 key-value pairs');
  child.kill('SIGINT');
  await done;
  await secure.stop();
});
