import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { ClientRequest } from 'node:http';
import { text } from 'node:stream/consumers';
import { Worker } from 'node:worker_threads';
import { expect, it, onTestFinished, vi } from 'vitest';
import { nodeClock } from '../../src/base/platform/time/node-clock.js';
import { parseEndpoints } from '../../src/client/endpoint.js';
import { httpRequest } from '../../src/client/http-request.js';
import { probePort } from '../../src/client/probe-port.js';
import { withProxies } from '../../src/client/proxy.js';
import { httpTransport } from '../../src/client/transport/http-transport.js';
import { PeerAgents } from '../../src/server/peers/peer-agent.js';
import { TestAuthority } from '../support/certificates.js';
import { PATIENCE_MILLIS } from '../support/patience.js';
import { NO_TLS } from '../support/peer-member.js';
import { tempDir } from '../support/temp-dir.js';

/** A service with TLS, which answers with the port of its client, and a proxy that leads to it. */
const SERVERS = `
  const { once } = require('node:events');
  const { parentPort, workerData } = require('node:worker_threads');
  const service = require('node:https').createServer(workerData, (request, response) => {
    response.end(String(request.socket.remotePort));
  });
  const proxy = require('node:http').createServer().on('connect', (_request, client) => {
    client.on('error', () => client.destroy()).write('HTTP/1.1 200 OK\\r\\n\\r\\n');
    const upstream = require('node:net').connect(service.address().port, '127.0.0.1');
    client.pipe(upstream.on('error', () => client.destroy())).pipe(client);
  });
  const listening = [service, proxy].map((server) => once(server.listen(0, '127.0.0.1'), 'listening'));
  Promise.all(listening).then(() => {
    parentPort.postMessage([service.address().port, proxy.address().port]);
  });`;

const A_PORT = /^\d+$/;
/** A reserved name, which only the proxy knows. */
const BEHIND_PROXY = 'service.invalid';

/**
 * Starts the servers on a thread of their own, and makes this one lose the processor just before a
 * request gets its socket. What TLS sends meanwhile is then unread.
 */
async function busyMachine() {
  const authority = new TestAuthority(await tempDir());
  const names = [BEHIND_PROXY, '127.0.0.1'];
  const { certificate: cert, key } = authority.issue('service', { names });
  const servers = new Worker(SERVERS, { eval: true, workerData: { cert, key } });
  onTestFinished(async () => void (await servers.terminate()));
  const [[port, proxyPort]] = await once(servers, 'message');

  const { onSocket } = ClientRequest.prototype;
  const late = vi.spyOn(ClientRequest.prototype, 'onSocket');
  late.mockImplementation(function (this: ClientRequest, ...args) {
    setImmediate(() => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200);
      onSocket.apply(this, args);
    });
  });
  onTestFinished(() => late.mockRestore());
  return {
    url: `https://127.0.0.1:${port}`,
    caFile: authority.caFile,
    ca: await readFile(authority.caFile),
    environment: { HTTPS_PROXY: `http://127.0.0.1:${proxyPort}` },
  };
}

it('a bucket behind a proxy answers the first attempt, on a connection that is used again', async () => {
  const { ca, environment } = await busyMachine();
  const timeoutMillis = PATIENCE_MILLIS;
  const send = httpTransport({ environment, clock: nodeClock, timeoutMillis, ca: [String(ca)] });
  const request = { url: new URL(`https://${BEHIND_PROXY}`), method: 'GET', headers: {} };
  const first = await text((await send(request)).body);
  expect(first).toMatch(A_PORT);
  expect(await text((await send(request)).body)).toBe(first);
});

it("a member's HTTP port answers", async () => {
  const { url, ca } = await busyMachine();
  const server = { endpoint: url, tls: { ca }, environment: {} };
  const { body } = await httpRequest(server, { path: '/' }, AbortSignal.timeout(PATIENCE_MILLIS));
  expect(body).toMatch(A_PORT);
});

it('a probe through a proxy is answered', async () => {
  const { environment } = await busyMachine();
  const endpoints = withProxies(
    parseEndpoints([`https://${BEHIND_PROXY}:2379`], true),
    environment,
  );
  const probes = endpoints.map((endpoint) => probePort(endpoint, '/', {}, PATIENCE_MILLIS));
  expect(await Promise.all(probes)).toMatchObject([{ response: { status: 200 } }]);
});

it('a peer answers', async () => {
  const { url, caFile } = await busyMachine();
  const config = { ...NO_TLS, trustedCaFile: caFile };
  const tls = { config, listenerPair: undefined, readFile: (path: string) => readFile(path) };
  const agents = new PeerAgents({ clock: nodeClock, dialTimeoutMillis: PATIENCE_MILLIS, tls });
  onTestFinished(() => agents.close());
  const [response] = await once(
    agents.request(url, { method: 'GET', path: '/' }).end(),
    'response',
  );
  expect(await text(response)).toMatch(A_PORT);
});
