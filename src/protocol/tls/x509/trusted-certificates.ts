import { systemRoots } from '../../../base/platform/network/system-roots.js';
import { parseCertificate } from './certificate.js';
import { CertificatePool } from './certificate-pool.js';
import { pemBlocks, pemText } from './pem.js';

/** Certificates that a chain may end with. */
export interface TrustedCertificates {
  readonly pool: CertificatePool;
  /**
   * The same certificates in PEM for OpenSSL, which uses them to complete chains and announces them
   * to clients. Empty for the system's certificates.
   */
  readonly pem: string[];
}

/**
 * Parses a file of trusted certificates. A file without certificates is not an error; it means that
 * nobody is trusted.
 *
 * @throws Error with Go's text if any PEM block is not a certificate, whatever its label is
 */
export function parseTrustedCertificates(pem: Buffer | string): TrustedCertificates {
  const certificates = pemBlocks(Buffer.from(pem)).map(({ bytes }) => parseCertificate(bytes));
  return {
    pool: new CertificatePool(certificates),
    pem: certificates.map(({ raw }) => pemText('CERTIFICATE', raw)),
  };
}

let ofSystem: Promise<TrustedCertificates> | undefined;

/**
 * Returns the certificates that this system trusts. They are read once; invalid ones are ignored.
 */
export function systemTrustedCertificates(): Promise<TrustedCertificates> {
  ofSystem ??= systemRoots().then((text) => {
    const blocks = pemBlocks(Buffer.from(text)).filter(
      ({ label, hasHeaders }) => label === 'CERTIFICATE' && !hasHeaders,
    );
    return { pool: new CertificatePool(blocks.map(({ bytes }) => bytes)), pem: [] };
  });
  return ofSystem;
}
