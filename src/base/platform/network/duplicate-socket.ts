import type { Socket } from 'node:net';
import { getSystemErrorName } from 'node:util';
import { loadCLibrary } from '../c-library.js';
import { IS_NODE } from '../system.js';

/** The fcntl(2) command that duplicates a descriptor and closes the copy in child processes. */
const F_DUPFD_CLOEXEC = 1030;
/** Lowest number for the new descriptor, so that it never becomes a standard stream. */
const LOWEST_DESCRIPTOR = 3;

/**
 * Returns a new file descriptor for the connection of a socket. The caller owns the descriptor and
 * may then destroy the socket; the connection stays open.
 */
export type DuplicateSocket = (socket: Socket) => number;

/**
 * Returns a function that duplicates sockets, so that another thread can take over a connection.
 * That function throws an Error if no descriptor is free or the socket is closed. Returns undefined
 * if sockets cannot be duplicated on this machine.
 */
export async function openSocketDuplication(): Promise<DuplicateSocket | undefined> {
  // Other runtimes do not show the descriptor of a socket, or cannot make a socket of one.
  const calls = IS_NODE ? await loadCLibrary() : undefined;
  if (calls === undefined) return undefined;
  const control = calls.library.func('int fcntl(int descriptor, int command, ...)');
  return (socket) => {
    // Node.js has no documented way to get the descriptor of a socket.
    const descriptor: unknown = Reflect.get(Reflect.get(socket, '_handle') ?? {}, 'fd');
    if (typeof descriptor !== 'number' || descriptor < 0) throw new Error('the socket is closed');
    const copy = control(descriptor, F_DUPFD_CLOEXEC, 'int', LOWEST_DESCRIPTOR);
    if (copy >= 0) return copy;
    throw new Error(`cannot duplicate a socket: ${getSystemErrorName(-calls.errno())}`);
  };
}
