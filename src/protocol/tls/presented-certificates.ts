/**
 * Tells which certificates the other side of a connection has sent. Node.js has two functions for
 * this, and neither will do. `getPeerX509Certificate` never frees the certificates after the first.
 * `getPeerCertificate(true)` follows one line of issuers: it drops other certificates, such as a
 * cross-signed one, and adds trusted ones. So the chain is read from the bytes of the handshake,
 * unless the release of Node.js has fixed the leak.
 */

import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { LEAKS_PEER_CHAINS, watchTlsInput } from '../../base/platform/network/tls-input.js';
import { certificatesIn } from './handshake-messages.js';
import { recordKeys } from './record-keys.js';

/** How much of a handshake is kept. OpenSSL refuses more than 100 KiB of certificates. */
const MAX_HANDSHAKE_BYTES = 256 * 1024;
/** Maximum number of certificates read from one connection. No valid chain has this many. */
const MAX_PRESENTED = 100;

/**
 * OpenSSL's SSL_OP_NO_RX_CERTIFICATE_COMPRESSION, for the `secureOptions` of a recorded connection.
 * Go does not ask for compressed certificates either.
 */
export const UNCOMPRESSED_CERTIFICATES: number = LEAKS_PEER_CHAINS ? 2 ** 34 : 0;

/** A property, not a WeakMap, because node:http2 hands out proxies in place of a socket. */
const PRESENTED = Symbol('presented certificates');

type Recorded = TLSSocket & { [PRESENTED]?: () => readonly Buffer[] };

/**
 * Prepares a connection for {@link presentedCertificates}. Call this as soon as it is connected.
 * @param peer the role of the other side
 * @param raw the socket below, if it may have received bytes before TLS took it over
 */
export function recordHandshake(socket: Recorded, peer: 'server' | 'client', raw?: Socket): void {
  if (!LEAKS_PEER_CHAINS || socket.destroyed) return;
  let input: Buffer = raw?.read() ?? Buffer.alloc(0);
  if (input.length > 0) raw?.unshift(input);
  watchTlsInput(socket, (bytes) => {
    if (input.length < MAX_HANDSHAKE_BYTES) input = Buffer.concat([input, bytes]);
  });
  const secretName = `${peer.toUpperCase()}_HANDSHAKE_TRAFFIC_SECRET `;
  let secret: string | undefined;
  const onSecret = (bytes: Buffer): void => {
    const line = bytes.toString('latin1');
    if (line.startsWith(secretName)) secret = line;
  };
  socket.on('keylog', onSecret).once('secure', () => socket.off('keylog', onSecret));
  let found: readonly Buffer[] | undefined;
  socket[PRESENTED] = () => {
    if (found !== undefined) return found;
    // Only OpenSSL knows for which certificate the peer has proved that it has the key.
    const own = socket.getPeerCertificate()?.raw;
    if (own === undefined) return [];
    const keys = secret === undefined ? undefined : recordKeys(socket, secret);
    found = [own, ...certificatesIn(input, keys).slice(1, MAX_PRESENTED)];
    [input, secret] = [Buffer.alloc(0), undefined];
    return found;
  };
}

/** Returns the certificates that the peer sent, in DER and in their order. The first is its own. */
export function presentedCertificates(socket: Recorded): readonly Buffer[] {
  socket[PRESENTED] ??= askRuntime(socket);
  return socket[PRESENTED]();
}

/** For runtimes without the leak, and for a connection whose handshake another thread has made. */
function askRuntime(socket: TLSSocket): () => readonly Buffer[] {
  const found: Buffer[] = [];
  let next = socket.getPeerX509Certificate();
  while (next !== undefined && found.length < MAX_PRESENTED) {
    found.push(next.raw);
    next = next.issuerCertificate;
  }
  return () => found;
}
