import type { Socket } from 'node:net';
import { errorMessage } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import type { DuplicateSocket } from '../../base/platform/network/duplicate-socket.js';
import { Clients } from '../../protocol/grpc/clients/clients.js';
import { servedMethods } from '../../protocol/grpc/threads/call-dispatcher.js';
import type { RpcTransport } from '../../protocol/grpc/transport.js';
import {
  DEFAULT_KEEP_ALIVE,
  DEFAULT_MAX_RECEIVE_BYTES,
  DEFAULT_MAX_STREAMS,
  type RpcTransportOptions,
} from '../../protocol/grpc/transport-options.js';
import type { ConnectionRoom } from '../http/connection-room.js';
import { ConnectionThread } from './connection-thread.js';
import type { ThreadTls } from './thread-tls.js';

export interface ThreadedTransportOptions extends RpcTransportOptions {
  /** Number of threads, at least 1. */
  readonly threads: number;
  /** URL of the program that the threads run. */
  readonly program: URL;
  readonly duplicate: DuplicateSocket;
  /** Creates the transport for connections that no thread can take. */
  readonly createLocal: () => RpcTransport;
  readonly logger: Logger;
  /** Undefined if clients do not use TLS. */
  readonly tls?: ThreadTls | undefined;
  readonly room?: ConnectionRoom | undefined;
  /** Serves HTTP/1 on a connection. If absent, TLS connections accept only gRPC. */
  readonly serveHttp?: ((socket: Socket) => void) | undefined;
}

/**
 * Serves connections on worker threads, which handle TLS, HTTP/2 and compression. The RPC handlers
 * run on this thread. Each connection stays on one thread. If it cannot move there, for example
 * because no descriptor is free, this thread serves it.
 */
export class ThreadedTransport implements RpcTransport {
  readonly #options: ThreadedTransportOptions;
  readonly #threads: ConnectionThread[] = [];
  #local: RpcTransport | undefined;
  #hasWarned = false;
  #closing: Promise<unknown> | undefined;

  constructor(options: ThreadedTransportOptions) {
    this.#options = options;
    const { program, logger, room, serveHttp, tls } = options;
    const methods = servedMethods(options);
    const clients = options.clients ?? new Clients({ clock: options.clock });
    const settings = {
      budgetBytes: clients.budget.capacity,
      methods: methods.map(({ method: { path, kind } }) => ({ path, kind })),
      maxReceiveBytes: options.maxReceiveBytes ?? DEFAULT_MAX_RECEIVE_BYTES,
      maxConcurrentStreams: options.maxConcurrentStreams ?? DEFAULT_MAX_STREAMS,
      keepAlive: options.keepAlive ?? DEFAULT_KEEP_ALIVE,
      tls,
      servesHttp: serveHttp !== undefined,
    };
    const shared = { program, settings, rpc: options, clients, methods, logger, room, serveHttp };
    for (let count = 0; count < options.threads; count++) {
      this.#threads.push(new ConnectionThread(shared));
    }
  }

  accept(socket: Socket): void {
    if (this.#handOver(socket, false)) return;
    this.#local ??= this.#options.createLocal();
    this.#local.accept(socket);
  }

  acceptTls(socket: Socket): boolean {
    return this.#options.tls !== undefined && this.#handOver(socket, true);
  }

  async close(graceMillis: number): Promise<void> {
    this.#closing ??= Promise.all(
      [...this.#threads, this.#local].map((each) => each?.close(graceMillis)),
    );
    await this.#closing;
  }

  /** Passes a connection to the thread with the fewest connections. Returns false if it cannot. */
  #handOver(socket: Socket, isSecure: boolean): boolean {
    if (this.#closing !== undefined || socket.destroyed) {
      socket.destroy();
      return true;
    }
    // `acceptTls` has refused this connection, and its state is now on this thread.
    if ('encrypted' in socket) return false;
    let descriptor: number;
    try {
      descriptor = this.#options.duplicate(socket);
    } catch (error) {
      const level = this.#hasWarned ? 'debug' : 'warn';
      this.#hasWarned = true;
      this.#options.logger[level]('a connection stays on the main thread', {
        error: errorMessage(error),
      });
      return false;
    }
    const thread = this.#threads.reduce((best, next) => (next.open < best.open ? next : best));
    thread.accept(socket, descriptor, isSecure);
    return true;
  }
}
