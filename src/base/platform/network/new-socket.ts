import type { Duplex } from 'node:stream';

/** The part of a socket's native handle that node:http asks for unread bytes. */
interface WithHandle {
  readonly _handle?: { hasPendingRead?: () => boolean } | null;
}

/**
 * Prepares a connection that we have opened for its first request with node:http.
 *
 * Node.js fails a request with "socket hang up" if its socket has unread bytes. On a reused
 * connection they would be an answer that nobody has asked for. On a new one they are TLS's own: the
 * rest of the handshake, session tickets, or the alert that says why we are refused. They may arrive
 * at any moment, and Node.js has no option for this, so its first check is answered here.
 */
export function forFirstRequest<Socket extends Duplex>(socket: Socket): Socket {
  const handle = (socket as WithHandle)._handle;
  if (handle?.hasPendingRead === undefined) return socket;
  const check = handle.hasPendingRead;
  handle.hasPendingRead = () => {
    handle.hasPendingRead = check;
    return false;
  };
  return socket;
}
