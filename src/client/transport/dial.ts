import { connect as connectTcp, isIP, type Socket } from 'node:net';
import { inMicrotask } from '../../base/microtask.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { nodeTls } from '../../protocol/tls/node-tls.js';
import { ciphersForGoKeys } from '../../protocol/tls/tls-ciphers.js';
import type { Endpoint } from '../endpoint.js';
import type { ClientTlsOptions } from './connection-options.js';
import { pemOf } from './current-tls.js';

/**
 * Time limit of a connection attempt, until the server's SETTINGS frame arrives. This is grpc's
 * minimum.
 */
export const CONNECT_TIMEOUT_MILLIS = 20_000;

/**
 * Opens the tunnel for {@link dial} if the endpoint has a proxy.
 * @param connected an existing connection to the proxy
 * @throws TunnelError
 */
export async function tunnelTo(
  { target, proxy }: Endpoint,
  clock: Clock,
  signal: AbortSignal,
  timeoutMillis: number = CONNECT_TIMEOUT_MILLIS,
  connected?: Socket,
): Promise<Socket | undefined> {
  if (proxy === undefined || target.kind !== 'tcp') return undefined;
  const { openTunnel } = await import('./tunnel.js');
  const host = target.host.includes(':') ? `[${target.host}]` : target.host;
  return openTunnel(proxy, `${host}:${target.port}`, { clock, timeoutMillis, signal }, connected);
}

/**
 * Connects, with TLS if the endpoint uses it. The server's certificate is not checked yet.
 * @param tunnel an existing connection to the endpoint
 * @param protocols the ALPN protocols to offer in the TLS handshake
 */
export function dial(
  endpoint: Endpoint,
  tls: ClientTlsOptions,
  tunnel?: Socket,
  protocols: readonly ('h2' | 'http/1.1')[] = ['h2'],
): Socket {
  const { target } = endpoint;
  const address =
    target.kind === 'unix'
      ? { path: target.path }
      : target.kind === 'tcp'
        ? { host: target.host, port: target.port }
        : undefined;
  if (address === undefined) throw new Error(`cannot dial ${endpoint.text}`);
  if (!endpoint.secure) return tunnel ?? connectTcp({ ...address, noDelay: true });
  const host = target.kind === 'tcp' ? target.host : 'localhost';
  const { ca, cert, key } = pemOf(tls);
  return nodeTls().connect({
    ...(tunnel === undefined ? address : { socket: tunnel }),
    ALPNProtocols: [...protocols],
    minVersion: 'TLSv1.2',
    ciphers: ciphersForGoKeys(undefined),
    // verify-server.ts checks the certificate.
    rejectUnauthorized: false,
    // TLS does not allow an IP address in the server name extension.
    ...(isIP(tls.serverName ?? host) === 0 ? { servername: tls.serverName ?? host } : {}),
    // OpenSSL uses these CA certificates to complete the chain of the client's certificate.
    ca: cert === undefined ? [] : (ca ?? []),
    cert,
    key,
  });
}

/** Calls `listener` once, asynchronously, even if the socket is already connected. */
export function whenConnected(socket: Socket, listener: () => void): void {
  if (socket.connecting) socket.once('connect', listener);
  else inMicrotask(listener);
}
