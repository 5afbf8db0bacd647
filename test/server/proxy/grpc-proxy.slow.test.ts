import { get } from 'node:https';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../src/client/client.js';
import type { Watcher } from '../../../src/client/watcher.js';
import { RangeResponse, ResponseHeader } from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import type { TestEtcd } from '../../../src/testing.js';
import { TestAuthority } from '../../support/certificates.js';
import { answer, startFakeServer } from '../../support/fake-grpc-server.js';
import { startTestProxy, type TestProxy } from '../../support/grpc-proxy.js';
import { freePort, refusingAddress } from '../../support/loopback.js';
import { startEtcd } from '../../support/start-etcd.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';

const bytes = (text: string): Buffer => Buffer.from(text);
const FROM_FIRST = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };

let etcd: TestEtcd;
let direct: Client;
const proxies: TestProxy[] = [];

beforeEach(async () => {
  etcd = await startEtcd();
  direct = new Client({ endpoints: [etcd.endpoint] });
});

afterEach(async () => {
  direct.close();
  for (const proxy of proxies.splice(0)) await proxy.close();
  await etcd.stop();
});

async function start(...flags: readonly string[]): Promise<TestProxy> {
  const proxy = await startTestProxy(etcd.endpoint, ...flags);
  proxies.push(proxy);
  return proxy;
}

/**
 * Collects what a watcher receives: `key=value`, or `-key` for a deletion, followed by the previous
 * value in parentheses if the event has one. When the watch ends, adds `ended: ` and the reason.
 */
function collect(watcher: Watcher): string[] {
  const seen: string[] = [];
  const run = async (): Promise<void> => {
    for await (const { events, canceled, error } of watcher) {
      for (const { type, kv, prevKv } of events) {
        const old = prevKv === undefined ? '' : ` (${prevKv.value})`;
        seen.push(type === 1 ? `-${kv?.key}${old}` : `${kv?.key}=${kv?.value}${old}`);
      }
      if (canceled) seen.push(`ended: ${error?.message}`);
    }
  };
  void run();
  return seen;
}

/** Number of watchers that the cluster serves. */
async function clusterWatchers(): Promise<number> {
  const text = await (await fetch(`${etcd.url}/metrics`)).text();
  return Number(/^etcd_debugging_mvcc_watcher_total (.*)$/m.exec(text)?.[1]);
}

describe('keys and values', () => {
  it('are read and written through the proxy', async () => {
    const { client } = await start();
    await client.kv.put({ key: bytes('a'), value: bytes('1') });
    const { succeeded } = await client.kv.txn({
      compare: [
        {
          key: bytes('a'),
          rangeEnd: bytes(''),
          result: 0,
          target: 3,
          targetUnion: { $case: 'value', value: bytes('1') },
        },
      ],
      success: [
        {
          request: {
            $case: 'requestPut',
            value: {
              key: bytes('b'),
              value: bytes('2'),
              lease: 0n,
              prevKv: false,
              ignoreLease: false,
              ignoreValue: false,
            },
          },
        },
      ],
    });
    expect(succeeded).toBe(true);
    const through = await client.kv.range(FROM_FIRST);
    expect(through).toEqual(await direct.kv.range(FROM_FIRST));
    expect(through.kvs.map(({ value }) => value.toString())).toEqual(['1', '2']);
    await expect(client.kv.rangeStream(FROM_FIRST)).rejects.toThrow(
      'RangeStream is not supported by the gRPC proxy',
    );
  });

  it('are cached for serializable reads until a client of the proxy writes them', async () => {
    const proxy = await start('--cache-max-age=1h');
    const read = async (): Promise<string> => {
      const { kvs } = await proxy.client.kv.range({ key: bytes('a'), serializable: true });
      return kvs.map(({ value }) => value.toString()).join();
    };
    await proxy.client.kv.put({ key: bytes('a'), value: bytes('1') });
    expect([await read(), await read()]).toEqual(['1', '1']);
    await direct.kv.put({ key: bytes('a'), value: bytes('unseen') });
    expect(await read()).toBe('1');
    expect(await proxy.metric('etcd_grpc_proxy_cache_hits_total')).toBe(2);
    expect(await proxy.metric('etcd_grpc_proxy_cache_misses_total')).toBe(1);
    expect(await proxy.metric('etcd_grpc_proxy_cache_keys_total')).toBe(1);
    await proxy.client.kv.put({ key: bytes('a'), value: bytes('2') });
    expect(await proxy.metric('etcd_grpc_proxy_cache_keys_total')).toBe(0);
    expect(await read()).toBe('2');
  });

  it('have a prefix in the cluster with --namespace', async () => {
    const { client } = await start('--namespace=app/');
    const seen = collect(client.watch.watch({ ...FROM_FIRST, prevKv: true }));
    await direct.kv.put({ key: bytes('apq'), value: bytes('not in the namespace') });
    const lease = await client.lease.grant({ TTL: 60 });
    await client.kv.put({ key: bytes('a'), value: bytes('1'), lease: lease.ID });
    await direct.kv.put({ key: bytes('b'), value: bytes('2'), lease: lease.ID });
    const { keys } = await client.lease.timeToLive({ ID: lease.ID, keys: true });
    expect(keys.map(String)).toEqual(['a']);
    const { prevKv } = await client.kv.put({ key: bytes('a'), value: bytes('3'), prevKv: true });
    expect(prevKv?.key.toString()).toBe('a');
    const { kvs } = await client.kv.range(FROM_FIRST);
    expect(kvs.map(({ key }) => key.toString())).toEqual(['a']);
    expect((await direct.kv.range({ key: bytes('app/a') })).count).toBe(1);
    await until('the events arrived', () => seen.length === 2);
    expect(seen).toEqual(['a=1', 'a=3 (1)']);
    await expect(client.kv.range({ key: bytes('') })).rejects.toThrow('key is not provided');
  });
});

