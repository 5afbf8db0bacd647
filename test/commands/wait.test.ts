import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import LeaseKeepAlive from '../../src/commands/lease/keep-alive.js';
import Wait from '../../src/commands/wait.js';
import {
  AlarmRequest_AlarmAction,
  AlarmType,
} from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import type { TestEtcd } from '../../src/testing.js';
import { type KeyState, keyCondition } from '../../src/tools/cluster/waiting/conditions.js';
import { waitUntil } from '../../src/tools/cluster/waiting/wait-until.js';
import { freePort } from '../support/loopback.js';
import { PATIENCE_MILLIS, PATIENT_FLAGS } from '../support/patience.js';
import { runCommand } from '../support/run-command.js';
import { startEtcd } from '../support/start-etcd.js';

let etcd: TestEtcd;
let client: Client;
beforeAll(async () => {
  etcd = await startEtcd();
  client = new Client({ endpoints: [etcd.endpoint] });
});
beforeEach(async () => {
  await etcd.reset();
  for (const key of ['/a/1', '/a/2']) await client.put(key, 'old');
});
afterAll(async () => {
  client.close();
  await etcd.stop();
});

const wait = (line: string) =>
  runCommand(Wait, [`--endpoints=${etcd.endpoint}`, ...PATIENT_FLAGS, ...line.split(' ')]);

it.each([
  '/a/1',
  '/a/1 --value=old',
  '/b --gone',
  '/a/ --prefix',
  '/b --prefix --gone',
  '--healthy',
  '--healthy --cluster',
])('ends silently if %s holds', async (line) =>
  expect(await wait(line)).toEqual({ stdout: '', stderr: '', exitCode: 0 }),
);

it.each([
  ['/b', 'the key /b does not exist'],
  ['/a/1 --value=new', 'the key /a/1 has another value'],
  ['/a/1 --gone', 'the key /a/1 exists'],
  ['/a --prefix --gone', '2 keys begin with /a'],
  ['/a/ --gone', '2 keys begin with /a/'],
])('says why %s does not hold', async (line, reason) => {
  const expected = { stdout: '', stderr: `Error: ${reason}\n`, exitCode: 124 };
  expect(await wait(`${line} --timeout=0`)).toEqual(expected);
});

it('gives up when the time is over', async () => {
  const stderr = expect.stringContaining('timed out after 200ms: ');
  expect(await wait('/b --timeout=200ms')).toMatchObject({ stderr, exitCode: 124 });
});

it.each<[string, boolean, KeyState['wanted'], string[]]>([
  ['/b', false, 'exists', ['/b=1', '/b']],
  ['/a/1', false, Buffer.from('new'), ['/a/1=other', '/a/1=new', '/a/1=later']],
  ['/a/1', false, 'gone', ['/a/1', '/a/1=again']],
  ['/a/', true, 'gone', ['/a/1', '/a/3=x', '/a/3=y', '/a/2', '/a/3', '/a/4=x']],
])('notices a state of %s that passes at once: %#', async (key, isPrefix, wanted, steps) => {
  const change = async (): Promise<void> => {
    for (const [name = '', value] of steps.map((step) => step.split('='))) {
      await (value === undefined ? client.kv.deleteRange({ key: name }) : client.put(name, value));
    }
  };
  let changed: Promise<void> | undefined;
  const reasons: string[] = [];
  const holds = await keyCondition({ key: Buffer.from(key), isPrefix, wanted })({
    connect: async () => client,
    callOptions: () => ({}),
    onUnmet(reason) {
      reasons.push(reason);
      changed ??= change();
    },
    signal: AbortSignal.timeout(60_000),
  });
  await changed;
  expect([holds, reasons.length > 0]).toEqual([true, true]);
});

it('keeps trying until a server is there', async () => {
  const endpoints = [`127.0.0.1:${await freePort()}`];
  let attempts = 0;
  const condition = keyCondition({ key: Buffer.from('/a/1'), isPrefix: false, wanted: 'exists' });
  const unmet = await waitUntil(condition, {
    timeoutMillis: PATIENCE_MILLIS,
    callMillis: 500,
    open() {
      const own = new Client({ endpoints: attempts++ === 0 ? endpoints : [etcd.endpoint] });
      return { connect: async () => own, close: () => own.close() };
    },
  });
  expect([unmet, attempts > 1]).toEqual([undefined, true]);
});

it('does not take a missing server for a missing key', async () => {
  const argv = [`--endpoints=127.0.0.1:${await freePort()}`, '/a', '--gone', '--timeout=300ms'];
  expect((await runCommand(Wait, argv)).exitCode).toBe(124);
});

it('is not healthy with an alarm', async () => {
  const memberID = (await client.maintenance.status()).header?.memberId ?? 0n;
  const alarm = { memberID, alarm: AlarmType.NOSPACE };
  await client.maintenance.alarm({ ...alarm, action: AlarmRequest_AlarmAction.ACTIVATE });
  onTestFinished(async () => {
    await client.maintenance.alarm({ ...alarm, action: AlarmRequest_AlarmAction.DEACTIVATE });
  });
  const stderr = 'Error: the alarm NOSPACE is set\n';
  expect(await wait('--healthy --timeout=0')).toMatchObject({ stderr, exitCode: 124 });
});

it('does not wait for a password or a permission', async () => {
  for (const name of ['root', 'nobody']) await client.auth.userAdd({ name, password: 'pw' });
  await client.auth.userGrantRole('root', 'root');
  await client.auth.enable();
  onTestFinished(() => etcd.reset());
  expect((await wait('/a --timeout=1h --user=root:wrong')).stderr).toContain(
    'authentication failed',
  );
  expect((await wait('/a --timeout=1h --user=nobody:pw')).stderr).toContain('permission denied');
});

it.each(['--gone', '/a --healthy', '/a /b', '/a --gone --value=1', '/a --cluster', '/a --value='])(
  'refuses %s',
  async (line) => expect((await wait(line)).exitCode).toBe(128),
);

it('lease keep-alive calls a lease expired only if the cluster says so', async () => {
  const gone = await runCommand(LeaseKeepAlive, [
    `--endpoints=${etcd.endpoint}`,
    ...PATIENT_FLAGS,
    '7',
  ]);
  expect(gone).toMatchObject({
    stdout: expect.stringContaining('expired or revoked'),
    exitCode: 0,
  });
  const nowhere = [
    `--endpoints=127.0.0.1:${await freePort()}`,
    '--dial-timeout=100ms',
    '--command-timeout=100ms',
  ];
  const stderr = expect.stringContaining('cannot be renewed');
  const unreached = await runCommand(LeaseKeepAlive, [...nowhere, '7']);
  expect(unreached).toMatchObject({ stdout: '', stderr, exitCode: 2 });
});
