import { connect, createServer, type Socket } from 'node:net';
import { listenOnLoopback } from './loopback.js';

export interface RelayOptions {
  /** How long each new connection waits before anything passes. */
  readonly delayMillis?: number;
  /**
   * What happens after `afterBytes`. `stall` keeps all connections open and passes nothing more.
   * `cut` closes them, and all later ones. `cut once` closes them, and lets later ones through.
   */
  readonly fault?: 'stall' | 'cut' | 'cut once';
  /** Counted over all connections, in both directions. */
  readonly afterBytes?: number;
}

/** A link to a server on the loopback interface. */
export interface Relay {
  /** `127.0.0.1:PORT`. */
  readonly endpoint: string;
  /** The bytes that have passed. */
  readonly bytes: number;
  /** Whether the fault has happened. */
  readonly hasFailed: boolean;
  /** Closes the connections that are open now. */
  cut(): void;
  close(): void;
}

/** Starts a TCP relay that is slow, or that fails after a number of bytes. */
export async function startRelay(target: string, options: RelayOptions = {}): Promise<Relay> {
  const { delayMillis = 0, fault, afterBytes = 0 } = options;
  const [host = '', port] = target.split(':');
  const sockets = new Set<Socket>();
  let bytes = 0;
  let hasFailed = false;
  const isDown = (): boolean => hasFailed && fault !== 'cut once';
  const cut = (): void => {
    for (const socket of sockets) socket.destroy();
  };
  const pass = (chunk: Buffer, to: Socket): void => {
    if (isDown()) return;
    const room = fault === undefined || hasFailed ? chunk.length : afterBytes - bytes;
    const part = chunk.subarray(0, room);
    bytes += part.length;
    const fails = part.length < chunk.length;
    hasFailed ||= fails;
    to.write(part, () => {
      if (fails && fault !== 'stall') cut();
    });
  };
  const track = (socket: Socket): Socket => {
    sockets.add(socket);
    return socket.on('error', () => socket.destroy()).on('close', () => sockets.delete(socket));
  };
  const join = (client: Socket): void => {
    if (client.destroyed) return;
    const upstream = track(connect({ port: Number(port), host, noDelay: true }));
    for (const [from, to] of [
      [client, upstream],
      [upstream, client],
    ] as const) {
      from.on('data', (chunk: Buffer) => pass(chunk, to));
      from.on('close', () => isDown() || to.end());
    }
  };
  const server = createServer({ noDelay: true }, (client) => {
    track(client);
    if (isDown() && fault === 'cut') client.destroy();
    else setTimeout(join, delayMillis, client);
  });
  return {
    endpoint: `127.0.0.1:${await listenOnLoopback(server)}`,
    get bytes() {
      return bytes;
    },
    get hasFailed() {
      return hasFailed;
    },
    cut,
    close() {
      server.close();
      cut();
    },
  };
}
