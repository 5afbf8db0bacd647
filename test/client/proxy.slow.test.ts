import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server } from 'node:http';
import { connect, createServer as createTcpServer } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { Client, type ClientOptions } from '../../src/client/client.js';
import { parseEndpoints } from '../../src/client/endpoint.js';
import { diagnosesOf } from '../../src/client/errors.js';
import { withProxies } from '../../src/client/proxy.js';
import { grpcJsConnector } from '../../src/client/transport/grpc-js-connection.js';
import { RangeResponse } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { answer, type FakeGrpcServer, startFakeServer } from '../support/fake-grpc-server.js';
import { listenOnLoopback } from '../support/loopback.js';
import { TEST_CERTIFICATE } from '../support/test-certificate.js';

const PROXY = { HTTPS_PROXY: 'http://proxy:3128' };

/** Returns for each endpoint whether it is reached through the proxy. */
function proxied(endpoints: readonly string[], environment: Record<string, string>): boolean[] {
  const parsed = withProxies(parseEndpoints(endpoints, false), environment);
  return parsed.map(({ proxy }) => proxy !== undefined);
}

describe('the proxy of an endpoint', () => {
  it.each([
    ['http://proxy:3128', { host: 'proxy', port: 3128 }],
    ['proxy:80', { host: 'proxy', port: 80 }],
    ['http://proxy:80', { host: 'proxy', port: 80 }],
    ['http://proxy', { host: 'proxy', port: 443 }],
    ['https://[::1]:3128/', { host: '::1', port: 3128 }],
    ['http://u:p%40@proxy:1', { host: 'proxy', port: 1, authorization: 'Basic dTpwQA==' }],
    ['http://u:1%zz@proxy:1', { host: 'proxy', port: 1, authorization: 'Basic dToxJXp6' }],
    ['', undefined],
    ['http://bad host', undefined],
  ])('is read from %j', (HTTPS_PROXY, proxy) => {
    const [endpoint] = withProxies(parseEndpoints(['h:2379'], false), { HTTPS_PROXY });
    expect(endpoint?.proxy).toEqual(proxy);
  });

  it('can be set by lower-case variables, but not by HTTP_PROXY', () => {
    expect(proxied(['h:1'], { https_proxy: 'proxy:1' })).toEqual([true]);
    expect(proxied(['h:1'], { ...PROXY, no_proxy: 'h' })).toEqual([false]);
    expect(proxied(['h:1'], { HTTP_PROXY: 'proxy:1' })).toEqual([false]);
  });

  it.each(['localhost:1', '127.0.0.1:1', '127.8.9.1:1', '[::1]:1', ':1', 'unix:///run/etcd.sock'])(
    'is not used for %s',
    (endpoint) => {
      expect(proxied([endpoint], PROXY)).toEqual([false]);
    },
  );

  it.each([
    ['*', 'h.example:1', false],
    ['example', 'example:1', false],
    ['example', 'H.Example:1', false],
    ['example', 'notexample:1', true],
    ['.example', 'example:1', true],
    ['.example', 'h.example:1', false],
    ['*.example', 'h.example:1', false],
    ['*.example', 'example:1', true],
    ['example:1', 'h.example:1', false],
    ['example:1', 'h.example:2', true],
    ['a, ,example', 'example:1', false],
    ['10.0.0.0/8', '10.1.2.3:1', false],
    ['10.0.0.0/8', '11.1.2.3:1', true],
    ['10.0.0.0/99', '10.1.2.3:1', true],
    ['fd00::/8', '[fd12::1]:1', false],
    ['10.1.2.3', '10.1.2.3:1', false],
    ['10.1.2.3:1', '10.1.2.3:2', true],
    ['[fd12::1]:1', '[fd12::1]:1', false],
    ['3', '10.1.2.3:1', true],
  ])('with NO_PROXY=%s for %s is used: %s', (NO_PROXY, endpoint, expected) => {
    expect(proxied([endpoint], { ...PROXY, NO_PROXY })).toEqual([expected]);
  });

  it('is not used at all if the first endpoint needs no proxy, as in grpc-go', () => {
    expect(proxied(['127.0.0.1:1', 'h:1'], PROXY)).toEqual([false, false]);
    expect(proxied(['h:1', '127.0.0.1:1'], PROXY)).toEqual([true, false]);
  });
});

