import type { NodeHttpHandler } from '@smithy/node-http-handler';
import type { Clock } from '../../../base/platform/time/clock.js';
import type { HttpProxy } from '../../../client/endpoint.js';
import { proxyForUrl } from '../../../client/proxy.js';
import { TunnelAgent } from '../../../client/transport/tunnel-agent.js';
import { StoreError } from '../store.js';
import { loadSdk } from './aws-sdk.js';
import type { Environment } from './s3-location.js';

/** A service gets this many times longer to answer a write, because it first stores the data. */
export const WRITE_PATIENCE = 3;
/** Unused connections are closed after `timeout` milliseconds. */
const AGENT_OPTIONS = { keepAlive: true, timeout: 5000 };
const PROXY_AUTHENTICATION_REQUIRED = 407;

type Handle = NodeHttpHandler['handle'];

export interface S3TransportOptions {
  /** Has `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`. */
  readonly environment: Environment;
  readonly clock: Clock;
  /** How long a connection may carry no data. */
  readonly timeoutMillis: number;
}

/** A request handler for the SDK that uses proxies, and gives up on stalled connections. */
export class S3Transport {
  readonly #options: S3TransportOptions;
  /** At most four: for reads and for writes, with and without a tunnel. */
  readonly #handlers = new Map<string, NodeHttpHandler>();

  constructor(options: S3TransportOptions) {
    this.#options = options;
  }

  async handle(...[request, options]: Parameters<Handle>): ReturnType<Handle> {
    const { protocol, hostname, port, method, path, headers } = request;
    const origin = `${protocol}//${hostname}${port === undefined ? '' : `:${port}`}`;
    const proxy = proxyForUrl(new URL(origin), this.#options.environment);
    const isWrite = method === 'PUT' || method === 'POST';
    if (proxy === undefined || protocol === 'https:') {
      return this.#handler(isWrite, proxy).handle(request, options);
    }
    // Most proxies refuse a tunnel for plain HTTP. They take a request with a whole URL instead.
    const { authorization } = proxy;
    const forwarded = Object.assign(request.clone(), {
      hostname: proxy.host,
      port: proxy.port,
      path: origin + path,
      headers: { ...headers, ...(authorization && { 'proxy-authorization': authorization }) },
    });
    const result = await this.#handler(isWrite, undefined).handle(forwarded, options);
    if (result.response.statusCode !== PROXY_AUTHENTICATION_REQUIRED) return result;
    result.response.body.destroy();
    const message = `the proxy ${proxy.host}:${proxy.port} refuses the user name and password in HTTP_PROXY`;
    throw new StoreError(message, undefined);
  }

  #handler(isWrite: boolean, tunnel: HttpProxy | undefined): NodeHttpHandler {
    const { NodeHttpHandler } = loadSdk();
    const { clock, timeoutMillis } = this.#options;
    const kind = `${isWrite} ${tunnel !== undefined}`;
    const handler =
      this.#handlers.get(kind) ??
      new NodeHttpHandler({
        connectionTimeout: timeoutMillis,
        socketTimeout: isWrite ? WRITE_PATIENCE * timeoutMillis : timeoutMillis,
        // Node.js grants a second period if data waits to be sent, as during a TLS handshake.
        ...(!isWrite && { requestTimeout: timeoutMillis, throwOnRequestTimeout: true }),
        httpAgent: AGENT_OPTIONS,
        httpsAgent:
          tunnel === undefined
            ? AGENT_OPTIONS
            : new TunnelAgent(tunnel, { clock, timeoutMillis }, AGENT_OPTIONS),
      });
    this.#handlers.set(kind, handler);
    return handler;
  }
}
