import { once } from 'node:events';
import type { Socket } from 'node:net';
import {
  CallCredentials,
  ChannelCredentials,
  type ChannelOptions,
  Client,
  connectivityState,
  type experimental,
} from '@grpc/grpc-js';
import { nextTurn } from '../../base/platform/time/real-timers.js';
import type { Endpoint } from '../endpoint.js';
import { ConnectFailure, connectEndpoint } from './connect-endpoint.js';
import type { Connection, ConnectionOptions, Connector } from './connection-options.js';
import { CONNECT_TIMEOUT_MILLIS, dial, tunnelTo } from './dial.js';
import { GrpcJsCall } from './grpc-js-call.js';
import type { CallListener, CallStart, TransportCall } from './transport.js';
import { verifyServer } from './verify-server.js';

/** Flow-control window. The library's default of 64 KiB makes large responses slow on a far link. */
const WINDOW_BYTES = 4 * 1024 * 1024;

/**
 * Makes connections whose HTTP/2 and gRPC are those of `@grpc/grpc-js`, so that a check of a server
 * shares no such code with that server. Proxies, TLS and logins work as for any other connection.
 */
export const grpcJsConnector: Connector = {
  name: 'grpc-js',
  async connect(endpoint, options, signal) {
    const target = targetOf(endpoint);
    if (target !== undefined) {
      const connection = new GrpcJsConnection(target, endpoint, options);
      if (await connection.connect(signal)) return connection;
      connection.destroy();
    }
    // The library does not say what went wrong. An ordinary attempt fails with a diagnosis.
    if (!signal.aborted) (await connectEndpoint(endpoint, options, signal)).destroy();
    const problem = 'grpc-js cannot open an HTTP/2 connection';
    throw new ConnectFailure({ endpoint: endpoint.text, layer: 'http2', problem });
  },
};

/** Returns the address that the library connects to, or undefined if the endpoint is invalid. */
function targetOf({ target, proxy }: Endpoint): string | undefined {
  if (target.kind === 'invalid') return undefined;
  if (target.kind === 'unix') return `unix:${target.path}`;
  const { host, port } = proxy ?? target;
  return `dns:///${host.includes(':') ? `[${host}]` : host}:${port}`;
}

function channelOptions({ authority }: Endpoint, options: ConnectionOptions): ChannelOptions {
  const { keepaliveMillis, keepaliveTimeoutMillis } = options;
  return {
    'grpc.default_authority': authority,
    'grpc.primary_user_agent': 'etcdkit',
    'grpc.max_send_message_length': options.maxSendBytes,
    'grpc.max_receive_message_length': options.maxReceiveBytes,
    ...(keepaliveMillis === undefined ? {} : { 'grpc.keepalive_time_ms': keepaliveMillis }),
    'grpc.keepalive_timeout_ms': keepaliveTimeoutMillis,
    'grpc.keepalive_permit_without_calls': options.pingsWhenIdle === true ? 1 : 0,
    'grpc-node.flow_control_window': WINDOW_BYTES,
    // The client itself chooses proxies, repeats calls and replaces connections.
    'grpc.enable_http_proxy': 0,
    'grpc.enable_retries': 0,
    'grpc.use_local_subchannel_pool': 1,
    'grpc.service_config_disable_resolution': 1,
    'grpc.enable_channelz': 0,
  };
}

/** A channel of the library. It takes calls until it is no longer ready for the first time. */
class GrpcJsConnection implements Connection {
  readonly #endpoint: Endpoint;
  readonly #options: ConnectionOptions;
  readonly #client: Client;
  readonly #abort = new AbortController();
  readonly #calls = new Set<GrpcJsCall>();
  readonly #unusable: (() => void)[] = [];
  readonly #closed: (() => void)[] = [];
  #isRetired = false;

