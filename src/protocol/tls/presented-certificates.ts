/**
 * Tells which certificates the other side of a connection has sent. `getPeerCertificate(true)` will
 * not do, because it follows one line of issuers: it drops other certificates, such as a
 * cross-signed one, and adds trusted ones. `getPeerX509Certificate` leaks them before Node.js 26.10.
 */

import type { TLSSocket } from 'node:tls';

/** Maximum number of certificates read from one connection. No valid chain has this many. */
const MAX_PRESENTED = 100;

/** A property, not a WeakMap, because node:http2 hands out proxies in place of a socket. */
const PRESENTED = Symbol('presented certificates');

type Asked = TLSSocket & { [PRESENTED]?: readonly Buffer[] };

/** Returns the certificates that the peer sent, in DER and in their order. The first is its own. */
export function presentedCertificates(socket: Asked): readonly Buffer[] {
  socket[PRESENTED] ??= chainOf(socket);
  return socket[PRESENTED];
}

function chainOf(socket: TLSSocket): Buffer[] {
  const found: Buffer[] = [];
  let next = socket.getPeerX509Certificate();
  while (next !== undefined && found.length < MAX_PRESENTED) {
    found.push(next.raw);
    next = next.issuerCertificate;
  }
  return found;
}