describe('watchers', () => {
  it('of the same range share a watch on the cluster', async () => {
    const proxy = await start();
    const others = Array.from({ length: 4 }, () => new Client({ endpoints: [proxy.address] }));
    const watchers = others.map(({ watch }) => watch.watch({ key: bytes('k'), prevKv: true }));
    await Promise.all(watchers.map(({ established }) => established));
    const seen = watchers.map(collect);
    await until('the watchers share one watch', async () => (await clusterWatchers()) === 1);
    expect(await proxy.metric('etcd_grpc_proxy_watchers_coalescing_total')).toBe(3);
    await direct.kv.put({ key: bytes('k'), value: bytes('1') });
    await direct.kv.put({ key: bytes('k'), value: bytes('2') });
    await direct.kv.deleteRange({ key: bytes('k') });
    await until('all events arrived', () => seen.every(({ length }) => length === 3));
    for (const events of seen) expect(events).toEqual(['k=1', 'k=2 (1)', '-k (2)']);
    expect(await proxy.metric('etcd_grpc_proxy_events_coalescing_total')).toBe(9);
    for (const client of others) client.close();
    await until('the cluster has no watchers', async () => (await clusterWatchers()) === 0);
    expect(await proxy.metric('etcd_grpc_proxy_watchers_coalescing_total')).toBe(0);
  });

  it('get each event since their start revision exactly once, and apply their own filters', async () => {
    const { client } = await start();
    const range = { key: bytes('k'), rangeEnd: bytes('l') };
    const current = collect(client.watch.watch(range));
    await until('the watch exists', async () => (await clusterWatchers()) === 1);
    for (const value of ['1', '2', '3']) {
      await direct.kv.put({ key: bytes('k'), value: bytes(value) });
    }
    const old = collect(client.watch.watch({ ...range, startRevision: 3 }));
    const deletions = collect(client.watch.watch({ ...range, filters: [0], startRevision: 2 }));
    await until('the old events arrived', () => old.length === 2);
    await direct.kv.put({ key: bytes('k'), value: bytes('4') });
    await direct.kv.deleteRange(range);
    await until('the deletion arrived', () =>
      [current, old, deletions].every((all) => all.includes('-k')),
    );
    expect(current).toEqual(['k=1', 'k=2', 'k=3', 'k=4', '-k']);
    expect(old).toEqual(['k=2', 'k=3', 'k=4', '-k']);
    expect(deletions).toEqual(['-k']);
    await until('the watchers share a watch', async () => (await clusterWatchers()) === 1);
  });

  it('end with the reason that the cluster gives', async () => {
    const { client } = await start();
    for (const value of ['1', '2', '3']) {
      await direct.kv.put({ key: bytes('k'), value: bytes(value) });
    }
    await direct.kv.compact({ revision: 4 });
    const seen = collect(client.watch.watch({ key: bytes('k'), startRevision: 2 }));
    await until('the watch has ended', () => seen.length === 1);
    expect(seen[0]).toContain('required revision has been compacted');
  });
});

