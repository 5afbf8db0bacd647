import type { Socket } from 'node:net';
import type { RpcTransport } from '../../protocol/grpc/transport.js';

/**
 * Number of connections that the main thread serves itself. A call through another thread takes
 * longer, and a few connections seldom keep the main thread busy.
 */
export const MAX_LOCAL_CONNECTIONS = 16;

/**
 * Serves up to {@link MAX_LOCAL_CONNECTIONS} connections on the main thread, and passes additional
 * connections to connection threads. The threads start when they are first needed.
 */
export class OverflowTransport implements RpcTransport {
  readonly #local: RpcTransport;
  readonly #startThreads: () => RpcTransport;
  #threads: RpcTransport | undefined;
  #localConnections = 0;
  #isClosing = false;

  constructor(local: RpcTransport, startThreads: () => RpcTransport) {
    this.#local = local;
    this.#startThreads = startThreads;
  }

  accept(socket: Socket): void {
    // A socket with TLS was already counted by `acceptTls`, and it cannot move to another thread.
    const threads = 'encrypted' in socket ? undefined : this.#place(socket);
    (threads ?? this.#local).accept(socket);
  }

  acceptTls(socket: Socket): boolean {
    return this.#place(socket)?.acceptTls?.(socket) ?? false;
  }

  async close(graceMillis: number): Promise<void> {
    this.#isClosing = true;
    await Promise.all([this.#local.close(graceMillis), this.#threads?.close(graceMillis)]);
  }

  /** Returns the threads if they should serve `socket`. Otherwise counts the socket as local. */
  #place(socket: Socket): RpcTransport | undefined {
    if (this.#isClosing || socket.destroyed) return undefined;
    if (this.#localConnections >= MAX_LOCAL_CONNECTIONS) {
      this.#threads ??= this.#startThreads();
      return this.#threads;
    }
    this.#localConnections++;
    socket.once('close', () => this.#localConnections--);
    return undefined;
  }
}