describe('calls through a proxy', () => {
  const cleanups: (() => unknown)[] = [];

  afterEach(async () => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  });

  async function serve(tls: boolean): Promise<FakeGrpcServer> {
    const message = RangeResponse.encode(RangeResponse.create({ count: 7 })).finish();
    const server = await startFakeServer((stream) => answer(stream, [message]), { tls });
    cleanups.push(() => server.close());
    return server;
  }

  /**
   * Starts a proxy that opens tunnels to `endpoint` for every requested name, and records the
   * requests. It answers with each status in turn, and opens a tunnel only for 200.
   */
  async function startProxy(endpoint: string, statuses: readonly number[] = [200]) {
    const asked: IncomingMessage[] = [];
    const proxy: Server = createServer();
    proxy.on('connect', (request, socket) => {
      const status = statuses[asked.length % statuses.length] ?? 200;
      asked.push(request);
      socket.on('error', () => undefined);
      socket.write(`HTTP/1.1 ${status} Said so\r\n\r\n`);
      if (status !== 200) return void socket.end();
      const [host = '', port = ''] = endpoint.split(':');
      const onward = connect(Number(port), host);
      onward.on('error', () => undefined);
      socket.on('close', () => onward.destroy());
      socket.pipe(onward).pipe(socket);
    });
    const port = await listenOnLoopback(proxy);
    cleanups.push(() => once(proxy.close(), 'close'));
    return { asked, address: `127.0.0.1:${port}` };
  }

  function connectBy(
    proxy: string,
    endpoint: string,
    options: Partial<ClientOptions> = {},
  ): Client {
    const environment = { HTTPS_PROXY: `http://user:secret@${proxy}` };
    const client = new Client({ endpoints: [endpoint], environment, ...options });
    cleanups.push(() => client.close());
    return client;
  }

  it('reach a server whose name only the proxy can resolve', async () => {
    const { asked, address } = await startProxy((await serve(false)).endpoint);
    const client = connectBy(address, 'http://etcd.invalid:2379');
    expect((await client.kv.range({ key: Buffer.from('k') })).count).toBe(7);
    const [request] = asked;
    expect(request?.url).toBe('etcd.invalid:2379');
    expect(request?.headers).toMatchObject({
      host: 'etcd.invalid:2379',
      'proxy-authorization': `Basic ${Buffer.from('user:secret').toString('base64')}`,
    });
  });

  it('use TLS with the server, not with the proxy', async () => {
    const { address } = await startProxy((await serve(true)).endpoint);
    const tls = { ca: TEST_CERTIFICATE, serverName: 'localhost' };
    const client = connectBy(address, 'https://etcd.invalid:2379', { tls });
    expect((await client.kv.range({ key: Buffer.from('k') })).count).toBe(7);
  });

  it.each(['http', 'https'])('work with grpc-js, too (%s)', async (scheme) => {
    const { asked, address } = await startProxy((await serve(scheme === 'https')).endpoint);
    const tls = { ca: TEST_CERTIFICATE, serverName: 'localhost' };
    const options = { tls, connector: grpcJsConnector };
    const client = connectBy(address, `${scheme}://etcd.invalid:2379`, options);
    expect((await client.kv.range({ key: Buffer.from('k') })).count).toBe(7);
    expect(asked.map(({ url }) => url)).toEqual(['etcd.invalid:2379']);
  });

  it('report the server failure, even if the proxy refuses the diagnostic connection', async () => {
    const closing = createTcpServer((socket) => socket.resume().end());
    cleanups.push(() => once(closing.close(), 'close'));
    const { address } = await startProxy(
      `127.0.0.1:${await listenOnLoopback(closing)}`,
      [200, 503],
    );
    const client = connectBy(address, 'etcd.invalid:2379');
    const deadlineMillis = client.deadlineIn(1_500);
    const error = await client.kv
      .range({ key: Buffer.from('k') }, { deadlineMillis })
      .catch((failure: unknown) => failure);
    expect(diagnosesOf(error)).toEqual([
      {
        endpoint: 'etcd.invalid:2379',
        layer: 'http2',
        problem: 'the connection was closed before the server spoke HTTP/2',
      },
    ]);
  });

  it("report the proxy's answer without its password", async () => {
    const { address } = await startProxy('', [407]);
    const client = connectBy(address, 'etcd.invalid:2379');
    const deadlineMillis = client.deadlineIn(1_500);
    const error = await client.kv
      .range({ key: Buffer.from('k') }, { deadlineMillis })
      .catch((failure: unknown) => failure);
    expect(diagnosesOf(error)).toEqual([
      {
        endpoint: 'etcd.invalid:2379',
        layer: 'proxy',
        problem: `the proxy ${address} refuses a tunnel: 407 Said so`,
        hint: 'see HTTPS_PROXY and NO_PROXY',
      },
    ]);
  });
});
