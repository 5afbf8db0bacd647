import type { Socket } from 'node:net';
import type { Logger } from '../../base/logger.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { remoteAddressOf } from '../../protocol/net/address.js';

/**
 * Number of file descriptors that client connections must leave free for files, peers and metrics.
 * The number is the same as in etcd (etcd: server/embed/etcd.go).
 */
export const RESERVED_DESCRIPTORS = 150;
/** Number of file descriptors that all accepted connections together must leave free. */
export const FILE_DESCRIPTORS = 75;
/** Minimum interval between two log lines about refused connections, ms. */
const TELL_MILLIS = 10_000;

/** The kind of listener that accepted a connection. */
export type ConnectionKind = 'client' | 'peer' | 'metrics';

/** A socket, or a connection that another thread serves. */
export interface OpenConnection {
  destroy(): unknown;
}

/**
 * Limits the total number of connections on all listeners of a server, so that a descriptor is
 * always free for opening files. Without a free descriptor, the server could not write its log and
 * would have to exit.
 */
export class ConnectionRoom {
  readonly #clock: Pick<Clock, 'monotonicMillis'>;
  readonly #logger: Logger;
  #limit = Number.POSITIVE_INFINITY;
  readonly #sockets = new Set<OpenConnection>();
  #refused = 0;
  #toldMillis = Number.NEGATIVE_INFINITY;

  constructor(clock: Pick<Clock, 'monotonicMillis'>, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  /**
   * @param limit maximum number of file descriptors of this process; undefined: no limit
   * @throws Error with etcd's text if the limit is too low for any client connection
   */
  setLimit(limit: number | undefined): void {
    if (limit === undefined) return;
    if (limit <= RESERVED_DESCRIPTORS) {
      throw new Error(
        'file descriptor limit of etcd process is too low; please set higher ' +
          `(limit: ${limit}, needed: more than ${RESERVED_DESCRIPTORS})`,
      );
    }
    this.#limit = limit;
  }

  get open(): number {
    return this.#sockets.size;
  }

  /**
   * Counts a new connection until it closes. Returns false if there is no room; the caller must
   * then close the connection.
   */
  admit(socket: Socket, kind: ConnectionKind): boolean {
    const reserved = kind === 'client' ? RESERVED_DESCRIPTORS : FILE_DESCRIPTORS;
    if (this.open >= this.#limit - reserved) {
      this.#tell(socket, kind);
      return false;
    }
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
    return true;
  }

  /**
   * Keeps counting a connection after another thread takes over its socket.
   * @returns a function to call when the connection is closed
   */
  handOver(socket: Socket, connection: OpenConnection): () => void {
    if (this.#sockets.delete(socket)) this.#sockets.add(connection);
    return () => this.#sockets.delete(connection);
  }

  /** Closes all connections without answering their open requests. */
  breakAll(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #tell(socket: Socket, kind: ConnectionKind): void {
    this.#refused++;
    const now = this.#clock.monotonicMillis();
    if (now - this.#toldMillis < TELL_MILLIS) return;
    this.#toldMillis = now;
    this.#logger.warn('refusing connections; the file descriptor limit is too low for more', {
      'remote-addr': remoteAddressOf(socket),
      listener: kind,
      open: this.open,
      refused: this.#refused,
      'file-descriptor-limit': this.#limit,
    });
  }
}
