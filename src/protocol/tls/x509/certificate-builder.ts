import { type KeyObject, sign } from 'node:crypto';
import { AsnConvert, OctetString } from '@peculiar/asn1-schema';
import * as x509 from '@peculiar/asn1-x509';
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

/** The contents of a certificate. */
export interface CertificateRequest {
  readonly subject: DistinguishedName;
  readonly publicKey: KeyObject;
  /** The issuer. For a self-signed certificate, pass the certificate's own subject and key. */
  readonly issuer: { readonly name: DistinguishedName; readonly key: KeyObject };
  /** The serial number: positive, big-endian and at most 20 bytes long. */
  readonly serial: Uint8Array;
  readonly notBeforeMillis: number;
  readonly notAfterMillis: number;
  readonly isCa: boolean;
  /** Combination of {@link KeyUsage} bits. */
  readonly keyUsage: number;
  readonly extendedKeyUsage: readonly string[];
  /** Host names and IP addresses. */
  readonly names: readonly string[];
}

/** ECDSA with SHA-512, which {@link signatureOf} uses. */
export const SIGNATURE_ALGORITHM = new x509.AlgorithmIdentifier({
  algorithm: '1.2.840.10045.4.3.4',
});

/**
 * Issues an X.509 version 3 certificate, in DER.
 * @param request the issuer's key must be an elliptic-curve key
 */
export function issueCertificate(request: CertificateRequest): Buffer {
  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    serialNumber: positiveInteger(request.serial),
    signature: SIGNATURE_ALGORITHM,
    issuer: x509Name(request.issuer.name),
    validity: new x509.Validity({
      notBefore: new Date(request.notBeforeMillis),
      notAfter: new Date(request.notAfterMillis),
    }),
    subject: x509Name(request.subject),
    subjectPublicKeyInfo: AsnConvert.parse(
      request.publicKey.export({ type: 'spki', format: 'der' }),
      x509.SubjectPublicKeyInfo,
    ),
    extensions: new x509.Extensions(extensions(request)),
  });
  const certificate = new x509.Certificate({
    tbsCertificate,
    signatureAlgorithm: SIGNATURE_ALGORITHM,
    signatureValue: signatureOf(tbsCertificate, request.issuer.key),
  });
  return Buffer.from(AsnConvert.serialize(certificate));
}

/** Signs the body of a certificate or revocation list. */
export function signatureOf(body: object, key: KeyObject): ArrayBuffer {
  return Uint8Array.from(sign('sha512', Buffer.from(AsnConvert.serialize(body)), key)).buffer;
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
