import { afterEach, beforeEach, expect, it } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { startEtcd, type TestEtcd } from '../../../src/testing.js';
import { startTestProxy, type TestProxy } from '../../support/grpc-proxy.js';
import { until } from '../../support/until.js';

const bytes = (text: string): Buffer => Buffer.from(text);
const KEY = { key: bytes('k') };
const ALL = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };

let etcd: TestEtcd;
let direct: Client;
let proxies: readonly TestProxy[] = [];

beforeEach(async () => {
  etcd = await startEtcd();
  direct = new Client({ endpoints: [etcd.endpoint] });
  const start = () =>
    startTestProxy(etcd.endpoint, '--experimental-leasing-prefix=leasing/', '--cache-max-age=1h');
  proxies = [await start(), await start()];
});

afterEach(async () => {
  direct.close();
  for (const proxy of proxies) await proxy.close();
  await etcd.stop();
});

async function value({ client }: { readonly client: Client }): Promise<string | undefined> {
  return (await client.kv.range(KEY)).kvs[0]?.value.toString();
}

/** Returns the number of KV calls that the cluster has served. */
async function clusterCalls(): Promise<number> {
  const text = await (await fetch(`${etcd.url}/metrics`)).text();
  const lines = text.split('\n').filter((line) => /^grpc_server_started_total.*\.KV"/.test(line));
  return lines.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
}

it('answers linearizable reads from a cache until another proxy writes the key', async () => {
  const [one, other] = proxies as [TestProxy, TestProxy];
  await one.client.kv.put({ ...KEY, value: bytes('1') });
  await until('the proxy owns the key', async () => {
    await value(one);
    return (await direct.kv.range({ key: bytes('leasing/k') })).count === 1;
  });
  expect(await value(one)).toBe('1');
  const before = await clusterCalls();
  for (let read = 0; read < 10; read++) expect(await value(one)).toBe('1');
  expect(await clusterCalls()).toBe(before);

  const { header } = await other.client.kv.put({ ...KEY, value: bytes('2') });
  expect(header?.revision).toBeGreaterThan(0);
  expect([await value(one), await value(other)]).toEqual(['2', '2']);
  await one.client.kv.put({ ...KEY, value: bytes('3') });
  expect([await value(one), await value(other)]).toEqual(['3', '3']);
});

it('never returns an old value after a write through one of the proxies', async () => {
  const [one, other] = proxies as [TestProxy, TestProxy];
  for (let round = 0; round < 30; round++) {
    const [writer, reader] = round % 2 === 0 ? [one, other] : [other, one];
    const text = String(round);
    const operation = round % 3;
    if (operation === 0) await writer.client.kv.put({ ...KEY, value: bytes(text) });
    else if (operation === 1) await writer.client.kv.deleteRange(ALL);
    else {
      const put = { ...KEY, value: bytes(text), lease: 0n };
      const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
      await writer.client.kv.txn({
        success: [{ request: { $case: 'requestPut', value: { ...put, ...flags } } }],
      });
    }
    const expected = operation === 1 ? undefined : text;
    expect([await value(reader), await value(writer)]).toEqual([expected, expected]);
  }
});
