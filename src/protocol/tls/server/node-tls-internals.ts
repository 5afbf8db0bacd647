import type { TLSSocket } from 'node:tls';

/**
 * Marks a server-side handshake as finished by setting undocumented Node.js properties, as
 * `tls.Server` does. After this call, the socket emits errors as `error` events, and an HTTP/2
 * session on it starts without waiting for the handshake.
 */
export function finishServerHandshake(socket: TLSSocket): void {
  const release: unknown = Reflect.get(socket, '_releaseControl');
  if (typeof release === 'function') release.call(socket);
  Reflect.set(socket, 'secureConnecting', false);
}
