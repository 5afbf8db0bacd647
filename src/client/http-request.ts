import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import type { Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { forFirstRequest } from '../base/platform/network/new-socket.js';
import { nodeClock } from '../base/platform/time/node-clock.js';
import { type Endpoint, parseEndpoints } from './endpoint.js';
import { type Environment, withProxies } from './proxy.js';
import type { ClientTlsOptions } from './transport/connection-options.js';
import { dial, tunnelTo, whenConnected } from './transport/dial.js';
import { verifyServer } from './transport/verify-server.js';

/** A server that answers HTTP requests on its client port. */
export interface HttpServer {
  /** `host:port` or a URL, as for a client. */
  readonly endpoint: string;
  /** TLS settings. If present, an endpoint without a scheme uses TLS too. */
  readonly tls?: ClientTlsOptions | undefined;
  /** Environment variables from which `HTTPS_PROXY` and `NO_PROXY` are read. */
  readonly environment: Environment;
}

export interface HttpCall {
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** The body of a POST request. Without a body, the method is GET. */
  readonly body?: string;
}

export interface HttpAnswer {
  readonly status: number;
  readonly body: string;
  /** The server's time from the `Date` header, with a resolution of one second. */
  readonly date?: string | undefined;
}

/**
 * Makes an HTTP request with the connection settings of a client.
 * @throws Error if there is no complete response
 */
export async function httpRequest(
  server: HttpServer,
  { path, headers = {}, body }: HttpCall,
  signal: AbortSignal,
): Promise<HttpAnswer> {
  const { tls = {} } = server;
  const endpoint = endpointOf(server);
  const tunnel = await tunnelTo(endpoint, nodeClock, signal);
  const socket = dial(endpoint, tls, tunnel, ['http/1.1']);
  signal.addEventListener('abort', () => socket.destroy(), { once: true });
  try {
    await connected(socket, endpoint.secure);
    await verifyServer(socket, endpoint, tls);
    const method = body === undefined ? 'GET' : 'POST';
    const asked = request({
      path,
      method,
      headers,
      createConnection: () => forFirstRequest(socket),
      signal,
    });
    asked.setHeader('host', endpoint.authority).end(body);
    const [response]: IncomingMessage[] = await once(asked, 'response', { signal });
    if (response === undefined) return { status: 0, body: '' };
    const { statusCode = 0, headers: received } = response;
    return { status: statusCode, body: await text(response), date: received.date };
  } finally {
    socket.destroy();
  }
}

function endpointOf({ endpoint: name, tls, environment }: HttpServer): Endpoint {
  const [endpoint] = withProxies(parseEndpoints([name], tls !== undefined), environment);
  if (endpoint === undefined) throw new Error(`${name}: not an address`);
  if (endpoint.target.kind === 'invalid') throw new Error(`${name}: ${endpoint.target.reason}`);
  return endpoint;
}

function connected(socket: Socket, secure: boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    socket.once('error', reject);
    socket.once('close', () => reject(new Error('connection closed')));
    if (secure) socket.once('secureConnect', resolve);
    else whenConnected(socket, resolve);
  });
}
