import { describe, it, type TestContext } from 'vitest';
import { Client } from '../../src/client/client.js';
import Doctor from '../../src/commands/doctor.js';
import Top from '../../src/commands/top.js';
import { startEtcd } from '../../src/testing.js';
import { largestRanges } from '../../src/tools/doctor/collect/largest-ranges.js';
import type { Verdict } from '../../src/tools/doctor/verdict.js';
import { PATIENT_FLAGS } from '../support/patience.js';
import { runCommand } from '../support/run-command.js';
import { startRelay } from '../support/tcp-relay.js';

const PATIENT = [...PATIENT_FLAGS, '-w=json'];

async function start({ onTestFinished }: TestContext) {
  const etcd = await startEtcd({ storage: 'disk', flags: ['--quota-backend-bytes=4000000'] });
  const client = new Client({ endpoints: [etcd.endpoint] });
  onTestFinished(async () => {
    client.close();
    await etcd.stop();
  });
  const put = (key: string, bytes: number) => client.kv.put({ key, value: Buffer.alloc(bytes) });
  const putMany = (prefix: string, count: number, bytes: number) =>
    Promise.all(Array.from({ length: count }, (_, at) => put(`${prefix}${at}`, bytes)));
  const verdicts = async (): Promise<Verdict[]> => {
    const { stdout } = await runCommand(Doctor, [`--endpoints=${etcd.endpoint}`, ...PATIENT]);
    return JSON.parse(stdout).verdicts;
  };
  return { endpoint: etcd.endpoint, client, put, putMany, verdicts };
}

describe.concurrent('on a slow link', () => {
  it('doctor and top wait as long as the flags allow', async (context) => {
    const relay = await startRelay((await start(context)).endpoint, { delayMillis: 3200 });
    context.onTestFinished(() => relay.close());
    const argv = [`--endpoints=${relay.endpoint}`, ...PATIENT];
    const [doctor, top] = await Promise.all([
      runCommand(Doctor, argv),
      runCommand(Top, [...argv, '--interval=500ms']),
    ]);
    const { expect } = context;
    expect(JSON.parse(doctor.stdout)).toMatchObject({ healthy: true, verdicts: [], omissions: [] });
    expect(top.stderr).toBe('');
    const [member] = JSON.parse(top.stdout).members;
    expect([member.failure, member.problems]).toEqual([undefined, []]);
  });

  it('doctor does not call a cluster healthy whose metrics were cut off', async (context) => {
    const { endpoint } = await start(context);
    const relay = await startRelay(endpoint, { fault: 'cut', afterBytes: 10_000 });
    context.onTestFinished(() => relay.close());
    const { stdout, exitCode } = await runCommand(Doctor, [relay.endpoint, '--command-timeout=2s']);
    context.expect(stdout).toMatch(/^1\. .* the examination is incomplete\n.*- metrics of /s);
    context.expect(exitCode).toBe(1);
  });
});

describe.concurrent('the sizes that doctor reports', () => {
  it('show that a few large revisions fill a database with many small keys', async (context) => {
    const { client, put, putMany, verdicts } = await start(context);
    await putMany('/registry/configmaps/small', 300, 1);
    for (let count = 0; count < 6; count++) await put('/registry/configmaps/big', 500_000);
    // The size grows with the next commit of the database.
    const size = async () => (await client.maintenance.status()).dbSizeInUse;
    await context.expect.poll(size).toBeGreaterThan(3_000_000);
    const found = await verdicts();
    context.expect(found.map(({ id }) => id)).toEqual(['not-compacted']);
    context.expect(found[0]?.evidence.join()).toContain('301 keys with about 509 kB,');
  });

  it('do not blame many small revisions for a few large keys', async (context) => {
    const { put, putMany, verdicts } = await start(context);
    await putMany('/app/files/', 4, 500_000);
    await Promise.all(Array.from({ length: 200 }, () => put('/app/state/counter', 1)));
    context.expect(await verdicts()).toEqual([]);
  });

  it('stay within the database, and say how many keys they rest on', async (context) => {
    const { client, put, putMany } = await start(context);
    await Promise.all([put('/a/b/0', 400_000), put('/a/b/1', 400_000), putMany('/a/b/x', 98, 1)]);
    // A link so slow that the time is over after the first page of values.
    const range: Client['kv']['range'] = async (request) => {
      if (!request.keysOnly) await new Promise((resolve) => setTimeout(resolve, 250));
      return client.kv.range(request);
    };
    const found = await largestRanges({
      client: { kv: Object.assign(Object.create(client.kv), { range }) },
      callOptions: () => ({}),
      limitMillis: 200,
      usedBytes: 900_000,
    });
    context.expect(found).toEqual({
      ranges: [
        {
          prefix: '/a/b/',
          keys: 100,
          bytes: context.expect.closeTo(900_000, -1),
          sampledKeys: 2,
          oldBytes: 0,
        },
      ],
      currentKeys: undefined,
    });
  });
});
