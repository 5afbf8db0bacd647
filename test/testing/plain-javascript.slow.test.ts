import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import * as library from '../../src/index.js';
import * as testing from '../../src/testing.js';
import { started } from './support.js';

// biome-ignore lint/suspicious/noExplicitAny: these tests make the mistakes that types prevent
const { Client, startEtcd, startCluster, useEtcd } = { ...library, ...testing } as any;
const { compare, followRange, Lock, operation, prefixRange, Session } = library;

let warnings: string[];

beforeEach(() => {
  warnings = [];
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((text) => {
    warnings.push(String(text));
  });
  return () => spy.mockRestore();
});

function connect(options: object) {
  const client = new Client(options);
  onTestFinished(() => client.close());
  return client;
}

describe('the options of a test server', () => {
  it.each([
    [{ members: 3 }, 'startEtcd has no option "members"; it starts one member'],
    [{ flag: [] }, 'did you mean "flags"?'],
    [{ storage: './data' }, "storage: { directory: 'PATH' }"],
  ])('are refused if they would start another server than is meant: %j', async (options, text) => {
    await expect(startEtcd(options)).rejects.toThrow(text);
  });

  it.each([
    [{ seed: 'keys.jsonl' }, 'startCluster has no option "seed"'],
    [{ flags: '--max-txn-ops=5' }, '"flags" of startCluster is a list'],
    [{ storage: { dir: 'data' } }, '"storage" of startCluster names no directory'],
    [{ members: '3' }, '"members" of startCluster is a number'],
  ])('are refused if no server can start with them: %j', async (options, text) => {
    await expect(startCluster(options)).rejects.toThrow(text);
  });

  it('are no runner', () => {
    expect(() => useEtcd({ tls: true })).toThrow('needs the module of the test runner');
  });
});

describe('the client', () => {
  it('refuses what it would ignore, and sends nothing', async () => {
    const { endpoint } = await started<testing.TestEtcd>(startEtcd());
    expect(() => connect({ endpoints: endpoint, username: 'root' })).toThrow(
      'did you mean "user"?',
    );
    const client = connect({ endpoints: endpoint });
    for (const [call, text] of [
      [() => client.put('app/a', '1', { ttl: 5 }), 'no option "ttl"; a key expires with its lease'],
      [() => client.lease.grant({ ttl: 60 }), 'LeaseGrant has no field "ttl"; did you mean "TTL"?'],
      [() => client.lease.grant(60), 'LeaseGrant must be an object with the fields TTL, ID'],
      [() => client.delete('app/', { prefix: true }), 'no option "prefix"; a prefix is a range'],
      [() => client.watch.watch({ key: 'app/', prefix: true }), 'a watch has no option "prefix"'],
      [() => client.kv.txn({ success: [{ requestPut: { key: 'a' } }] }), 'made by operation.put'],
      [() => client.put('a', '', { lease: { ID: 1n } }), 'give the ID'],
    ] as const) {
      await expect(async () => call()).rejects.toThrow(text);
    }
    expect(await client.list('')).toEqual([]);
  });

  it('says nothing about correct calls', async () => {
    const etcd = await started<testing.TestEtcd>(startEtcd({ auth: true }));
    const client = connect({ endpoints: [etcd.endpoint], ...etcd.login, tls: undefined });
    const { signal } = new AbortController();
    const session = await Session.open(client, 10, { signal });
    const [first, second] = [session, await Session.open(client)].map(
      (each) => new Lock(each, 'l'),
    );
    await first?.acquire({ signal });
    await Promise.all([second?.acquire({ signal }), first?.release()]);
    await client.put('a', '1', { lease: session.lease, timeoutMillis: 60_000 });
    await client.kv.put(await client.get('a'));
    const success = [operation.range(prefixRange(''))];
    await client.kv.txn({ compare: [compare('a', 'version', '>', 0)], success });
    for await (const { type } of followRange(client, prefixRange(''), { signal })) {
      if (type === 'events') break;
      await client.delete('a');
    }
    expect(warnings).toEqual([]);
  });

  it('takes the files of a server with TLS', async () => {
    const etcd = await started<testing.TestEtcd>(startEtcd({ tls: true }));
    const endpoints = [etcd.endpoint];
    expect(await connect({ endpoints, tls: etcd.tls }).delete('a')).toBe(false);
    expect(() => connect({ endpoints, tls: { ca: 'missing.crt' } })).toThrow(
      /tls.ca .*missing.crt/,
    );
    expect(() => connect({ endpoints, tls: { key: '{"d":"a.b"}' } })).toThrow(/path of a file$/);
    expect(() => connect({ endpoints, tls: { ca: 'package.json' } })).toThrow('is not PEM');
    const swapped = { cert: etcd.tls?.key, key: etcd.tls?.cert };
    expect(() => connect({ endpoints, tls: swapped })).toThrow('cannot be used');
    expect(warnings).toEqual([]);

    connect({ endpoints, tls: {} }).connect();
    await expect.poll(() => warnings).not.toEqual([]);
    expect(warnings[0]).toContain(etcd.endpoint.replace('https://', ''));
  });
});
