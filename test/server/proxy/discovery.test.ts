import { createServer } from 'node:net';
import { afterEach, expect, it } from 'vitest';
import { silentLogger } from '../../../src/base/logger.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import type { SrvResolver } from '../../../src/client/srv-discovery.js';
import { type DiscoveryOptions, discoverServers } from '../../../src/server/proxy/discovery.js';
import type { DialTarget } from '../../../src/server/proxy/tcp/dial.js';
import { listenOnLoopback, refusingAddress } from '../../support/loopback.js';

const servers = new Set<ReturnType<typeof createServer>>();
afterEach(() => {
  for (const server of servers) server.close();
  servers.clear();
});

/** Runs discovery with the given SRV records for the TLS service and the plaintext service. */
async function discover(
  records: { readonly tls?: readonly DialTarget[]; readonly plain?: readonly DialTarget[] },
  options: Partial<DiscoveryOptions> = {},
): Promise<string[]> {
  const resolve: SrvResolver = async (name) => {
    const found = name.startsWith('_etcd-client-ssl._tcp.') ? records.tls : records.plain;
    if (found === undefined) throw Object.assign(new Error('no record'), { code: 'ENOTFOUND' });
    return found.map(({ host, port }) => ({ name: host, port, priority: 1, weight: 2 }));
  };
  const found = await discoverServers({
    'discovery-srv': 'example.com',
    'discovery-srv-name': '',
    'insecure-discovery': false,
    caFile: '',
    clock: nodeClock,
    logger: silentLogger,
    resolve,
    ...options,
  });
  return found.map(({ url }) => url);
}

it('discovery keeps the TLS servers that accept a connection', async () => {
  const server = createServer((socket) => socket.destroy());
  servers.add(server);
  const up = { host: '127.0.0.1', port: await listenOnLoopback(server) };
  const down = await refusingAddress();
  expect(await discover({ tls: [up, down], plain: [up] })).toEqual([
    `https://127.0.0.1:${up.port}`,
  ]);
  down.release();
  expect(await discover({ tls: [up] }, { caFile: '/does/not/exist' })).toEqual([]);
});

it('discovery keeps all servers with --insecure-discovery', async () => {
  const plain = [{ host: 'one.example.com', port: 2379 }];
  const found = await discover({ plain }, { 'insecure-discovery': true });
  expect(found).toEqual(['http://one.example.com:2379']);
});

it('discovery fails without records', async () => {
  await expect(discover({})).rejects.toThrow('dns lookup errors: lookup _etcd-client-ssl._tcp.');
});
