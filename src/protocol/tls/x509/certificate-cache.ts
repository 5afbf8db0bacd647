import { MINUTE } from '../../../base/period.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { type Certificate, parseCertificate } from './certificate.js';

/**
 * Maximum size of the cached certificates in DER, enough for about 1,000 usual ones. It is not a
 * number, because anybody who can connect chooses their size. The oldest one is removed first.
 */
const MAX_CACHED_BYTES = 1024 * 1024;
/** A new certificate also displaces those of this age, so that replaced ones do not pile up. */
const MAX_AGE_MILLIS = 5 * MINUTE;

let cachedBytes = 0;
const certificates = new Map<string, { certificate: Certificate; addedMillis: number }>();

/**
 * Parses a certificate and caches the result, because clients and members use the same certificates
 * for many connections.
 *
 * @throws Error with Go's text
 */
export function recallCertificate(der: Buffer, now = nodeClock.monotonicMillis()): Certificate {
  const key = der.toString('latin1');
  const known = certificates.get(key);
  if (known !== undefined) return known.certificate;
  // `der` may be a slice of a message or of Node's pool, all of which would stay in memory with it.
  const certificate = parseCertificate(Buffer.alloc(der.length, der));
  certificates.set(key, { certificate, addedMillis: now });
  cachedBytes += key.length;
  for (const [oldest, { addedMillis }] of certificates) {
    if (cachedBytes <= MAX_CACHED_BYTES && now - addedMillis < MAX_AGE_MILLIS) break;
    certificates.delete(oldest);
    cachedBytes -= oldest.length;
  }
  return certificate;
}
