import { createHash, type KeyObject, sign } from 'node:crypto';
import { AsnConvert, OctetString } from '@peculiar/asn1-schema';
import * as x509 from '@peculiar/asn1-x509';
import type { Certificate } from './certificate.js';
import { parseIp } from './ip-address.js';

/** Bits of the key usage extension (RFC 5280, section 4.2.1.3). */
export const KeyUsage = {
  digitalSignature: x509.KeyUsageFlags.digitalSignature,
  keyEncipherment: x509.KeyUsageFlags.keyEncipherment,
  certSign: x509.KeyUsageFlags.keyCertSign,
  crlSign: x509.KeyUsageFlags.cRLSign,
} as const;

/** Object identifiers of the extended key usages for TLS. */
export const ExtendedKeyUsage = {
  serverAuth: x509.id_kp_serverAuth,
  clientAuth: x509.id_kp_clientAuth,
} as const;

export interface DistinguishedName {
  readonly organization?: string;
  readonly commonName?: string;
}

/** A certificate authority: its certificate and its private key. */
export interface Authority {
  readonly certificate: Certificate;
  readonly key: KeyObject;
}

/** The fields that change when a certificate is renewed. */
export interface CertificateTerm {
  /** The serial number: positive, big-endian and at most 20 bytes long. */
  readonly serial: Uint8Array;
  readonly notBeforeMillis: number;
  readonly notAfterMillis: number;
}

/** The contents of a certificate. */
export interface CertificateRequest extends CertificateTerm {
  readonly subject: DistinguishedName;
  readonly publicKey: KeyObject;
  /** The issuer. For a self-signed certificate, pass the certificate's own subject and key. */
  readonly issuer: Authority | { readonly name: DistinguishedName; readonly key: KeyObject };
  readonly isCa: boolean;
  /** Combination of {@link KeyUsage} bits. */
  readonly keyUsage: number;
  readonly extendedKeyUsage: readonly string[];
  /** Host names and IP addresses. */
  readonly names: readonly string[];
}

interface SignatureScheme {
  readonly id: string;
  readonly hash: string | null;
}

/** By the curve or the type of the key. Some TLS libraries accept only the hash of a curve's size. */
const SCHEMES: Readonly<Record<string, SignatureScheme>> = {
  prime256v1: { id: '1.2.840.10045.4.3.2', hash: 'sha256' },
  secp384r1: { id: '1.2.840.10045.4.3.3', hash: 'sha384' },
  secp521r1: { id: '1.2.840.10045.4.3.4', hash: 'sha512' },
  rsa: { id: '1.2.840.113549.1.1.11', hash: 'sha256' },
  ed25519: { id: '1.3.101.112', hash: null },
};

const KEY_ID_BYTES = 20;

/**
 * Issues an X.509 version 3 certificate, in DER.
 * @throws Error if the issuer's key is of an unsupported type
 */
export function issueCertificate(request: CertificateRequest): Buffer {
  const { issuer } = request;
  const subjectPublicKeyInfo = AsnConvert.parse(
    request.publicKey.export({ type: 'spki', format: 'der' }),
    x509.SubjectPublicKeyInfo,
  );
  const all = extensions(request);
  if (request.isCa) all.push(subjectKeyId(subjectPublicKeyInfo));
  const contents = { subject: x509Name(request.subject), subjectPublicKeyInfo };
  return signed(contents, all, issuer, request);
}

/**
 * Issues a certificate again, in DER: the same subject, key and extensions for a new term.
 * @throws Error if the issuer's key is of an unsupported type
 */
export function reissueCertificate(
  { raw }: Certificate,
  issuer: Authority,
  term: CertificateTerm,
): Buffer {
  const { tbsCertificate } = AsnConvert.parse(raw, x509.Certificate);
  const { subject, subjectPublicKeyInfo, extensions = [] } = tbsCertificate;
  // This extension may name the serial number of an earlier certificate of the issuer.
  const kept = [...extensions].filter(({ extnID }) => extnID !== x509.id_ce_authorityKeyIdentifier);
  return signed({ subject, subjectPublicKeyInfo }, kept, issuer, term);
}

function signed(
  contents: Pick<x509.TBSCertificate, 'subject' | 'subjectPublicKeyInfo'>,
  extensions: readonly x509.Extension[],
  issuer: CertificateRequest['issuer'],
  term: CertificateTerm,
): Buffer {
  const signatureAlgorithm = signatureAlgorithmOf(issuer.key);
  const isNamed = 'name' in issuer;
  const all = [...extensions, ...(isNamed ? [] : authorityKeyId(issuer.certificate))];
  const tbsCertificate = new x509.TBSCertificate({
    ...contents,
    version: x509.Version.v3,
    serialNumber: positiveInteger(term.serial),
    signature: signatureAlgorithm,
    issuer: isNamed
      ? x509Name(issuer.name)
      : AsnConvert.parse(issuer.certificate.rawSubject, x509.Name),
    validity: new x509.Validity({
      notBefore: new Date(term.notBeforeMillis),
      notAfter: new Date(term.notAfterMillis),
    }),
    ...(all.length > 0 && { extensions: new x509.Extensions(all) }),
  });
  const signatureValue = signatureOf(tbsCertificate, issuer.key);
  const certificate = new x509.Certificate({ tbsCertificate, signatureAlgorithm, signatureValue });
  return Buffer.from(AsnConvert.serialize(certificate));
}

