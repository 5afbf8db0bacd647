import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Client } from '../../src/client/client.js';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import { startBinary } from '../support/run-binary.js';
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

const start = (...argv: string[]) =>
  startBinary('etcdctl', [`--endpoints=${server.endpoint}`, ...argv]);

const shell = (script: string): string[] => ['--', 'sh', '-c', script];

/** Returns a program that runs `rest` once `finish` is called, or the test has ended. */
async function waitingJob(rest: string) {
  const file = join(await tempDir(), 'go-on');
  await writeFile(file, '');
  const script = `echo begins; while [ -e "$0" ]; do sleep 0.05; done; ${rest}`;
  return { words: [...shell(script), file], finish: () => rm(file) };
}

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
  const job = await waitingJob('echo ends');
  const { child, done, until: printed } = start('lock', 'signalled', ...job.words);
  await printed('begins');
  child.kill('SIGTERM');
  child.kill('SIGINT');
  await job.finish();
  const { stdout, exitCode } = await done;
  expect([stdout.toString(), exitCode]).toEqual(['begins\nends\n', 0]);
  const { kvs } = await client.kv.range({
    key: Buffer.from('signalled/'),
    rangeEnd: Buffer.from('signalled0'),
  });
  expect(kvs).toEqual([]);
});

it('warns if the lease is lost while the program runs', async () => {
  const job = await waitingJob('exit 4');
  const { child, done, until: printed } = start('lock', 'lost', '--ttl=600', ...job.words);
  let errors = '';
  child.stderr.on('data', (chunk: Buffer) => {
    errors += chunk;
  });
  await printed('begins');
  const { kvs } = await client.kv.range({ key: 'lost/', rangeEnd: 'lost0' });
  await client.lease.revoke(kvs[0]?.lease ?? 0n);
  await until('it warns', () => errors.includes('Warning: the lock is lost'));
  await job.finish();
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
