import { readFile, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { connect } from 'node:net';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { expect, it, onTestFinished } from 'vitest';
import { proxyForUrl } from '../../../../src/client/proxy.js';
import { openStore } from '../../../../src/tools/stores/open-store.js';
import { isolateFromAws, setVariables } from '../../../support/aws-isolation.js';
import { TestAuthority } from '../../../support/certificates.js';
import { listenOnLoopback } from '../../../support/loopback.js';
import { runBinary } from '../../../support/run-binary.js';
import { S3_KEYS } from '../../../support/s3-server.js';
import { tempDir } from '../../../support/temp-dir.js';
import { mockBucket } from './mock-bucket.js';
import { contentOf, hurriedClock, open, put } from './stores.js';

isolateFromAws();

/** A reserved name. Only the proxies of these tests know it. */
const HOST = 'bucket.invalid';

/** Starts a proxy that passes each CONNECT request to `handle`. */
async function tunnelProxy(handle: (client: Duplex) => void) {
  const targets: string[] = [];
  const proxy = createServer().on('connect', ({ url = '' }, client) => {
    targets.push(url);
    client.on('error', () => client.destroy());
    onTestFinished(() => void client.destroy());
    handle(client);
  });
  const port = await listenOnLoopback(proxy);
  onTestFinished(() => void proxy.close());
  return { url: `http://127.0.0.1:${port}`, targets };
}

it('sends plain requests to HTTP_PROXY, with its password', async () => {
  const proxy = await mockBucket();
  const environment = { ...S3_KEYS, http_proxy: proxy.url.replace('//', '//me:p%40ss@') };
  const store = await open(`s3://mock?endpoint=http://${HOST}:9000`, { environment });
  await put(store, 'a b', Buffer.from('text'));
  expect((await contentOf(store, 'a b')).toString()).toBe('text');
  expect(proxy.requests[0]).toMatchObject({
    target: expect.stringContaining(`http://${HOST}:9000/mock/a%20b`),
    headers: { host: `${HOST}:9000`, 'proxy-authorization': `Basic ${btoa('me:p@ss')}` },
  });
});

it('tunnels through HTTPS_PROXY and checks the certificate of the service', async () => {
  const directory = await tempDir();
  const authority = new TestAuthority(directory);
  const { certificate: cert, key } = authority.issue('service', { names: [HOST] });
  const service = createTlsServer({ cert, key }, (_request, response) => {
    response.end('<ListBucketResult></ListBucketResult>');
  });
  const port = await listenOnLoopback(service);
  onTestFinished(() => void service.close());
  const proxy = await tunnelProxy((client) => {
    client.write('HTTP/1.1 200 OK\r\n\r\n');
    client.pipe(connect(port, '127.0.0.1').on('error', () => client.destroy())).pipe(client);
  });
  const location = `s3://mock?endpoint=https://${HOST}`;
  const environment = { ...S3_KEYS, HTTPS_PROXY: proxy.url };
  const store = await open(location, { environment, clock: hurriedClock() });
  await expect(store.list()).rejects.toThrow('certificate');
  expect(new Set(proxy.targets.splice(0))).toEqual(new Set([`${HOST}:443`]));

  // Only a new process reads NODE_EXTRA_CA_CERTS. It may not look up any name.
  const guard = join(directory, 'guard.cjs');
  await writeFile(guard, "require('node:dns').lookup = () => process.exit(99);");
  const trust = { NODE_EXTRA_CA_CERTS: authority.caFile, NODE_OPTIONS: `--require=${guard}` };
  const result = await runBinary('etcdkit', ['backup', 'list', location], {
    environment: { ...environment, ...trust, HOME: directory },
  });
  expect(result).toMatchObject({
    stderr: 'Warning: there are no backups in s3://mock\n',
    exitCode: 0,
  });
  // All requests share one connection.
  expect(proxy.targets).toEqual([`${HOST}:443`]);
});

it.each([
  ['refuses', 'HTTP/1.1 403 Forbidden\r\n\r\n', '20s', /the proxy .* refuses a tunnel: 403/],
  ['stalls', '', '30ms', /timeout|does not answer/],
])('reports a proxy that %s', async (_name, answer, timeout, message) => {
  const proxy = await tunnelProxy((client) => client.write(answer));
  const store = await open(`s3://mock?endpoint=https://${HOST}&timeout=${timeout}`, {
    environment: { ...S3_KEYS, HTTPS_PROXY: proxy.url },
    clock: hurriedClock(),
  });
  await expect(store.list()).rejects.toThrow(message);
});

it('chooses the proxy by the scheme, NO_PROXY and the host', () => {
  const variables = { HTTPS_PROXY: 'secure:1', HTTP_PROXY: 'http://plain', NO_PROXY: '.lan,b:80' };
  const proxyOf = (url: string) => proxyForUrl(new URL(url), variables);
  expect(proxyOf('https://b')).toEqual({ host: 'secure', port: 1 });
  expect(proxyOf('http://a')).toEqual({ host: 'plain', port: 80 });
  for (const url of ['http://b', 'https://a.lan', 'http://127.0.0.1:9000', 'http://[::1]']) {
    expect(proxyOf(url)).toBeUndefined();
  }
  expect(() => proxyForUrl(new URL('https://a'), { HTTPS_PROXY: 'socks5://me:secret@p' })).toThrow(
    /^HTTPS_PROXY must have the form http:\/\/HOST:PORT$/,
  );
});

it.each(['AWS_CA_BUNDLE', 'SSL_CERT_FILE'])(
  'trusts the authority in %s, and no other',
  async (name) => {
    const [authority, other] = [
      new TestAuthority(await tempDir()),
      new TestAuthority(await tempDir()),
    ];
    const { certificate: cert, key } = authority.issue('service');
    const service = createTlsServer({ cert, key }, (_request, response) => {
      response.end('<ListBucketResult></ListBucketResult>');
    });
    const location = `s3://mock?endpoint=https://127.0.0.1:${await listenOnLoopback(service)}`;
    onTestFinished(() => service.close().closeAllConnections());
    setVariables({ ...S3_KEYS, [name]: authority.caFile });
    expect(await (await openStore(location)).list()).toEqual([]);
    const ca = [await readFile(other.caFile, 'utf8')];
    await expect((await open(location, { ca, clock: hurriedClock() })).list()).rejects.toThrow(
      'certificate',
    );
  },
);

it('names an access key without its secret, also if a profile has other keys', async () => {
  const { location } = await mockBucket();
  const environment = { AWS_ACCESS_KEY_ID: 'half' };
  const problem = 'AWS_ACCESS_KEY_ID is set, but AWS_SECRET_ACCESS_KEY is not';
  await expect(open(location, { environment })).rejects.toThrow(problem);
  const profile = '[default]\naws_access_key_id = a\n';
  await expect(open(location, { environment: {}, readText: async () => profile })).rejects.toThrow(
    'no aws_secret_access_key',
  );
  const warnings: string[] = [];
  const readText = async () => `${profile}aws_secret_access_key = b\n`;
  for (const each of [environment, {}, S3_KEYS]) {
    await open(location, { environment: each, readText, onWarning: (text) => warnings.push(text) });
  }
  expect(warnings).toEqual([`${problem}, so the access keys come from the profile default`]);
});