describe('leases', () => {
  it('are renewed over one stream to the cluster for all clients', async () => {
    const proxy = await start();
    const { ID } = await proxy.client.lease.grant({ TTL: 60 });
    const others = Array.from({ length: 3 }, () => new Client({ endpoints: [proxy.address] }));
    const renewals = others.map(({ lease }) => lease.keepAlive(ID));
    for (const renewal of renewals) {
      expect((await renewal.next()).value).toMatchObject({ ID, TTL: 60 });
    }
    const metrics = await (await fetch(`${etcd.url}/metrics`)).text();
    const name = 'grpc_method="LeaseKeepAlive"';
    const started = metrics
      .split('\n')
      .find((line) => line.startsWith('grpc_server_started_total') && line.includes(name));
    expect(started?.endsWith(' 1')).toBe(true);
    for (const client of others) client.close();
    await expect(proxy.client.lease.keepAliveOnce(7n)).rejects.toThrow('lease not found');
  });
});

describe('the list of members', () => {
  const names = async ({ client }: TestProxy): Promise<string[]> =>
    (await client.cluster.memberList()).members.flatMap(({ clientURLs }) => clientURLs);

  it('contains the proxy', async () => {
    const proxy = await start();
    expect(await names(proxy)).toEqual([proxy.address]);
  });

  it('contains all registered proxies with --resolver-prefix', async () => {
    const flags = ['--resolver-prefix=proxies', '--resolver-ttl=5'];
    const [one, other] = [await start(...flags), await start(...flags)];
    const all = [one.address, other.address].sort();
    await until('both proxies know both addresses', async () =>
      [await names(one), await names(other)].every((found) => found.sort().join() === all.join()),
    );
    const { kvs } = await direct.kv.range({ key: bytes(`proxies/${one.address}`) });
    expect(JSON.parse(String(kvs[0]?.value))).toMatchObject({ Op: 0, Addr: one.address });
    expect(kvs[0]?.lease).not.toBe(0n);
  });

  it('contains the cluster members if the proxy advertises no URL', async () => {
    const { client } = await start('--advertise-client-url=');
    expect(await client.cluster.memberList()).toEqual(await direct.cluster.memberList());
  });
});

describe('HTTP', () => {
  const get = async (proxy: TestProxy, path: string): Promise<string> => {
    const response = await fetch(`http://${proxy.address}${path}`);
    return `${response.status} ${await response.text()}`;
  };

  it('reports health and the metrics of a member', async () => {
    const metricsPort = await freePort();
    const proxy = await start(`--metrics-addr=http://127.0.0.1:${metricsPort}`);
    const healthy = '200 {"health":"true","reason":""}';
    expect(await get(proxy, '/health')).toBe(healthy);
    expect(await get(proxy, '/proxy/health')).toBe(healthy);
    expect(await get(proxy, '/metrics')).toContain('etcd_server_has_leader 1');
    expect(await get(proxy, '/debug/pprof/')).toBe('404 404 page not found\n');
    expect(await get(proxy, '/v2/keys')).toBe('404 404 page not found\n');
    const scrape = await fetch(`http://127.0.0.1:${metricsPort}/proxy/metrics`);
    expect(await scrape.text()).toContain('etcd_grpc_proxy_cache_keys_total');
  });
});

describe('TLS', () => {
  it('protects the connections on both sides', async () => {
    const directory = await tempDir();
    const authority = new TestAuthority(directory);
    const { certFile, keyFile } = authority.issue('server');
    const secure = await startEtcd({
      flags: [
        '--listen-client-urls=https://127.0.0.1:0',
        `--cert-file=${certFile}`,
        `--key-file=${keyFile}`,
        `--trusted-ca-file=${authority.caFile}`,
      ],
    });
    const proxy = await startTestProxy(
      `https://${secure.endpoint}`,
      `--cacert=${authority.caFile}`,
      `--cert=${certFile}`,
      `--key=${keyFile}`,
      '--auto-tls',
      `--data-dir=${directory}`,
    );
    const tls = { insecureSkipVerify: true };
    const client = new Client({ endpoints: [`https://${proxy.address}`], tls });
    try {
      await client.kv.put({ key: bytes('k'), value: bytes('v') });
      expect((await client.kv.range({ key: bytes('k') })).count).toBe(1);
      const read = (path: string): Promise<string> =>
        new Promise((resolve, reject) => {
          const options = { rejectUnauthorized: false };
          get(`https://${proxy.address}${path}`, options, (response) => {
            text(response).then(resolve, reject);
          }).on('error', reject);
        });
      expect(await read('/proxy/health')).toBe('{"health":"true","reason":""}');
      expect(await read('/metrics')).toContain('etcd_server_has_leader 1');
    } finally {
      client.close();
      await proxy.close();
      await secure.stop();
    }
  });

  it('does not allow a client certificate with a common name', async () => {
    const { certFile, keyFile } = new TestAuthority(await tempDir()).issue('user', {
      commonName: 'root',
    });
    await expect(start(`--cert=${certFile}`, `--key=${keyFile}`)).rejects.toThrow(
      `cert has non empty Common Name (root): ${certFile}`,
    );
  });
});

