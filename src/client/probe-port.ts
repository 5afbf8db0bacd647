import { X509Certificate } from 'node:crypto';
import { type IncomingHttpHeaders, request } from 'node:http';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { forFirstRequest } from '../base/platform/network/new-socket.js';
import { nodeClock } from '../base/platform/time/node-clock.js';
import { presentedCertificates } from '../protocol/tls/presented-certificates.js';
import type { Endpoint } from './endpoint.js';
import type { HeldTls } from './transport/current-tls.js';
import { dial, tunnelTo } from './transport/dial.js';

/** The rest of a longer response is not read. A page of etcd's metrics has about 200 kB. */
const MAX_BODY_BYTES = 4 * 1024 * 1024;

export interface ProbeResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

/** How far one request came. Without `response` and `error`, the time ran out. */
export interface Probe {
  readonly isAccepted: boolean;
  /** What a TLS server has presented, its own certificate first. Nothing of it is verified. */
  readonly chain: readonly X509Certificate[];
  readonly response?: ProbeResponse;
  /** `rawPacket` has the bytes of an answer that is not HTTP. */
  readonly error?: NodeJS.ErrnoException & { readonly rawPacket?: Buffer };
}

/**
 * Sends a GET request over HTTP/1.1 to a port about which nothing is known, and returns whatever
 * happens. The server is not verified, so the request has no secret in it.
 * @param identity the certificate to present to a TLS server
 */
export async function probePort(
  endpoint: Endpoint,
  path: string,
  identity: Pick<HeldTls, 'cert' | 'key' | 'secretKey'>,
  timeoutMillis: number,
  body?: string,
): Promise<Probe> {
  const abort = new AbortController();
  const timer = nodeClock.setTimer(timeoutMillis, () => abort.abort());
  let socket: Socket | undefined;
  let isAccepted = false;
  let chain: Probe['chain'] = [];
  try {
    const tunnel = await tunnelTo(endpoint, nodeClock, abort.signal, timeoutMillis);
    isAccepted = tunnel !== undefined;
    socket = dial(endpoint, identity, tunnel, ['http/1.1']);
    socket.once('connect', () => {
      isAccepted = true;
    });
    onCertificates(socket, (presented) => {
      chain = presented;
    });
    const response = await get(socket, endpoint.authority, path, abort.signal, body);
    return { isAccepted, chain, response };
  } catch (error) {
    if (abort.signal.aborted) return { isAccepted, chain };
    return { isAccepted, chain, error: error as NodeJS.ErrnoException };
  } finally {
    timer.cancel();
    socket?.on('error', () => {}).destroy();
  }
}

function onCertificates(socket: Socket, listener: (chain: Probe['chain']) => void): void {
  if (!(socket instanceof TLSSocket)) return;
  const report = () =>
    listener(presentedCertificates(socket).map((der) => new X509Certificate(der)));
  socket.once('secureConnect', report);
  // With TLS 1.2, a server that refuses the client ends the handshake, and the closed socket no
  // longer has its certificates. The session's secret is the only event between the two.
  socket.on('keylog', (line) => {
    if (line.toString('latin1').startsWith('CLIENT_RANDOM')) report();
  });
}

function get(socket: Socket, host: string, path: string, signal: AbortSignal, body?: string) {
  return new Promise<ProbeResponse>((resolve, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason), { once: true });
    socket.on('error', reject);
    const length = body === undefined ? {} : { 'content-length': Buffer.byteLength(body) };
    const asked = request({
      path,
      headers: { host, ...length },
      createConnection: () => forFirstRequest(socket),
    });
    asked.on('error', reject).on('response', (response) => {
      const { statusCode: status = 0, headers } = response;
      const chunks: Buffer[] = [];
      let bytes = 0;
      const finish = () => resolve({ status, headers, body: Buffer.concat(chunks).toString() });
      response.on('error', reject).on('end', finish);
      response.on('data', (chunk: Buffer) => {
        chunks.push(chunk);
        bytes += chunk.length;
        if (bytes > MAX_BODY_BYTES) finish();
      });
    });
    asked.end(body);
  });
}
