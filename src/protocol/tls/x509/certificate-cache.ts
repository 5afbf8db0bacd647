import { type Certificate, parseCertificate } from './certificate.js';

/**
 * Maximum size of the cached certificates in DER, enough for about 1,000 usual ones. It is not a
 * number, because anybody who can connect chooses their size. The oldest one is removed first.
 */
const MAX_CACHED_BYTES = 1024 * 1024;

let cachedBytes = 0;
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
  // `der` may be a slice of a message or of Node's pool, all of which would stay in memory with it.
  const certificate = parseCertificate(Buffer.alloc(der.length, der));
  certificates.set(key, certificate);
  cachedBytes += key.length;
  for (const oldest of certificates.keys()) {
    if (cachedBytes <= MAX_CACHED_BYTES) break;
    certificates.delete(oldest);
    cachedBytes -= oldest.length;
  }
  return certificate;
}
