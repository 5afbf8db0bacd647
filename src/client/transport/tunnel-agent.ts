import { Agent, type AgentOptions, type RequestOptions } from 'node:https';
import type { Duplex } from 'node:stream';
import { toError } from '../../base/errors.js';
import { forFirstRequest } from '../../base/platform/network/new-socket.js';
import type { HttpProxy } from '../endpoint.js';
import { openTunnel, type TunnelBounds } from './tunnel.js';

/** An agent for HTTPS requests that reaches every server through a tunnel of a proxy. */
export class TunnelAgent extends Agent {
  readonly #proxy: HttpProxy;
  readonly #bounds: TunnelBounds;

  constructor(proxy: HttpProxy, bounds: Omit<TunnelBounds, 'signal'>, options: AgentOptions) {
    super(options);
    this.#proxy = proxy;
    this.#bounds = { ...bounds, signal: new AbortController().signal };
  }

  override createConnection(
    options: RequestOptions,
    done?: (error: Error | null, socket: Duplex) => void,
  ): undefined {
    const host = options.host?.includes(':') ? `[${options.host}]` : options.host;
    openTunnel(this.#proxy, `${host}:${options.port}`, this.#bounds)
      .then((socket) => super.createConnection({ ...options, socket } as RequestOptions))
      .then(
        (socket) => done?.(null, forFirstRequest(socket as Duplex)),
        (error: unknown) => done?.(toError(error), undefined as never),
      );
  }
}
