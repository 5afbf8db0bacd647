import { type Certificate, parseCertificate } from './certificate.js';

/** Maximum number of cached certificates. The oldest one is removed first. */
const MAX_CERTIFICATES = 1000;

const certificates = new Map<string, Certificate>();

/**
 * Parses a certificate and caches the result, because clients and members use the same certificates
 * for many connections.
 *
 * @throws Error with Go's text
 */
export function recallCertificate(der: Buffer): Certificate {
  const key = der.toString('latin1');
  const known = certificates.get(key);
  if (known !== undefined) return known;
  const certificate = parseCertificate(der);
  const [oldest] = certificates.keys();
  if (certificates.size >= MAX_CERTIFICATES && oldest !== undefined) certificates.delete(oldest);
  certificates.set(key, certificate);
  return certificate;
}
