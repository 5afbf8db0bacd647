import type { RequestListener } from 'node:http';
import type { Socket } from 'node:net';
import type { Logger } from '../base/logger.js';
import type { Clock } from '../base/platform/time/clock.js';
import type { RpcTransport } from '../protocol/grpc/transport.js';
import type { ServerConfig } from './config/server-config.js';
import type { ConnectionRoom } from './http/connection-room.js';
import {
  type AdmitConnection,
  type InterceptConnection,
  PortMultiplexer,
  type WebSocketListener,
} from './http/port-multiplexer.js';
import { bindListeners, type ListenerGroup, type ServerTls } from './listeners.js';

/** The handlers for gRPC calls, client HTTP requests, and metrics requests. */
export interface ClientHandlers {
  readonly rpc: RpcTransport;
  readonly http: RequestListener;
  /** Undefined if the JSON gateway is disabled. */
  readonly webSocket: WebSocketListener | undefined;
  readonly metrics: RequestListener;
}

/** The bound addresses: `host:port` with the actual port, or the path of a unix socket. */
export interface BoundAddresses {
  readonly client: readonly string[];
  readonly metrics: readonly string[];
}

export interface ServerPortsOptions {
  readonly config: ServerConfig;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Limits the total number of connections across all listeners. */
  readonly room: ConnectionRoom;
  /** Handles the requests on the peer listeners. */
  readonly peerHandler: RequestListener;
  readonly admit?: AdmitConnection | undefined;
  readonly interceptClient?: InterceptConnection | undefined;
}

/**
 * The listeners of a server. They are bound before the member is opened. Client connections wait
 * until {@link serveClients} is called.
 */
export class ServerPorts {
  readonly #options: ServerPortsOptions;
  readonly #peers: PortMultiplexer;
  /**
   * Serves gRPC. Also serves HTTP, unless `--listen-client-http-urls` sets separate HTTP listeners.
   */
  readonly #clients: PortMultiplexer;
  readonly #clientHttp: PortMultiplexer;
  readonly #metrics: PortMultiplexer;
  #handlers: ClientHandlers | undefined;
  #clientsClosing: Promise<void> | undefined;
  #peersClosing: Promise<void> | undefined;

  constructor(options: ServerPortsOptions) {
    this.#options = options;
    const { config, clock, logger, room, peerHandler, interceptClient: intercept } = options;
    const reusesPort = config.socketReusePort;
    const shared = { clock, logger, room, reusesPort, admit: options.admit };
    const rpc: RpcTransport = {
      accept: (socket) => this.acceptRpc(socket),
      acceptTls: (socket) => this.#handlers?.rpc.acceptTls?.(socket) ?? false,
      close: async (graceMillis) => this.#handlers?.rpc.close(graceMillis),
    };
    const http: RequestListener = (request, response) => this.#handlers?.http(request, response);
    const webSocket: WebSocketListener | undefined = config.enableGrpcGateway
      ? (request, socket, head) => this.#handlers?.webSocket?.(request, socket, head)
      : undefined;
    this.#peers = new PortMultiplexer({
      ...shared,
      kind: 'peer',
      http: peerHandler,
      idleMillis: config.raftReadTimeoutMillis,
    });
    this.#clients = new PortMultiplexer(
      config.listenClientHttpUrls.length === 0
        ? { ...shared, intercept, rpc, http, webSocket }
        : { ...shared, intercept, rpc },
    );
    this.#clientHttp = new PortMultiplexer({ ...shared, intercept, http, webSocket });
    this.#metrics = new PortMultiplexer({
      ...shared,
      kind: 'metrics',
      http: (request, response) => this.#handlers?.metrics(request, response),
    });
  }

  /** @throws ListenError, or an Error with etcd's message if a TLS listener has no certificate */
  async bind(tls: ServerTls): Promise<BoundAddresses> {
    const { config, logger } = this.#options;
    if (config.socketReusePort) {
      logger.info('configuring socket options', { 'reuse-address': true, 'reuse-port': true });
    }
    const bind = (group: Omit<ListenerGroup, 'logger' | 'settings'>): Promise<string[]> => {
      const settings = group.kind === 'peer' ? config.peerTls : config.clientTls;
      return bindListeners({ ...group, settings, logger });
    };
    await bind({
      kind: 'peer',
      multiplexer: this.#peers,
      urls: config.listenPeerUrls,
      tls: tls.peer,
    });
    const client = await bind({
      kind: 'client',
      multiplexer: this.#clients,
      urls: config.listenClientUrls,
      tls: tls.client,
    });
    await bind({
      kind: 'client',
      multiplexer: this.#clientHttp,
      urls: config.listenClientHttpUrls,
      tls: tls.client,
    });
    const metrics = await bind({
      kind: 'metrics',
      multiplexer: this.#metrics,
      urls: config.listenMetricsUrls,
      tls: tls.metrics,
    });
    return { client, metrics };
  }

  servePeers(): void {
    this.#peers.start();
  }

  /** Starts to serve clients, including those that are already connected, or changes the handlers. */
  serveClients(handlers: ClientHandlers): void {
    this.#handlers = handlers;
    for (const multiplexer of [this.#clients, this.#clientHttp, this.#metrics]) multiplexer.start();
  }

  acceptRpc(socket: Socket): void {
    this.#handlers?.rpc.accept(socket);
  }

  /** See {@link PortMultiplexer.acceptHttp}. */
  acceptClientHttp(socket: Socket): void {
    this.#clients.acceptHttp(socket);
  }

  /**
   * Stops accepting client connections and calls, and waits up to `graceMillis` for the open calls.
   */
  closeClients(graceMillis: number): Promise<void> {
    this.#clientsClosing ??= Promise.all([
      this.#clients.close(graceMillis),
      this.#clientHttp.close(graceMillis),
      this.#metrics.close(0),
    ]).then(() => {});
    return this.#clientsClosing;
  }

  closePeers(): Promise<void> {
    this.#peersClosing ??= this.#peers.close(0);
    return this.#peersClosing;
  }

  /** Closes all listeners that are still open. */
  async close(): Promise<void> {
    await Promise.all([this.closeClients(0), this.closePeers()]);
  }
}
