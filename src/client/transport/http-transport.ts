import { Agent, request as httpRequest, type IncomingMessage } from 'node:http';
import { request as httpsRequest, Agent as SecureAgent } from 'node:https';
import type { Readable } from 'node:stream';
import { createSecureContext, rootCertificates } from 'node:tls';
import type { Clock } from '../../base/platform/time/clock.js';
import type { HttpProxy } from '../endpoint.js';
import { type Environment, proxyForUrl } from '../proxy.js';
import { TunnelAgent } from './tunnel-agent.js';

/** A service gets this many times longer to answer a write, because it first stores the data. */
export const WRITE_PATIENCE = 3;
/** Unused connections are closed after `timeout` milliseconds. */
const AGENT_OPTIONS = { keepAlive: true, timeout: 5000 };
const PROXY_AUTHENTICATION_REQUIRED = 407;

export interface HttpRequest {
  readonly url: URL;
  /** The path and the query, if they must be sent without the changes that `URL` makes. */
  readonly target?: string | undefined;
  readonly method: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array | undefined;
  readonly signal?: AbortSignal | undefined;
  /** True for a service on the local link, which a proxy cannot reach. */
  readonly isDirect?: boolean | undefined;
}

export interface HttpResponse {
  readonly status: number;
  /** The names are in lower case. */
  readonly headers: Readonly<Record<string, string | undefined>>;
  readonly body: Readable;
}

/** Sends a request to a web service. Follows no redirect. */
export type HttpTransport = (request: HttpRequest) => Promise<HttpResponse>;

export interface HttpTransportOptions {
  /** Has `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`. */
  readonly environment: Environment;
  readonly clock: Clock;
  /** How long a connection may carry no data. */
  readonly timeoutMillis: number;
  /** The certificate authorities to trust, beside those that are built in. */
  readonly ca?: string[] | undefined;
}

/** Returns a transport that uses proxies, and gives up on stalled connections. */
export function httpTransport(options: HttpTransportOptions): HttpTransport {
  const { environment, clock, timeoutMillis } = options;
  const plain = new Agent(AGENT_OPTIONS);
  const { ca } = options;
  // Parsing the authorities takes tens of milliseconds, so it is done once, and only for HTTPS.
  const secureOptions = () => ({
    ...AGENT_OPTIONS,
    ...(ca && { secureContext: createSecureContext({ ca: [...rootCertificates, ...ca] }) }),
  });
  let secure: SecureAgent | undefined;
  let tunnel: TunnelAgent | undefined;
  const tunnelTo = (proxy: HttpProxy): TunnelAgent => {
    tunnel ??= new TunnelAgent(proxy, { clock, timeoutMillis }, secureOptions());
    return tunnel;
  };
  return async (request) => {
    const { url, headers, target = url.pathname + url.search } = request;
    const proxy = request.isDirect ? undefined : proxyForUrl(url, environment);
    if (url.protocol === 'https:') {
      if (proxy !== undefined) return exchange(request, tunnelTo(proxy), options);
      secure ??= new SecureAgent(secureOptions());
      return exchange(request, secure, options);
    }
    if (proxy === undefined) return exchange(request, plain, options);
    // Most proxies refuse a tunnel for plain HTTP. They take a request with a whole URL instead.
    const { host, port, authorization } = proxy;
    const forwarded = {
      ...request,
      url: new URL(`http://${host.includes(':') ? `[${host}]` : host}:${port}`),
      target: url.origin + target,
      headers: {
        host: url.host,
        ...headers,
        ...(authorization && { 'proxy-authorization': authorization }),
      },
    };
    const response = await exchange(forwarded, plain, options);
    if (response.status !== PROXY_AUTHENTICATION_REQUIRED) return response;
    response.body.destroy();
    throw new Error(`the proxy ${host}:${port} refuses the user name and password in HTTP_PROXY`);
  };
}

function exchange(
  { url, target = url.pathname + url.search, method, headers, body, signal }: HttpRequest,
  agent: Agent,
  { clock, timeoutMillis }: HttpTransportOptions,
): Promise<HttpResponse> {
  const isWrite = method === 'PUT' || method === 'POST';
  const timeout = isWrite ? WRITE_PATIENCE * timeoutMillis : timeoutMillis;
  const send = url.protocol === 'https:' ? httpsRequest : httpRequest;
  return new Promise((resolve, reject) => {
    const request = send(url, { path: target, method, headers, agent, timeout, signal });
    let response: IncomingMessage | undefined;
    const giveUp = (): void => {
      (response ?? request).destroy(Object.assign(new Error('timeout'), { code: 'ETIMEDOUT' }));
    };
    // Node.js grants a second period if data waits to be sent, as during a TLS handshake.
    const timer = isWrite ? undefined : clock.setTimer(timeout, giveUp);
    request.on('timeout', giveUp);
    request.on('error', (error) => {
      timer?.cancel();
      reject(error);
    });
    request.on('response', (answer) => {
      timer?.cancel();
      response = answer;
      // The reader of the body gets the error, even if it starts later.
      answer.on('error', () => {});
      const fields = Object.entries(answer.headers).map(([name, value]) => [name, String(value)]);
      const status = answer.statusCode ?? 0;
      resolve({ status, headers: Object.fromEntries(fields), body: answer });
    });
    request.end(body);
  });
}
