import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { setImmediate } from '../base/platform/time/real-timers.js';
import { Client } from '../client/client.js';
import { connectorOver } from '../client/transport/given-socket.js';

/* Connections to a server in the same process. They have no address, so nobody else can make one. */

/** What such a connection needs of a server. */
export interface InProcessServer {
  readonly acceptRpc: (socket: Socket) => void;
  readonly acceptHttp: (socket: Socket) => void;
}

/** One end of a connection, with what the code for HTTP uses of a socket. */
class InProcessSocket extends Duplex {
  readonly other: InProcessSocket;
  /** Lets the other end write again. */
  #onRead: (() => void) | undefined;

  constructor(other?: InProcessSocket) {
    super({ allowHalfOpen: true });
    this.other = other ?? new InProcessSocket(this);
  }

  override _writev(writes: { chunk: Buffer }[], written: () => void): void {
    // As with a socket, the reader runs in a later turn, and the writer may then reuse its buffer.
    setImmediate(() => {
      if (this.destroyed || this.other.destroyed) return void this.destroy();
      this.other.#onRead = written;
      if (this.other.push(Buffer.concat(writes.map(({ chunk }) => chunk)))) this.other._read();
    });
  }

  override _read(): void {
    const onRead = this.#onRead;
    this.#onRead = undefined;
    onRead?.();
  }

  override _final(finished: () => void): void {
    this.other.push(null);
    finished();
  }

  override _destroy(error: Error | null, destroyed: (error: Error | null) => void): void {
    // The other end can still read what has arrived. Its next write fails.
    this.other.push(null);
    this._read();
    destroyed(error);
  }

  destroySoon(): void {
    this.end(() => this.destroy());
  }

  /** The server keeps the process alive, so these two have nothing to do. */
  ref(): void {}
  unref(): void {}
}

/** Gives one end of a new connection to `accept`, and returns the other. */
export function connectInProcess(accept: (socket: Socket) => void): Socket {
  const socket = new InProcessSocket();
  // Like a client's socket, it closes when the server has ended its side.
  socket.allowHalfOpen = false;
  accept(socket.other as unknown as Socket);
  return socket as unknown as Socket;
}

/** Returns a client that needs no TLS, whatever the server's ports ask for. The caller closes it. */
export function inProcessClient(server: Pick<InProcessServer, 'acceptRpc'>): Client {
  const connector = connectorOver(() => connectInProcess((socket) => server.acceptRpc(socket)));
  return new Client({ endpoints: ['temporary-server'], environment: {}, connector });
}
