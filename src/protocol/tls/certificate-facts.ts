import type { X509Certificate } from 'node:crypto';
import { DAY } from '../../base/period.js';

/** The main properties of a certificate, for display. */
export interface CertificateFacts {
  /**
   * The subject's name, with its parts in the same order as in the certificate: `O=etcd,
   * CN=server`.
   */
  readonly subject: string;
  readonly issuer: string;
  /** For example `DNS:localhost` or `IP Address:127.0.0.1`. */
  readonly alternativeNames: readonly string[];
  /** Start of the validity period, in ISO 8601 format. */
  readonly notBefore: string;
  readonly notAfter: string;
  /** Whole days until the certificate expires, rounded down. Negative if it has expired. */
  readonly daysLeft: number;
  /** The key type, for example `EC P-256`, `RSA 2048` or `ed25519`. */
  readonly key: string;
  /** Serial number in lower-case hexadecimal. */
  readonly serial: string;
  readonly isAuthority: boolean;
  /** SHA-256 fingerprint in lower-case hexadecimal. */
  readonly fingerprint: string;
}

/** @param nowMillis the current wall-clock time */
export function certificateFacts(
  certificate: X509Certificate,
  nowMillis: number,
): CertificateFacts {
  return {
    subject: nameText(certificate.subject),
    issuer: nameText(certificate.issuer),
    alternativeNames: alternativeNames(certificate.subjectAltName ?? ''),
    notBefore: new Date(certificate.validFrom).toISOString(),
    notAfter: new Date(notAfterMillis(certificate)).toISOString(),
    daysLeft: Math.floor((notAfterMillis(certificate) - nowMillis) / DAY),
    key: keyText(certificate),
    serial: certificate.serialNumber.toLowerCase(),
    isAuthority: certificate.ca,
    fingerprint: certificate.fingerprint256.replaceAll(':', '').toLowerCase(),
  };
}

/** Splits a list of names at its commas. A name that contains a comma is quoted. */
function alternativeNames(text: string): string[] {
  return (text.match(/(?:[^",]|"(?:[^"\\]|\\.)*")+/g) ?? []).map((name) => name.trim());
}

/** Returns the time when a certificate expires, in milliseconds since the Unix epoch. */
export function notAfterMillis(certificate: X509Certificate): number {
  return Date.parse(certificate.validTo);
}

function nameText(name: string | undefined): string {
  return (name ?? '').split('\n').join(', ');
}

const CURVES: Readonly<Record<string, string>> = {
  prime256v1: 'P-256',
  secp384r1: 'P-384',
  secp521r1: 'P-521',
};

function keyText({ publicKey }: X509Certificate): string {
  const { asymmetricKeyType: type = 'unknown', asymmetricKeyDetails: details } = publicKey;
  if (type === 'rsa') return `RSA ${details?.modulusLength ?? ''}`.trimEnd();
  if (type !== 'ec') return type;
  const curve = details?.namedCurve ?? '';
  return `EC ${CURVES[curve] ?? curve}`.trimEnd();
}
