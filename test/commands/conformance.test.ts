import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { nodeRandom } from '../../src/base/platform/random/node-random.js';
import { nodeClock } from '../../src/base/platform/time/node-clock.js';
import { Client } from '../../src/client/client.js';
import { grpcJsConnector } from '../../src/client/transport/grpc-js-connection.js';
import Conformance from '../../src/commands/conformance.js';
import { GrpcCode } from '../../src/protocol/proto/errors.js';
import { SERVICES } from '../../src/protocol/proto/services.js';
import type { TestEtcd } from '../../src/testing.js';
import type { AreaName } from '../../src/tools/conformance/check.js';
import { startFakeServer } from '../support/fake-grpc-server.js';
import { ManualClock } from '../support/manual-clock.js';
import { PATIENT_COMMAND } from '../support/patience.js';
import { type CommandResult, runCommand } from '../support/run-command.js';
import { startEtcd } from '../support/start-etcd.js';
import { tempDir } from '../support/temp-dir.js';
import { checkServer } from '../tools/conformance/check-server.js';
import { type Fault, faultyResponse, startFaultProxy } from '../tools/conformance/fault-proxy.js';

const { kv, maintenance } = SERVICES;
const ALL = Buffer.from([0]);

let etcd: TestEtcd;
let client: Client;

beforeAll(async () => {
  etcd = await startEtcd();
  client = new Client({ endpoints: [etcd.endpoint] });
});
afterAll(async () => {
  client.close();
  await etcd.stop();
});

const run = (endpoint: string, ...argv: string[]): Promise<CommandResult> =>
  runCommand(Conformance, [`--endpoints=${endpoint}`, ...argv]);

async function runBehind(fault: Fault, ...argv: string[]): Promise<CommandResult> {
  const proxy = await startFaultProxy(etcd.endpoint, fault);
  try {
    return await run(proxy.endpoint, ...argv);
  } finally {
    proxy.stop();
  }
}

/**
 * Interrupts the checks at their first call of `path`, which gets no answer. Only then does their
 * time run out, so that the calls before it are not hurried.
 */
async function interruptUnanswered(path: string, area: AreaName): Promise<unknown> {
  const limitMillis = 60_000;
  const clock = new ManualClock();
  const interrupt = new AbortController();
  const hold = () => {
    if (!interrupt.signal.aborted) {
      interrupt.abort('SIGINT');
      clock.advance(limitMillis);
    }
    return new Promise(() => {});
  };
  const { endpoint, stop } = await startFaultProxy(etcd.endpoint, { path, hold });
  onTestFinished(stop);
  const proxied = new Client({ endpoints: [endpoint], connector: grpcJsConnector });
  onTestFinished(() => proxied.close());
  const http = () => Promise.reject(new Error('these checks make no HTTP calls'));
  const server = { client: proxied, clock, random: nodeRandom, http };
  return checkServer(endpoint, { server, signal: interrupt.signal, areas: [area], limitMillis });
}

const WITHOUT_PREVIOUS = faultyResponse(kv.put, (response) => {
  response.prevKv = undefined;
});

