/**
 * A program that connects to its own TLS listener again and again, and prints by how many bytes each
 * kind of connection lets the process grow. Both sides send a large certificate besides their own.
 */

import { rejects } from 'node:assert';
import { once } from 'node:events';
import { appendFileSync, readFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { createServer as createHttp2Server } from 'node:http2';
import { type AddressInfo, createServer } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { silentLogger } from '../../../../src/base/logger.js';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import { parseEndpoints } from '../../../../src/client/endpoint.js';
import { httpRequest } from '../../../../src/client/http-request.js';
import { connectEndpoint } from '../../../../src/client/transport/connect-endpoint.js';
import type {
  ClientTlsOptions,
  Connector,
} from '../../../../src/client/transport/connection-options.js';
import { grpcJsConnector } from '../../../../src/client/transport/grpc-js-connection.js';
import { TlsAcceptor } from '../../../../src/protocol/tls/server/tls-acceptor.js';
import { verifiedCommonName } from '../../../../src/protocol/tls/server/verified-common-name.js';
import { PeerAgents } from '../../../../src/server/peers/peer-agent.js';
import { TestAuthority } from '../../../support/certificates.js';
import { PATIENCE_MILLIS } from '../../../support/patience.js';
import { peerTls } from '../../../support/peer-tls.js';

/** Heaps grow in the first batches, a leak in all. */
const MAX_BATCHES = 12;
const CONNECTIONS_PER_BATCH = 6;

const [directory = '', maxGrowthBytes] = process.argv.slice(2);
const authority = new TestAuthority(directory);
const stranger = new TestAuthority(directory, 'stranger');
const names = Array.from({ length: 400 }, (_, index) => `${index}${'.padding'.repeat(25)}`);
const padding = stranger.issue('padding', { names }).certificate;

function padded(issuer: TestAuthority, file: string) {
  const { certFile, keyFile, certificate, key } = issuer.issue(file, { commonName: file });
  appendFileSync(certFile, padding);
  return { certFile, keyFile, cert: certificate + padding, key };
}

const own = padded(authority, 'own');
const { listenerTls, dialTls } = await peerTls(directory, {
  certFile: own.certFile,
  keyFile: own.keyFile,
  trustedCaFile: authority.caFile,
});
if (listenerTls === undefined || dialTls === undefined) throw new Error('there is no TLS');

const http = createHttpServer((request, response) => {
  response.end(verifiedCommonName(request.socket));
});
// Requests and sessions of HTTP/2 have a proxy in place of the socket.
const http2 = createHttp2Server().on('session', ({ socket }) => verifiedCommonName(socket));
const acceptor = new TlsAcceptor({
  tls: listenerTls,
  protocols: ['h2', 'http/1.1'],
  logger: silentLogger,
  onSecure: (socket) => (socket.alpnProtocol === 'h2' ? http2 : http).emit('connection', socket),
});
const listener = createServer({ pauseOnConnect: true }, (raw) => acceptor.accept(raw));
await once(listener.listen(0, '127.0.0.1'), 'listening');
const url = `https://127.0.0.1:${(listener.address() as AddressInfo).port}`;

async function connect(tls: ClientTlsOptions, open: Connector['connect'] = connectEndpoint) {
  const [endpoint] = parseEndpoints([url], true);
  if (endpoint === undefined) throw new Error('there is no endpoint');
  const options = {
    tls,
    clock: nodeClock,
    maxSendBytes: 1,
    maxReceiveBytes: 1,
    keepaliveMillis: undefined,
    keepaliveTimeoutMillis: PATIENCE_MILLIS,
  };
  (await open(endpoint, options, new AbortController().signal)).destroy();
}

const trusted = { ...own, ca: readFileSync(authority.caFile) };
const untrusted = { ...trusted, ...padded(stranger, 'other') };
const distrustful = { ...own, ca: readFileSync(stranger.caFile) };
const server = { endpoint: url, tls: trusted, environment: {} };
const peers = new PeerAgents({
  clock: nodeClock,
  dialTimeoutMillis: PATIENCE_MILLIS,
  tls: dialTls,
});

const KINDS: Readonly<Record<string, () => Promise<unknown>>> = {
  accepted: () => connect(trusted),
  'refused by the server': () => rejects(connect(untrusted), { name: 'ConnectFailure' }),
  'refused by the client': () => rejects(connect(distrustful), /unknown authority/),
  'grpc-js': () => connect(trusted, grpcJsConnector.connect),
  HTTP: () => httpRequest(server, { path: '/' }, new AbortController().signal),
  peer: async () => {
    const request = peers.request(url, { method: 'GET', path: '/', ownConnection: true });
    const [response] = await once(request.end(), 'response');
    await response.toArray();
  },
};

const growth: Record<string, number> = {};
for (const [kind, connectOnce] of Object.entries(KINDS)) {
  for (let batch = 0; batch < MAX_BATCHES; batch++) {
    const before = process.memoryUsage.rss();
    for (let count = 0; count < CONNECTIONS_PER_BATCH; count++) await connectOnce();
    await setImmediate();
    gc?.();
    growth[kind] = Math.round((process.memoryUsage.rss() - before) / CONNECTIONS_PER_BATCH);
    // At first, a leak may fit into memory that was freed earlier.
    if (batch > 1 && growth[kind] < Number(maxGrowthBytes)) break;
  }
}
process.stdout.write(JSON.stringify(growth), () => process.exit(0));
