import { hostProblem } from '../x509/host-name.js';
import type { PeerCertificates } from '../x509/peer-certificates.js';
import { revokedSerials } from '../x509/revocation-list.js';
import { type ReadFile, readNamed } from './certificate-source.js';

/** An additional check of a verified certificate chain. Throws or rejects with Go's error text. */
export type CertificateCheck = (
  certificates: PeerCertificates,
  remoteAddress: string,
) => void | Promise<void>;

/** Requires that the certificate's common name is one of `names`. */
export function commonNameCheck(names: readonly string[]): CertificateCheck {
  return ([{ subject }]) => {
    if (!names.includes(subject.commonName)) throw refused();
  };
}

/** Requires a certificate that is valid for one of the host names `names`. */
export function hostnameCheck(names: readonly string[]): CertificateCheck {
  return ([leaf]) => {
    if (!names.some((name) => hostProblem(leaf, name) === undefined)) throw refused();
  };
}

function refused(): Error {
  return new Error('client certificate authentication failed');
}

/**
 * Refuses a client that presents any certificate from the revocation list. The list is read again
 * for each connection.
 */
export function revocationCheck(path: string, readFile: ReadFile): CertificateCheck {
  let last: { readonly bytes: Buffer; readonly serials: ReadonlySet<string> } | undefined;
  return async (certificates) => {
    const bytes = await readNamed(readFile, path);
    if (last === undefined || !last.bytes.equals(bytes)) {
      last = { bytes, serials: revokedSerials(bytes) };
    }
    for (const { serial } of certificates) {
      if (last.serials.has(serial)) {
        throw new Error(`transport: certificate serial ${serial} revoked`);
      }
    }
  };
}