it('follows the members of the cluster with --endpoints-auto-sync-interval', async () => {
  const url = `http://127.0.0.1:${await freePort()}`;
  const flags = [`--listen-client-urls=${url}`, `--advertise-client-urls=${url}`];
  const other = await startEtcd({ flags });
  const proxy = await startTestProxy(
    other.endpoint,
    '--endpoints-auto-sync-interval=50ms',
    '--debug',
  );
  try {
    await until('the proxy has updated its endpoints', () =>
      proxy.log().includes('set etcd endpoints by autoSync'),
    );
    expect(proxy.log()).toContain(`"endpoints":["${url}"]`);
    await proxy.client.kv.put({ key: bytes('a') });
  } finally {
    await proxy.close();
    await other.stop();
  }
});

it('logs requests and responses with --experimental-enable-grpc-logging', async () => {
  const proxy = await start('--experimental-enable-grpc-logging');
  await proxy.client.kv.put({ key: bytes('k'), value: bytes('v') });
  const watcher = proxy.client.watch.watch({ key: bytes('k') });
  await watcher.established;
  watcher.cancel();
  await proxy.client.auth.userAdd({ name: 'alice', password: 'hidden' });
  const log = proxy.log();
  expect(log).toContain(
    String.raw`"grpc.request.content":"{\"key\":\"aw==\",\"value\":\"dg==\"}","grpc.service":"etcdserverpb.KV","grpc.method":"Put"`,
  );
  expect(log).toContain(String.raw`{\"create_request\":{\"key\":\"aw==\"`);
  expect(log).toContain('returned response payload logged as grpc.response.content field');
  expect(log).not.toContain('hidden');
});

it('with --experimental-serializable-ordering, returns no revision older than the one seen at startup', async () => {
  const revisions = [7, 5, 6, 8];
  // The fake server answers like a cluster in which one member is behind.
  const cluster = await startFakeServer((stream) => {
    const header = { clusterId: 1n, memberId: 1n, revision: revisions.shift() ?? 9 };
    const response = RangeResponse.create({ header: ResponseHeader.create(header) });
    answer(stream, [RangeResponse.encode(response).finish()]);
  });
  const proxy = await startTestProxy(cluster.endpoint, '--experimental-serializable-ordering');
  try {
    const read = await proxy.client.kv.range({ key: bytes('a'), serializable: true });
    expect(read.header?.revision).toBe(8);
  } finally {
    await proxy.close();
    await cluster.close();
  }
});

it('serves profiles with --enable-pprof', async () => {
  const proxy = await start('--enable-pprof');
  const profile = await fetch(`http://${proxy.address}/debug/pprof/heap`);
  expect(profile.headers.get('content-disposition')).toBe('attachment; filename="heap"');
});

it('reports that no member can be reached', async () => {
  const down = await refusingAddress();
  const proxy = await startTestProxy(down.text);
  proxies.push(proxy);
  const refused = 'connection refused';
  await expect(proxy.client.kv.put({ key: bytes('a') })).rejects.toThrow(refused);
  const seen = collect(proxy.client.watch.watch({ key: bytes('a') }));
  const lease = proxy.client.lease.grant(
    { TTL: 5 },
    { deadlineMillis: proxy.client.deadlineIn(3000) },
  );
  await expect(lease).rejects.toThrow(/connection refused|deadline exceeded/);
  await until('the watch has ended', () => seen.length === 1);
  expect(seen[0]).toContain(refused);
  const health = await fetch(`http://${proxy.address}/health`);
  expect(health.status).toBe(503);
  expect(await health.text()).toContain('"reason":"GET ERROR:');
  expect((await fetch(`http://${proxy.address}/metrics`)).status).toBe(500);
  down.release();
});

describe('wrong flags', () => {
  const cases: readonly (readonly [string, ...string[]])[] = [
    ['invalid resolver-ttl 0', '--resolver-prefix=p'],
    ['invalid resolver-prefix ""', '--resolver-ttl=5'],
    [
      'invalid advertise-client-url ""',
      '--resolver-prefix=p',
      '--resolver-ttl=5',
      '--advertise-client-url=',
    ],
    [
      'min version (TLS1.3) is greater than max version (TLS1.2)',
      '--tls-min-version=TLS1.3',
      '--tls-max-version=TLS1.2',
    ],
    ['tls-min-version is invalid: unexpected TLS version "SSL"', '--tls-min-version=SSL'],
    ['--cache-max-age must not be negative', '--cache-max-age=-1s'],
    ['KeyFile and CertFile must both be present', '--cert=x'],
  ];
  it.each(cases)('are refused: %s', async (message, ...flags) => {
    await expect(start(...flags)).rejects.toThrow(message);
  });
});
