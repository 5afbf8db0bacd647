import type { TLSSocket } from 'node:tls';
import { errorMessage } from '../../../base/errors.js';
import { presentedCertificates } from '../presented-certificates.js';
import type { Certificate } from './certificate.js';
import { recallCertificate } from './certificate-cache.js';
import type { CertificatePool } from './certificate-pool.js';
import { hostProblem } from './host-name.js';
import { keyWeakness } from './signature.js';
import { CertificatePurpose, verifyCertificate } from './verify-certificate.js';

/** Maximum RSA key length. Checking signatures with longer keys would take too much time. */
const MAX_RSA_BITS = 8192;

/** How to verify the other side of a connection. */
export interface PeerDemands {
  /** The role of the other side. */
  readonly role: 'server' | 'client';
  /** If undefined, only the form and the keys of the certificates are checked. */
  readonly roots: CertificatePool | undefined;
  /** The name or address for which a server's certificate must be valid. */
  readonly host?: string;
  /** Whether a certificate for `localhost` is accepted too, as it is on a Unix socket. */
  readonly allowsLocalhost?: boolean;
  readonly nowMillis: number;
}

/** The names for which the certificate of a server must be valid. */
export type ServerNames = Pick<PeerDemands, 'host' | 'allowsLocalhost'>;

/**
 * Returns the names that are accepted from a server on a Unix socket. etcd takes the name of the
 * file without a port, such as `store` for `/run/store:2379`.
 */
export function namesOfSocket(path: string): ServerNames {
  const fileName = path.slice(path.lastIndexOf('/') + 1);
  return { host: fileName.replace(/:[^:]*$/, ''), allowsLocalhost: true };
}

/** The certificates that the other side sent. The first one is its own. */
export type PeerCertificates = readonly [Certificate, ...Certificate[]];

/**
 * Verifies the certificates of a connection after its handshake, in place of OpenSSL. The caller
 * must not send or process data before this function has returned.
 *
 * @throws Error with Go's text; {@link CertificateError} if the certificate is not accepted
 */
export function verifyPeer(socket: TLSSocket, demands: PeerDemands): PeerCertificates {
  const { role, roots, allowsLocalhost = false, nowMillis } = demands;
  const isServer = role === 'server';
  const [leaf, ...others] = presentedCertificates(socket).map((raw) => {
    const certificate = read(raw, isServer);
    if (certificate.publicKey.rsaBits > MAX_RSA_BITS) {
      throw new Error(
        `tls: ${role} sent certificate containing RSA key larger than ${MAX_RSA_BITS} bits`,
      );
    }
    return certificate;
  });
  if (leaf === undefined) throw new Error(`tls: ${role} didn't provide a certificate`);
  if (roots !== undefined) {
    const purpose = isServer ? CertificatePurpose.server : CertificatePurpose.client;
    const isForLocalhost = allowsLocalhost && hostProblem(leaf, 'localhost') === undefined;
    const host = isForLocalhost ? 'localhost' : demands.host;
    verifyCertificate(leaf, others, { roots, purpose, host, nowMillis });
  }
  const { kind, rsaBits } = leaf.publicKey;
  if (kind === 'other') {
    throw new Error(
      isServer
        ? "tls: server's certificate contains an unsupported type of public key"
        : 'tls: client certificate contains an unsupported public key',
    );
  }
  const weakness = kind === 'RSA' ? keyWeakness(rsaBits) : undefined;
  if (weakness !== undefined) {
    throw new Error(`tls: invalid signature by the ${role} certificate: ${weakness}`);
  }
  return [leaf, ...others];
}

function read(der: Buffer, isServer: boolean): Certificate {
  try {
    return recallCertificate(der);
  } catch (error) {
    const reason = errorMessage(error);
    throw new Error(
      `tls: failed to parse ${isServer ? 'certificate from server' : 'client certificate'}: ${reason}`,
    );
  }
}