  constructor(target: string, endpoint: Endpoint, options: ConnectionOptions) {
    this.#endpoint = endpoint;
    this.#options = options;
    const credentials = new PreparedSockets(endpoint.secure, (socket) => this.#prepare(socket));
    this.#client = new Client(target, credentials, channelOptions(endpoint, options));
  }

  /** Returns whether the channel has become ready. */
  async connect(signal: AbortSignal): Promise<boolean> {
    const channel = this.#client.getChannel();
    const giveUp = (): void => this.destroy();
    const timer = this.#options.clock.setTimer(CONNECT_TIMEOUT_MILLIS, giveUp);
    signal.addEventListener('abort', giveUp, { once: true });
    let state = channel.getConnectivityState(true);
    while (state === connectivityState.IDLE || state === connectivityState.CONNECTING) {
      await new Promise((resolve) => channel.watchConnectivityState(state, Infinity, resolve));
      state = channel.getConnectivityState(true);
    }
    timer.cancel();
    signal.removeEventListener('abort', giveUp);
    if (state !== connectivityState.READY) return false;
    channel.watchConnectivityState(state, Infinity, () => this.finish());
    return true;
  }

  /** Opens the tunnel and makes the TLS handshake on a socket that the library has connected. */
  async #prepare(plain: Socket): Promise<Socket> {
    const { signal } = this.#abort;
    const { clock, tls } = this.#options;
    signal.throwIfAborted();
    await tunnelTo(this.#endpoint, clock, signal, CONNECT_TIMEOUT_MILLIS, plain);
    const socket = dial(this.#endpoint, tls, plain);
    // The library notices that the socket has closed, even if it does not listen yet.
    socket.on('error', () => socket.destroy());
    signal.addEventListener('abort', () => socket.destroy(), { once: true });
    // After a failure the library destroys `plain`. Node.js crashes if that happens in a callback of
    // the handshake, so wait for the next turn of the event loop.
    if (this.#endpoint.secure) await once(socket, 'secureConnect', { signal }).finally(nextTurn);
    await verifyServer(socket, this.#endpoint, tls);
    return socket;
  }

  get isUsable(): boolean {
    return !this.#isRetired;
  }

  onUnusable(listener: () => void): void {
    if (this.#isRetired) listener();
    else this.#unusable.push(listener);
  }

  onClosed(listener: () => void): void {
    if (this.#abort.signal.aborted) listener();
    else this.#closed.push(listener);
  }

  openCall(start: CallStart, listener: CallListener): TransportCall {
    const call = new GrpcJsCall(this.#client, this.#endpoint.authority, start, listener, () => {
      this.#calls.delete(call);
      if (this.#isRetired) this.finish();
    });
    this.#calls.add(call);
    return call;
  }

  finish(): void {
    this.#isRetired = true;
    for (const listener of this.#unusable.splice(0)) listener();
    if (this.#calls.size > 0 || this.#abort.signal.aborted) return;
    this.#abort.abort();
    this.#client.close();
    for (const listener of this.#closed.splice(0)) listener();
  }

  destroy(): void {
    for (const call of [...this.#calls]) call.abandon();
    this.finish();
  }
}

/** Credentials that leave the preparation of a socket to a function. */
class PreparedSockets extends ChannelCredentials {
  readonly #isSecure: boolean;
  readonly #prepare: (socket: Socket) => Promise<Socket>;

  constructor(isSecure: boolean, prepare: (socket: Socket) => Promise<Socket>) {
    super();
    this.#isSecure = isSecure;
    this.#prepare = prepare;
  }

  override _isSecure(): boolean {
    return this.#isSecure;
  }

  override _equals(other: ChannelCredentials): boolean {
    return other === this;
  }

  override _createSecureConnector(): experimental.SecureConnector {
    return {
      connect: async (socket) => ({ socket: await this.#prepare(socket), secure: this.#isSecure }),
      waitForReady: () => Promise.resolve(),
      getCallCredentials: () => CallCredentials.createEmpty(),
      destroy: () => {},
    };
  }
}