function schemeOf(key: KeyObject): SignatureScheme {
  const type = key.asymmetricKeyDetails?.namedCurve ?? key.asymmetricKeyType ?? '';
  const scheme = SCHEMES[type];
  if (scheme === undefined) throw new Error(`cannot sign with a key of the type ${type}`);
  return scheme;
}

/** Returns the algorithm that {@link signatureOf} uses with this key. */
export function signatureAlgorithmOf(key: KeyObject): x509.AlgorithmIdentifier {
  const parameters = key.asymmetricKeyType === 'rsa' ? { parameters: null } : {};
  return new x509.AlgorithmIdentifier({ algorithm: schemeOf(key).id, ...parameters });
}

/** Signs the body of a certificate or revocation list. */
export function signatureOf(body: object, key: KeyObject): ArrayBuffer {
  const bytes = Buffer.from(AsnConvert.serialize(body));
  return Uint8Array.from(sign(schemeOf(key).hash, bytes, key)).buffer;
}

/** The first method of RFC 7093, section 2. */
function subjectKeyId({ subjectPublicKey }: x509.SubjectPublicKeyInfo): x509.Extension {
  const hash = createHash('sha256').update(Buffer.from(subjectPublicKey)).digest();
  const id = new x509.SubjectKeyIdentifier(Uint8Array.from(hash.subarray(0, KEY_ID_BYTES)));
  return extension(x509.id_ce_subjectKeyIdentifier, false, id);
}

function authorityKeyId({ subjectKeyId }: Certificate): x509.Extension[] {
  if (subjectKeyId.length === 0) return [];
  const keyIdentifier = new x509.KeyIdentifier(Uint8Array.from(subjectKeyId));
  const id = new x509.AuthorityKeyIdentifier({ keyIdentifier });
  return [extension(x509.id_ce_authorityKeyIdentifier, false, id)];
}

/** Returns the shortest form of a big-endian number in which the sign bit is 0. */
export function positiveInteger(bytes: Uint8Array): ArrayBuffer {
  const padded = Uint8Array.of(0, ...bytes);
  let start = 0;
  while (padded[start] === 0 && (padded[start + 1] ?? 0x80) < 0x80) start++;
  return padded.slice(start).buffer;
}

export function x509Name({ organization, commonName }: DistinguishedName): x509.Name {
  const part = (type: string, utf8String: string | undefined): x509.RelativeDistinguishedName[] => {
    if (utf8String === undefined) return [];
    const value = new x509.AttributeValue({ utf8String });
    return [new x509.RelativeDistinguishedName([new x509.AttributeTypeAndValue({ type, value })])];
  };
  return new x509.Name([...part('2.5.4.10', organization), ...part('2.5.4.3', commonName)]);
}

function extensions(request: CertificateRequest): x509.Extension[] {
  const { isCa, keyUsage, extendedKeyUsage, names } = request;
  const all = [
    extension(x509.id_ce_keyUsage, true, new x509.KeyUsage(keyUsage)),
    extension(x509.id_ce_basicConstraints, true, new x509.BasicConstraints({ cA: isCa })),
  ];
  if (extendedKeyUsage.length > 0) {
    const usages = new x509.ExtendedKeyUsage([...extendedKeyUsage]);
    all.push(extension(x509.id_ce_extKeyUsage, false, usages));
  }
  if (names.length > 0) {
    const alternatives = new x509.SubjectAlternativeName(names.map(alternativeName));
    all.push(extension(x509.id_ce_subjectAltName, false, alternatives));
  }
  return all;
}

function extension(extnID: string, critical: boolean, value: object): x509.Extension {
  const extnValue = new OctetString(AsnConvert.serialize(value));
  return new x509.Extension({ extnID, critical, extnValue });
}

function alternativeName(name: string): x509.GeneralName {
  const address = parseIp(name);
  if (address === undefined) return new x509.GeneralName({ dNSName: name });
  // The library does not understand the dotted end of `::ffff:192.0.2.1`.
  const groups = address.toString('hex').replace(/.{4}(?!$)/g, '$&:');
  return new x509.GeneralName({ iPAddress: name.includes(':') ? groups : name });
}

/** Encodes the key as `EC PRIVATE KEY` in PEM, as Go's tools do. */
export function ecKeyPem(key: KeyObject): string {
  return key.export({ type: 'sec1', format: 'pem' }).toString();
}
