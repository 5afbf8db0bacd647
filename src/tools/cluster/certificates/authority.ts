import { generateKeyPairSync, type KeyObject, randomBytes } from 'node:crypto';
import { counted } from '../../../base/counted.js';
import { errorMessage } from '../../../base/errors.js';
import { DAY, HOUR } from '../../../base/period.js';
import { ToolError } from '../../../base/tool-error.js';
import { loadKeyPair, loadPrivateKey } from '../../../protocol/tls/key-pair.js';
import { type Certificate, parseCertificate } from '../../../protocol/tls/x509/certificate.js';
import {
  type Authority,
  type CertificateTerm,
  ExtendedKeyUsage,
  issueCertificate,
  KeyUsage,
} from '../../../protocol/tls/x509/certificate-builder.js';
import { CertificatePool } from '../../../protocol/tls/x509/certificate-pool.js';
import {
  CertificateError,
  CertificatePurpose,
  verifyCertificate,
} from '../../../protocol/tls/x509/verify-certificate.js';
import { readPemFile } from './pem-files.js';

/*
 * Creates and reads certificate authorities, and issues certificates with them, for `cluster init`
 * and `cert renew`. The *term* of a certificate is its period of validity, together with a new
 * serial number.
 */

/**
 * A certificate is valid from this long ago, so that a machine whose clock is behind accepts it.
 */
const BACKDATING_MILLIS = HOUR;
const SERIAL_BYTES = 16;
/** The longest common name that RFC 5280 allows. */
const MAX_COMMON_NAME = 64;

export interface AuthorityFiles {
  readonly certFile: string;
  readonly keyFile: string;
}

export interface IssuingOptions {
  readonly days: number;
  readonly authority: AuthorityFiles | undefined;
  readonly peerAuthority: AuthorityFiles | undefined;
}

/** A certificate and its private key. */
export interface Issued {
  readonly certificate: Certificate;
  readonly key: KeyObject;
}

export interface SigningAuthority extends Authority {
  /**
   * The intermediate certificates that are written after each issued certificate in its file, so
   * that clients that trust only the root accept it.
   */
  readonly intermediates: readonly Certificate[];
}

/** Whom a new certificate is for. Without host `names`, it is a certificate for a client only. */
export interface Holder {
  readonly commonName: string;
  readonly names: readonly string[];
}

/** Returns the day of a time in UTC, such as `2030-01-31`. */
export function dayText(millis: number): string {
  return new Date(millis).toISOString().slice(0, 10);
}

export function isSelfIssued({ rawIssuer, rawSubject }: Certificate): boolean {
  return rawIssuer.equals(rawSubject);
}

/**
 * Whether a certificate is that of an authority. Certificates of X.509 version 1 have no extension
 * that says so, and count as authorities if they are self-issued.
 */
export function isAuthority(certificate: Certificate): boolean {
  return certificate.isCa ?? (certificate.version < 3 && isSelfIssued(certificate));
}

/** Returns a term that starts now. It ends no later than the term of `issuer`. */
export function newTerm(days: number, nowMillis: number, issuer?: Certificate): CertificateTerm {
  return {
    serial: randomBytes(SERIAL_BYTES),
    notBeforeMillis: nowMillis - BACKDATING_MILLIS,
    notAfterMillis: Math.min(nowMillis + days * DAY, issuer?.notAfterMillis ?? Infinity),
  };
}

/** Returns the warning for certificates that get fewer days than asked for, if they do. */
export function shortTermWarning(
  issuer: Certificate,
  days: number,
  nowMillis: number,
): string | undefined {
  if (issuer.notAfterMillis >= nowMillis + days * DAY - BACKDATING_MILLIS) {
    return undefined;
  }
  return `an authority expires on ${dayText(issuer.notAfterMillis)}, so its certificates expire then too, in less than ${counted(days, 'day')}`;
}

const newKeys = (): { publicKey: KeyObject; privateKey: KeyObject } =>
  generateKeyPairSync('ec', { namedCurve: 'P-256' });

export function newAuthority(
  commonName: string,
  days: number,
  nowMillis: number,
): SigningAuthority {
  const { publicKey, privateKey: key } = newKeys();
  const name = { commonName };
  const der = issueCertificate({
    ...newTerm(days, nowMillis),
    subject: name,
    publicKey,
    issuer: { name, key },
    isCa: true,
    keyUsage: KeyUsage.certSign | KeyUsage.crlSign | KeyUsage.digitalSignature,
    extendedKeyUsage: [],
    names: [],
  });
  return { certificate: parseCertificate(der), key, intermediates: [] };
}

/**
 * @throws ToolError unless the first certificate is that of an authority and matches the private
 *   key
 */
export async function readAuthority(files: AuthorityFiles): Promise<SigningAuthority> {
  const { name, pem, certificates } = await readPemFile(files.certFile, true);
  const keyFile = await readPemFile(files.keyFile, true);
  try {
    loadKeyPair(pem, keyFile.pem);
  } catch (error) {
    throw new ToolError('failed', `${name} and ${keyFile.name}: ${errorMessage(error)}`);
  }
  const [certificate] = certificates;
  if (certificate === undefined || !isAuthority(certificate)) {
    throw new ToolError('failed', `${name} is not the certificate of an authority`);
  }
  const intermediates = certificates.filter((each) => !isSelfIssued(each));
  return { certificate, key: loadPrivateKey(keyFile.pem), intermediates };
}

/**
 * Makes a key and its certificate. The certificate of a server is also valid for a client, because
 * members connect to each other, and etcd's JSON gateway connects to its own member.
 * @throws ToolError if members would not accept the certificate
 */
export function issue(
  issuer: Authority,
  { commonName, names }: Holder,
  days: number,
  nowMillis: number,
): Issued {
  const { publicKey, privateKey: key } = newKeys();
  const { serverAuth, clientAuth } = ExtendedKeyUsage;
  const der = issueCertificate({
    ...newTerm(days, nowMillis, issuer.certificate),
    subject: { commonName: commonName.slice(0, MAX_COMMON_NAME) },
    publicKey,
    issuer,
    isCa: false,
    keyUsage: KeyUsage.digitalSignature,
    extendedKeyUsage: names.length > 0 ? [serverAuth, clientAuth] : [clientAuth],
    names,
  });
  const certificate = parseCertificate(der);
  requireAccepted(`the certificate "${commonName}"`, certificate, issuer.certificate, nowMillis);
  return { certificate, key };
}

/**
 * Verifies a new certificate as a member will, for each of its purposes. The authority may have
 * expired, or be restricted to other names or purposes.
 * @throws ToolError
 */
export function requireAccepted(
  what: string,
  certificate: Certificate,
  issuer: Certificate,
  nowMillis: number,
): void {
  if (issuer.notAfterMillis < nowMillis) {
    const message = `the authority of ${what} expired on ${dayText(issuer.notAfterMillis)}`;
    throw new ToolError('failed', message);
  }
  const roots = new CertificatePool([issuer]);
  const usages = certificate.extendedKeyUsages;
  for (const purpose of Object.values(CertificatePurpose)) {
    if (usages.length > 0 && !usages.includes(purpose)) continue;
    try {
      verifyCertificate(certificate, [], { roots, purpose, nowMillis });
    } catch (error) {
      if (!(error instanceof CertificateError)) throw error;
      throw new ToolError('failed', `members would refuse ${what}: ${error.reason}`);
    }
  }
}