describe('conformance', () => {
  it('finds nothing missing in etcdkit, and leaves nothing behind', async () => {
    const { stdout, stderr, exitCode } = await run(
      etcd.endpoint,
      '--allow-compaction',
      '--allow-auth',
      PATIENT_COMMAND,
    );
    expect(stdout).toMatch(/^127\.0\.0\.1:\d+ \(etcd 3\.7\.1\): \d\d ok, 0 missing\n$/);
    expect({ stderr, exitCode }).toEqual({ stderr: '', exitCode: 0 });
    expect((await client.kv.range({ key: ALL, rangeEnd: ALL })).kvs).toEqual([]);
    expect((await client.lease.list()).leases).toEqual([]);
    expect((await client.auth.userList()).users).toEqual([]);
    expect((await client.auth.roleList()).roles).toEqual([]);
  });

  it('keeps the history of other keys unless it is allowed to compact', async () => {
    const { header } = await client.kv.put({ key: Buffer.from('mine') });
    const { stdout, exitCode } = await run(etcd.endpoint, '--area=compaction,keys', '-w=json');
    expect(exitCode).toBe(0);
    const { checks } = JSON.parse(stdout);
    expect(checks.filter(({ state }: { state: string }) => state === 'not checked')).toHaveLength(
      3,
    );
    const revision = header?.revision ?? 0;
    expect((await client.kv.range({ key: ALL, rangeEnd: ALL, revision })).count).toBe(1);
    await client.kv.deleteRange({ key: Buffer.from('mine') });
  });

  it('deletes its keys when it is interrupted', async () => {
    const interrupt = new AbortController();
    const run = checkServer(etcd.endpoint, { signal: interrupt.signal });
    const watcher = client.watch.watch({ key: ALL, rangeEnd: ALL });
    // Once the lock check has created its first key, the command is in the middle of its run.
    for await (const { events } of watcher) {
      if (events.some(({ kv }) => kv?.key.includes('/lock/'))) break;
    }
    interrupt.abort('SIGINT');
    await expect(run).rejects.toBe('SIGINT');
    expect((await client.kv.range({ key: ALL, rangeEnd: ALL })).kvs).toEqual([]);
  });

  it.each([
    ['a put', kv.put, 'keys'],
    ['a transaction', kv.txn, 'transactions'],
    ['a new role', SERVICES.auth.roleAdd, 'users'],
  ] as const)('undoes %s that is under way when it is interrupted', async (_, { path }, area) => {
    const interrupt = new AbortController();
    const held: Promise<void>[] = [];
    const hold = () => {
      interrupt.abort('SIGINT');
      held.push(sleep(300));
      return held.at(-1) as Promise<void>;
    };
    const proxy = await startFaultProxy(etcd.endpoint, { path, hold });
    onTestFinished(proxy.stop);
    const run = checkServer(proxy.endpoint, { signal: interrupt.signal, areas: [area] });
    await expect(run).rejects.toBe('SIGINT');
    await Promise.all(held);
    await sleep(100);
    expect((await client.kv.range({ key: ALL, rangeEnd: ALL })).kvs).toEqual([]);
    expect((await client.auth.roleList()).roles).toEqual([]);
  });

  it('says what may remain if it is interrupted and its last calls get no answer', async () => {
    await expect(interruptUnanswered(kv.put.path, 'keys')).rejects.toThrow(
      /^interrupted; keys may remain below \/test\/[0-9a-f]{8}\/$/,
    );
  });

  it('names users and roles too if the unanswered call may have added one', async () => {
    await expect(interruptUnanswered(SERVICES.auth.roleAdd.path, 'users')).rejects.toThrow(
      /; check the users and roles, and whether authentication is on$/,
    );
  });

  it('lists what is missing, and writes it as JUnit XML', async () => {
    const file = join(await tempDir(), 'results.xml');
    const argv = ['--area=keys', `--junit=${file}`];
    const { stdout, exitCode } = await runBehind(WITHOUT_PREVIOUS, ...argv);
    expect(exitCode).toBe(1);
    expect(stdout).toMatch(
      /│ keys +│ a put returns the previous value +│ the previous value: expected "one", got nothing +│/,
    );
    expect(stdout).toMatch(/: 11 ok, 1 missing\n$/);
    const xml = readFileSync(file, 'utf8');
    expect(xml).toContain('<testsuite name="keys" tests="12" failures="1" skipped="0"');
    expect(xml).toContain(
      '><failure message="the previous value: expected &quot;one&quot;, got nothing"/></testcase>',
    );
    const printed = await runBehind(WITHOUT_PREVIOUS, '--area=keys', '-w=junit');
    expect(printed.stdout).toMatch(/^<\?xml .*<\/testsuites>\n$/s);
  });

  it('does not expect features that are newer than the server', async () => {
    const old = faultyResponse(maintenance.status, (response) => {
      response.version = '3.6.4';
    });
    const { stdout, exitCode } = await runBehind(old, '--area=ranges', '-w=table');
    expect(exitCode).toBe(0);
    expect(stdout).toMatch(/streamed in parts +│ not in this release │ new in 3\.7 +│/);
  });

  it('does not call a feature missing whose check timed out', async () => {
    const stalled = { path: kv.txn.path, refusal: { code: GrpcCode.Unavailable, message: 'down' } };
    const mute = faultyResponse(SERVICES.watch.watch, () => 'drop');
    for (const [fault, area] of [
      [stalled, 'transactions'],
      [mute, 'watches'],
    ] as const) {
      const argv = [`--area=${area}`, '--command-timeout=2s', '-w=json'];
      const { stdout, stderr, exitCode } = await runBehind(fault, ...argv);
      const { missing, unanswered } = JSON.parse(stdout);
      expect({ missing, exitCode }).toEqual({ missing: 0, exitCode: 1 });
      expect(unanswered).toBeGreaterThan(0);
      expect(stderr).toContain('raise --command-timeout');
    }
  });

  it('does not check the JSON API with a certificate that the API refuses', async () => {
    const body =
      'CommonName of client sending a request against gateway will be ignored and not used as expected\n';
    const http = async () => ({ status: 400, body });
    const server = { client, clock: nodeClock, random: nodeRandom, http };
    const { results } = await checkServer(etcd.endpoint, { server, areas: ['json'] });
    const result = { state: 'not checked', detail: expect.stringContaining('CommonName') };
    expect(results).toMatchObject([result, result, result]);
  });

  it('reports a server that never answers', async () => {
    const server = await startFakeServer(() => undefined);
    const { stderr, exitCode } = await run(server.endpoint, '--command-timeout=1s');
    await server.close();
    expect(exitCode).toBe(1);
    expect(stderr).toContain('context deadline exceeded');
    expect(stderr).toContain('the server accepted the request but did not answer in time');
  });

  it.each([
    [['--endpoint=127.0.0.1:1,127.0.0.1:2'], 'conformance checks one server'],
    [['http://127.0.0.1:1'], 'conformance takes no arguments'],
    [['--area=key'], 'unknown --area key: must be keys, ranges,'],
  ])('refuses %j', async (argv, message) => {
    const { stderr, exitCode } = await runCommand(Conformance, argv);
    expect(exitCode).toBe(128);
    expect(stderr).toContain(message);
  });
});
