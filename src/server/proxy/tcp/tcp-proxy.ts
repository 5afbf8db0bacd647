import type { Socket } from 'node:net';
import { errorMessage } from '../../../base/errors.js';
import { formatGoMillis } from '../../../base/go-format.js';
import type { Logger } from '../../../base/logger.js';
import { MINUTE } from '../../../base/period.js';
import type { Random } from '../../../base/platform/random/random.js';
import type { Clock, Timer } from '../../../base/platform/time/clock.js';
import { joinHostPort } from '../../../protocol/net/address.js';
import { ConnectionRoom } from '../../http/connection-room.js';
import { dial } from './dial.js';
import { type Remote, Remotes } from './remotes.js';

/** How long a connection may take to send its last data after the other side has failed. */
const FLUSH_MILLIS = 10_000;
/** How long a connection may be idle after one side has ended. */
const HALF_CLOSED_MILLIS = MINUTE;
/** The retry delay that is used with `--retry-delay=0`. */
const DEFAULT_RETRY_MILLIS = 5 * MINUTE;
const MIN_RETRY_MILLIS = 100;
/** Longest interval of a Node timer, about 25 days. */
const MAX_RETRY_MILLIS = 2 ** 31 - 1;

export interface TcpProxyOptions {
  readonly remotes: readonly Remote[];
  /** Interval at which inactive endpoints are tried again; 0: five minutes. */
  readonly retryMillis: number;
  /** Maximum number of open files of this process; undefined: no limit. */
  readonly descriptorLimit: number | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/**
 * Connects each client to one of the endpoints and copies bytes in both directions. An endpoint
 * that does not accept a connection gets no further connections until it can be reached again.
 */
export class TcpProxy {
  readonly #options: TcpProxyOptions;
  readonly #remotes: Remotes;
  readonly #room: ConnectionRoom;
  readonly #sockets = new Set<Socket>();
  readonly #retryMillis: number;
  readonly #monitor: Timer;
  #closed = false;

  /** @throws Error if the limit of open files is too low for any connection */
  constructor(options: TcpProxyOptions) {
    const { clock, logger } = options;
    this.#options = options;
    this.#remotes = new Remotes(options.remotes, options.random);
    this.#room = new ConnectionRoom(clock, logger);
    this.#room.setLimit(options.descriptorLimit);
    const retryMillis = options.retryMillis === 0 ? DEFAULT_RETRY_MILLIS : options.retryMillis;
    this.#retryMillis = Math.min(Math.max(retryMillis, MIN_RETRY_MILLIS), MAX_RETRY_MILLIS);
    this.#monitor = clock.setPeriodic(this.#retryMillis, () => {
      for (const remote of this.#remotes.inactive) void this.#retry(remote);
    });
  }

  /** Serves a connection of a client. */
  async accept(client: Socket): Promise<void> {
    if (!this.#admit(client)) return;
    const server = await this.#connect(client);
    if (server === undefined) {
      client.destroy();
      return;
    }
    if (!this.#admit(server)) {
      client.destroy();
      return;
    }
    this.#join(client, server);
  }

  /** Ends all connections. */
  close(): void {
    this.#closed = true;
    this.#monitor.cancel();
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Tracks a connection, or ends it if there is no room for it. */
  #admit(socket: Socket): boolean {
    // Only log the error. A failed connection is also closed, and #join handles the close.
    socket.on('error', (error) => this.#options.logger.debug('connection failed', { error }));
    if (this.#closed || socket.destroyed || !this.#room.admit(socket, 'client')) {
      socket.destroy();
      return false;
    }
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
    return true;
  }

  /**
   * Connects to an active endpoint. Returns undefined if no endpoint is active or the client has
   * disconnected.
   */
  async #connect(client: Socket): Promise<Socket | undefined> {
    const { clock, logger } = this.#options;
    for (;;) {
      const remote = client.destroyed ? undefined : this.#remotes.pick();
      if (remote === undefined) return undefined;
      try {
        return await dial(remote, clock);
      } catch (error) {
        if (!this.#remotes.deactivate(remote)) continue;
        logger.warn('deactivated endpoint', this.#fields(remote, error));
      }
    }
  }

  async #retry(remote: Remote): Promise<void> {
    const { clock, logger } = this.#options;
    try {
      (await dial(remote, clock)).destroy();
      this.#remotes.activate(remote);
      logger.info('activated', { address: joinHostPort(remote.host, remote.port) });
    } catch (error) {
      logger.warn(
        'failed to activate endpoint (stay inactive for another interval)',
        this.#fields(remote, error),
      );
    }
  }

  #fields({ host, port }: Remote, error: unknown) {
    return {
      address: joinHostPort(host, port),
      interval: formatGoMillis(this.#retryMillis),
      error: errorMessage(error),
    };
  }

  #join(client: Socket, server: Socket): void {
    client.pipe(server);
    server.pipe(client);
    this.#endAfter(client, server);
    this.#endAfter(server, client);
  }

  /**
   * Ends `other` if `socket` is lost before its side of the connection has ended properly. After a
   * proper end, data may still flow the other way, so `other` is closed only when it becomes idle.
   */
  #endAfter(socket: Socket, other: Socket): void {
    socket.once('end', () => this.#endWhenIdle(other));
    const end = (): void => {
      if (socket.readableEnded || other.destroyed) return;
      // `destroySoon` sends what was already read from the failed connection.
      other.destroySoon();
      const timer = this.#options.clock.setTimer(FLUSH_MILLIS, () => other.destroy());
      other.once('close', () => timer.cancel());
    };
    if (socket.destroyed) end();
    else socket.once('close', end);
  }

  #endWhenIdle(socket: Socket): void {
    const seen = socket.bytesRead + socket.bytesWritten;
    const timer = this.#options.clock.setTimer(HALF_CLOSED_MILLIS, () => {
      socket.off('close', timer.cancel);
      if (socket.bytesRead + socket.bytesWritten === seen) socket.destroy();
      else this.#endWhenIdle(socket);
    });
    socket.once('close', timer.cancel);
  }
}
