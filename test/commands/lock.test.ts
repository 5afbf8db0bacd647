import { afterAll, beforeAll, expect, it } from 'vitest';
import { Client } from '../../src/client/client.js';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import { startBinary } from '../support/run-binary.js';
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

const start = (...argv: string[]) =>
  startBinary('etcdctl', [`--endpoints=${server.endpoint}`, ...argv]);

const shell = (script: string): string[] => ['--', 'sh', '-c', script];

it('runs only one program at a time', async () => {
  const script = 'echo begins; sleep 0.2; echo ends';
  const contenders = Array.from({ length: 3 }, () => start('lock', 'turns', ...shell(script)));
  const events: string[] = [];
  for (const { child } of contenders) {
    child.stdout.on('data', (chunk: Buffer) => events.push(...chunk.toString().trim().split('\n')));
  }
  const results = await Promise.all(contenders.map(({ done }) => done));
  expect(results.map(({ exitCode }) => exitCode)).toEqual([0, 0, 0]);
  expect(events).toEqual(['begins', 'ends', 'begins', 'ends', 'begins', 'ends']);
});

it('lets the program finish after a signal, then releases the lock', async () => {
  const {
    child,
    done,
    until: printed,
  } = start('lock', 'signalled', ...shell('echo begins; sleep 0.5; echo ends'));
  await printed('begins');
  child.kill('SIGTERM');
  child.kill('SIGINT');
  const { stdout, exitCode } = await done;
  expect([stdout.toString(), exitCode]).toEqual(['begins\nends\n', 0]);
  const { kvs } = await client.kv.range({
    key: Buffer.from('signalled/'),
    rangeEnd: Buffer.from('signalled0'),
  });
  expect(kvs).toEqual([]);
});

it('warns if the lease is lost while the program runs', async () => {
  const {
    child,
    done,
    until: printed,
  } = start('lock', 'lost', '--ttl=3', ...shell('echo begins; sleep 3; exit 4'));
  let errors = '';
  child.stderr.on('data', (chunk: Buffer) => {
    errors += chunk;
  });
  await printed('begins');
  for (const { ID } of (await client.lease.list()).leases) await client.lease.revoke(ID);
  await until('it warns', () => errors.includes('Warning: the lock is lost'));
  const { stderr, exitCode } = await done;
  expect(stderr).toMatch(/still running\.\nError: exit status 4\n$/);
  expect(exitCode).toBe(4);
});

it('ends within --command-timeout after a signal if the server is gone', async () => {
  const other = await startEtcd();
  const {
    child,
    done,
    until: printed,
  } = startBinary('etcdctl', [
    `--endpoints=${other.endpoint}`,
    '--command-timeout=1s',
    'lock',
    'orphaned',
  ]);
  await printed('orphaned/');
  await other.stop();
  child.kill('SIGINT');
  const { stderr, exitCode } = await done;
  expect(stderr).toContain('Error: context deadline exceeded\n');
  expect(stderr).toContain(`${other.endpoint}: connection refused`);
  expect(exitCode).toBe(1);
});

it('prints the leaders of an election until it is interrupted', async () => {
  const { done, until: printed, child } = start('elect', 'watched', '-l');
  await client.kv.put({ key: Buffer.from('watched/1'), value: Buffer.from('leader') });
  await printed('leader');
  child.kill('SIGINT');
  expect((await done).exitCode).toBe(0);
});
