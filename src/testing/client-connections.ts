import type { Socket } from 'node:net';
import { remoteAddressOf } from '../protocol/net/address.js';

/** Maximum number of silent connections. Further ones are closed. */
const MAX_SILENT = 4096;

/** The connections of clients to one test server. They can be closed, or made silent. */
export class ClientConnections {
  readonly #open = new Set<Socket>();
  /** The silent connections, each with the function that lets it continue. */
  readonly #silent = new Map<Socket, () => void>();
  #silencesNew = false;

  /** See `InterceptConnection`. */
  add(socket: Socket, proceed: () => void, replaced?: Socket): void {
    const isSilent = this.#silencesNew || (replaced !== undefined && this.#silent.has(replaced));
    if (replaced !== undefined) this.#forget(replaced);
    this.#open.add(socket);
    socket.once('close', () => this.#forget(socket));
    if (!isSilent) {
      proceed();
    } else if (this.#silent.size >= MAX_SILENT) {
      socket.destroy();
    } else {
      // The socket has no owner yet that would notice its end.
      const close = (): void => void socket.destroy();
      socket.on('error', close).on('end', close);
      this.#silent.set(socket, () => {
        socket.off('error', close).off('end', close);
        proceed();
      });
    }
  }

  /** @param peer the address of one client, as `CallContext` has it; by default all are closed */
  close(peer?: string): void {
    for (const socket of this.#open) {
      if (peer === undefined || remoteAddressOf(socket) === peer) socket.destroy();
    }
  }

  closeSilent(): void {
    for (const socket of this.#silent.keys()) socket.destroy();
  }

  /** Lets no byte pass on the open connections, and with `all` on later ones neither. */
  silence(which: 'all' | 'open'): void {
    this.#silencesNew ||= which === 'all';
    for (const socket of this.#open) {
      if (!this.#silent.has(socket)) this.#silent.set(socket, hold(socket));
    }
  }

  /** Makes all connections silent until the returned function is called. Other faults stay. */
  suspend(): () => void {
    const wereSilent = new Set(this.#silent.keys());
    if (this.#silencesNew) return () => {};
    this.silence('all');
    return () => this.#release((socket) => !wereSilent.has(socket));
  }

  /** What was sent meanwhile arrives now, as it does when TCP repeats lost packets. */
  heal(): void {
    this.#release(() => true);
  }

  #release(isChosen: (socket: Socket) => boolean): void {
    const chosen = [...this.#silent].filter(([socket]) => isChosen(socket));
    this.#silencesNew = false;
    for (const [socket] of chosen) this.#silent.delete(socket);
    for (const [socket, release] of chosen) if (!socket.destroyed) release();
  }

  #forget(socket: Socket): void {
    this.#open.delete(socket);
    this.#silent.delete(socket);
  }
}

/**
 * Stops a socket's reading and writing, whatever its owner does, until the returned function is
 * called. A relay in front of the server would hide the addresses of clients, and slow them down.
 */
function hold(socket: Socket): () => void {
  const { _write, _writev } = socket;
  let isRead = socket.readableFlowing === true;
  const pauseAgain = (): void => {
    isRead = true;
    socket.pause();
  };
  if (isRead) socket.pause();
  socket.on('resume', pauseAgain);
  // A stream has one write under way at a time, and queues the others.
  let write: (() => void) | undefined;
  socket._write = (...args) => {
    write = () => _write.apply(socket, args);
  };
  socket._writev = (...args) => {
    write = () => _writev?.apply(socket, args);
  };
  return () => {
    Object.assign(socket, { _write, _writev });
    socket.off('resume', pauseAgain);
    write?.();
    if (isRead) socket.resume();
  };
}
