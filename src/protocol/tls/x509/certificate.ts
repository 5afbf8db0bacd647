import {
  type CertificateExtensions,
  NO_EXTENSIONS,
  parseExtensions,
} from './certificate-extensions.js';
import { DerReader, DerTag } from './der.js';
import { type NameParts, parseName } from './distinguished-name.js';
import { type PublicKey, parsePublicKey } from './public-key.js';
import { type SignatureAlgorithm, signatureAlgorithm } from './signature-algorithm.js';

/** The fields of a certificate that are needed to verify it (RFC 5280, section 4.1). */
export interface Certificate extends CertificateExtensions {
  readonly raw: Buffer;
  readonly version: number;
  /** Hexadecimal with two digits per byte and without leading zero bytes. */
  readonly serial: string;
  readonly rawIssuer: Buffer;
  readonly rawSubject: Buffer;
  readonly subject: NameParts;
  readonly notBeforeMillis: number;
  readonly notAfterMillis: number;
  readonly publicKey: PublicKey;
  /** The bytes that the signature covers. */
  readonly signedPart: Buffer;
  readonly signature: Buffer;
  /** Undefined if the algorithm is not supported. */
  readonly signatureAlgorithm: SignatureAlgorithm | undefined;
}

const VERSION_TAG = 0xa0;
const ISSUER_ID_TAG = 0x81;
const SUBJECT_ID_TAG = 0x82;
const EXTENSIONS_TAG = 0xa3;

/**
 * Parses a certificate by the rules of Go's crypto/x509, which are stricter than OpenSSL's.
 *
 * @throws Error with Go's text
 */
export function parseCertificate(der: Buffer): Certificate {
  const input = new DerReader(der);
  const whole = input.need(DerTag.sequence, 'x509: malformed certificate');
  if (!input.isEmpty) throw new Error('x509: trailing data');
  const outer = new DerReader(whole.contents);
  const body = outer.need(DerTag.sequence, 'x509: malformed tbs certificate');
  const inner = new DerReader(body.contents);
  const version = readVersion(inner);
  const serial = readSerial(inner);
  const algorithm = inner.need(DerTag.sequence, 'x509: malformed signature algorithm identifier');
  const repeated = outer.need(DerTag.sequence, 'x509: malformed algorithm identifier');
  if (!repeated.contents.equals(algorithm.contents)) {
    throw new Error("x509: inner and outer signature algorithm identifiers don't match");
  }
  const issuer = inner.need(DerTag.sequence, 'x509: malformed issuer');
  parseName(issuer.contents);
  const validity = new DerReader(inner.need(DerTag.sequence, 'x509: malformed validity').contents);
  const notBeforeMillis = readTime(validity);
  const notAfterMillis = readTime(validity);
  const subject = inner.need(DerTag.sequence, 'x509: malformed issuer');
  const name = parseName(subject.contents);
  const publicKey = parsePublicKey(inner.need(DerTag.sequence, 'x509: malformed spki'));
  const extensions = version > 1 ? readExtensions(inner, version) : NO_EXTENSIONS;
  return {
    ...extensions,
    raw: whole.raw,
    version,
    serial,
    rawIssuer: issuer.raw,
    rawSubject: subject.raw,
    subject: name,
    notBeforeMillis,
    notAfterMillis,
    publicKey,
    signedPart: body.raw,
    signature: bitStringBytes(outer.need(DerTag.bitString, 'x509: malformed signature').contents),
    signatureAlgorithm: signatureAlgorithm(algorithm.contents),
  };
}

/**
 * Returns only the subject, or undefined if the bytes are not a certificate. This is faster than
 * parsing the whole certificate.
 */
export function subjectOf(der: Buffer): Buffer | undefined {
  const whole = new DerReader(der).read(DerTag.sequence);
  const body = whole && new DerReader(whole.contents).read(DerTag.sequence);
  if (body === undefined) return undefined;
  const fields = new DerReader(body.contents);
  if (fields.isNext(VERSION_TAG)) fields.read();
  // Skip the serial number, the algorithm, the issuer and the validity.
  for (let skipped = 0; skipped < 4; skipped++) fields.read();
  return fields.read(DerTag.sequence)?.raw;
}

function readVersion(fields: DerReader): number {
  if (!fields.isNext(VERSION_TAG)) return 1;
  const wrapped = fields.need(VERSION_TAG, 'x509: malformed version');
  const value = new DerReader(wrapped.contents).need(DerTag.integer, 'x509: malformed version');
  const [number = 0xff] = value.contents;
  if (value.contents.length !== 1 || number > 0x7f) throw new Error('x509: malformed version');
  // The encoded number is the version minus one.
  if (number > 2) throw new Error('x509: invalid version');
  return number + 1;
}

function readSerial(fields: DerReader): string {
  const { contents } = fields.need(DerTag.integer, 'x509: malformed serial number');
  const [first, second = 0] = contents;
  const isPadded =
    contents.length > 1 && ((first === 0 && second < 0x80) || (first === 0xff && second >= 0x80));
  if (first === undefined || isPadded) throw new Error('x509: malformed serial number');
  if (first >= 0x80) throw new Error('x509: negative serial number');
  return serialText(contents);
}

/** Converts the contents of a positive integer to the format of {@link Certificate.serial}. */
export function serialText(contents: Buffer): string {
  return contents.toString('hex', contents[0] === 0 ? 1 : 0);
}

const UTC_TIME = /^(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)?(Z|[+-]\d{4})$/;
const GENERALIZED_TIME = /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)(Z|[+-]\d{4})$/;

/** Returns milliseconds since the Unix epoch. */
function readTime(fields: DerReader): number {
  const isShort = fields.isNext(DerTag.utcTime);
  if (!isShort && !fields.isNext(DerTag.generalizedTime)) {
    throw new Error('x509: unsupported time format');
  }
  const problem = `x509: malformed ${isShort ? 'UTCTime' : 'GeneralizedTime'}`;
  const text = fields.read()?.contents.toString('latin1') ?? '';
  const match = (isShort ? UTC_TIME : GENERALIZED_TIME).exec(text);
  if (match === null) throw new Error(problem);
  const [, yearText = '', month, day, hour, minute, second = '00', zone = 'Z'] = match;
  // UTCTime covers the years 1950 to 2049 (RFC 5280, section 4.1.2.5.1).
  const year = isShort ? `${yearText < '50' ? 20 : 19}${yearText}` : yearText;
  const offset = zone === 'Z' ? zone : `${zone.slice(0, 3)}:${zone.slice(3)}`;
  const millis = Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}${offset}`);
  if (Number.isNaN(millis)) throw new Error(problem);
  return millis;
}

function readExtensions(fields: DerReader, version: number): CertificateExtensions {
  if (fields.isNext(ISSUER_ID_TAG)) fields.need(ISSUER_ID_TAG, 'x509: malformed issuerUniqueID');
  if (fields.isNext(SUBJECT_ID_TAG)) {
    fields.need(SUBJECT_ID_TAG, 'x509: malformed subjectUniqueID');
  }
  if (version !== 3 || !fields.isNext(EXTENSIONS_TAG)) return NO_EXTENSIONS;
  const problem = 'x509: malformed extensions';
  const wrapped = fields.need(EXTENSIONS_TAG, problem);
  return parseExtensions(new DerReader(wrapped.contents).need(DerTag.sequence, problem).contents);
}

/** Returns the bytes of a bit string. Signatures always consist of whole bytes. */
function bitStringBytes(contents: Buffer): Buffer {
  if (contents.length === 0 || contents[0] !== 0) throw new Error('x509: malformed signature');
  return contents.subarray(1);
}
