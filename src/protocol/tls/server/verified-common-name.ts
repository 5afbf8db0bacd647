import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { presentedCertificates } from '../presented-certificates.js';
import { recallCertificate } from '../x509/certificate-cache.js';

/**
 * Returns the common name of the client certificate that {@link TlsAcceptor} verified. With
 * `--client-cert-auth`, the common name is the user name. Returns undefined if there is no such
 * certificate. For a certificate without a common name, returns an empty string, which stands for a
 * user without permissions whose requests get "permission denied". A client without a certificate,
 * in contrast, has no user name.
 */
export function verifiedCommonName(socket: Socket | TLSSocket): string | undefined {
  if (!('encrypted' in socket) || !socket.authorized) return undefined;
  const [leaf] = presentedCertificates(socket);
  return leaf && recallCertificate(leaf).subject.commonName;
}
