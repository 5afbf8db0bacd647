import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import { Lock } from '../../src/client/concurrency/lock.js';
import { Session } from '../../src/client/concurrency/session.js';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import { freePort } from '../support/loopback.js';
import { PATIENT_COMMAND } from '../support/patience.js';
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

function start(line: string, ...job: string[]) {
  const flags = [`--endpoints=${server.endpoint}`, PATIENT_COMMAND];
  const shell = job.length === 0 ? [] : ['--', 'sh', '-c', ...job];
  const running = startBinary('etcdkit', [...flags, ...line.split(' '), ...shell]);
  onTestFinished(() => void running.child.kill('SIGKILL'));
  return running;
}

const range = (name: string) => ({ key: `${name}/`, rangeEnd: `${name}0` });
const keysOf = async (name: string) => (await client.kv.range(range(name))).kvs;

async function held(name: string): Promise<Session> {
  const session = await Session.open(client, 600);
  await new Lock(session, name).acquire();
  return session;
}

const LOSSES = {
  revoked: async (name: string) => client.lease.revoke((await keysOf(name))[0]?.lease ?? 0n),
  deleted: (name: string) => client.kv.deleteRange(range(name)),
};

it.each(['revoked', 'deleted'] as const)('a job whose lock is %s does not succeed', async (how) => {
  const end = join(await tempDir(), 'end');
  const job = start(
    `lock ${how} --ttl=600`,
    'echo begins; until [ -e "$0" ]; do sleep 0.05; done',
    end,
  );
  await job.until('begins');
  await LOSSES[how](how);
  writeFileSync(end, '');
  const stderr = expect.stringContaining('the lock was lost while the command ran');
  expect(await job.done).toMatchObject({ stderr, exitCode: 76 });
});

it.each(['lock holder --ttl=600', 'elect holder me'])(
  '%s ends if its key is deleted',
  async (line) => {
    const holder = start(line);
    await holder.until('holder/');
    await LOSSES.deleted('holder');
    const stderr = expect.stringContaining('session expired');
    expect(await holder.done).toMatchObject({ stderr, exitCode: 1 });
  },
);

it.each([
  ['--try', 75],
  ['--timeout=300ms', 124],
])('%s gives up with %d, and leaves nothing behind', async (flag, exitCode) => {
  const holder = await held('busy');
  const leases = (await client.lease.list()).leases.map(({ ID }) => ID);
  const stderr = expect.stringContaining('the lock busy is held by another');
  const refused = await start(`lock busy ${flag}`, 'echo ran').done;
  expect(refused).toEqual({ stdout: Buffer.alloc(0), stderr, exitCode });
  expect(await keysOf('busy')).toHaveLength(1);
  expect(leases).toEqual(
    expect.arrayContaining((await client.lease.list()).leases.map(({ ID }) => ID)),
  );
  await holder.close();
  expect((await start(`lock busy --ttl=600 ${flag}`, 'exit 3').done).exitCode).toBe(3);
});

it('--timeout waits for its turn', async () => {
  const holder = await held('turn');
  const job = start('lock turn --ttl=600 --timeout=1h', 'echo ran');
  await until('it waits', async () => (await keysOf('turn')).length === 2);
  await holder.close();
  expect(await job.done).toEqual({ stdout: Buffer.from('ran\n'), stderr: '', exitCode: 0 });
});

it('--try does not call a lock busy if no server answers', async () => {
  const argv = [`--endpoints=127.0.0.1:${await freePort()}`, '--command-timeout=200ms'];
  const { exitCode } = await startBinary('etcdkit', [...argv, 'lock', 'a', '--try', 'true']).done;
  expect(exitCode).toBe(1);
});

// `done` waits until no process has the output open, so it shows that the children have ended too.
it('--stop-on-loss lets the job and its children clean up', async () => {
  const file = join(await tempDir(), 'cleaned');
  const child = `trap 'echo yes >"$0"; exit' TERM; echo begins; while :; do sleep 0.05; done`;
  const job = start(
    'lock stop --ttl=600 --stop-on-loss --kill-after=30s',
    `(${child}); sleep 600`,
    file,
  );
  await job.until('begins');
  await LOSSES.revoked('stop');
  expect((await job.done).exitCode).toBe(76);
  expect(existsSync(file) && readFileSync(file, 'utf8')).toBe('yes\n');
});

it('--stop-on-loss kills a job that ignores SIGTERM', async () => {
  const job = start(
    'lock deaf --ttl=600 --stop-on-loss --kill-after=100ms',
    `trap '' TERM; echo begins; sleep 600; :`,
  );
  await job.until('begins');
  await LOSSES.deleted('deaf');
  expect((await job.done).exitCode).toBe(76);
});

it.each([
  ['SIGTERM', 255],
  ['SIGKILL', 'SIGKILL'],
] as const)('with --stop-on-loss the job does not outlive %s', async (signal, exitCode) => {
  const job = start(
    `lock ${signal} --ttl=600 --stop-on-loss`,
    "trap 'echo passed' INT; echo begins; while :; do sleep 0.05; done",
  );
  await job.until('begins');
  job.child.kill('SIGINT');
  await job.until('passed');
  job.child.kill(signal);
  expect((await job.done).exitCode).toBe(exitCode);
});

it('with --stop-on-loss the job gets a signal that arrives as soon as it runs', async () => {
  const job = start(
    'lock early --ttl=600 --stop-on-loss',
    "trap 'exit 7' HUP; kill -HUP $PPID; sleep 20 >/dev/null 2>&1 & wait",
  );
  expect((await job.done).exitCode).toBe(7);
});
