import {
  type CertificatePolicies,
  parseInhibitAnyPolicy,
  parsePolicies,
  parsePolicyConstraints,
  parsePolicyMappings,
} from './certificate-policies.js';
import { DerReader, DerTag, objectIdentifierText } from './der.js';
import { isAscii } from './distinguished-name.js';
import { type NameConstraints, parseNameConstraints } from './name-constraints.js';

/** The extensions of a certificate (RFC 5280, section 4.2). */
export interface CertificateExtensions extends CertificatePolicies {
  /** Undefined if the certificate has no basic constraints. */
  readonly isCa: boolean | undefined;
  /** Maximum number of intermediate CAs below this certificate; -1: unlimited. */
  readonly maxPathLength: number;
  /**
   * Bits of the key usage extension: `digitalSignature` is 0x80, `encipherOnly` is 0x01 and
   * `decipherOnly` is 0x100. 0: unrestricted.
   */
  readonly keyUsage: number;
  /** Object identifiers of the allowed purposes. Empty: unrestricted. */
  readonly extendedKeyUsages: readonly string[];
  /** The encoded subject alternative name extension, or undefined if it is absent. */
  readonly rawAlternativeNames: Buffer | undefined;
  readonly dnsNames: readonly string[];
  /** Addresses of 4 or 16 bytes. */
  readonly ipAddresses: readonly Buffer[];
  readonly emailAddresses: readonly string[];
  readonly uris: readonly string[];
  /** Empty if the certificate has none. */
  readonly subjectKeyId: Buffer;
  readonly authorityKeyId: Buffer;
  readonly nameConstraints: NameConstraints | undefined;
  /** Whether there is a critical extension that this code does not support. */
  readonly hasUnhandledCritical: boolean;
}

type Draft = { -readonly [Key in keyof CertificateExtensions]: CertificateExtensions[Key] };

const NOTHING = Buffer.alloc(0);

export const NO_EXTENSIONS: CertificateExtensions = {
  isCa: undefined,
  maxPathLength: -1,
  keyUsage: 0,
  extendedKeyUsages: [],
  rawAlternativeNames: undefined,
  dnsNames: [],
  ipAddresses: [],
  emailAddresses: [],
  uris: [],
  subjectKeyId: NOTHING,
  authorityKeyId: NOTHING,
  nameConstraints: undefined,
  hasUnhandledCritical: false,
  policies: [],
  policyMappings: [],
  requireExplicitPolicy: undefined,
  inhibitPolicyMapping: undefined,
  inhibitAnyPolicy: undefined,
};

/** Reads an extension into the draft. Returns false if the extension counts as unsupported. */
type ExtensionReader = (draft: Draft, value: Buffer, isCritical: boolean) => boolean;

/** Creates a reader for an extension that sets a few fields of the draft. */
const fields =
  (read: (value: Buffer) => Partial<Draft>): ExtensionReader =>
  (draft, value) => {
    Object.assign(draft, read(value));
    return true;
  };

const READERS: Readonly<Record<string, ExtensionReader>> = {
  '2.5.29.14': readSubjectKeyId,
  '2.5.29.15': readKeyUsage,
  '2.5.29.17': readAlternativeNames,
  '2.5.29.19': readBasicConstraints,
  '2.5.29.30': readNameConstraints,
  // CRL distribution points. The revocation lists are not downloaded.
  '2.5.29.31': fields(() => ({})),
  '2.5.29.32': fields((value) => ({ policies: parsePolicies(value) })),
  '2.5.29.33': fields((value) => ({ policyMappings: parsePolicyMappings(value) })),
  '2.5.29.35': readAuthorityKeyId,
  '2.5.29.36': fields(parsePolicyConstraints),
  '2.5.29.37': readExtendedKeyUsage,
  '2.5.29.54': fields((value) => ({ inhibitAnyPolicy: parseInhibitAnyPolicy(value) })),
  '1.3.6.1.5.5.7.1.1': readAuthorityAccess,
};

/**
 * @param contents contents of the sequence of extensions
 * @throws Error with Go's text
 */
export function parseExtensions(contents: Buffer): CertificateExtensions {
  const draft: Draft = { ...NO_EXTENSIONS };
  const seen = new Set<string>();
  const list = new DerReader(contents);
  while (!list.isEmpty) {
    const fields = new DerReader(list.need(DerTag.sequence, 'x509: malformed extension').contents);
    const type = objectIdentifierText(
      fields.need(DerTag.objectIdentifier, 'x509: malformed extension OID field').contents,
    );
    if (type === undefined) throw new Error('x509: malformed extension OID field');
    const isCritical = readBoolean(fields, 'x509: malformed extension critical field');
    const { contents: value } = fields.need(
      DerTag.octetString,
      'x509: malformed extension value field',
    );
    if (seen.has(type)) {
      throw new Error(`x509: certificate contains duplicate extension with OID "${type}"`);
    }
    seen.add(type);
    const read = Object.hasOwn(READERS, type) ? READERS[type] : undefined;
    const isUnderstood = read?.(draft, value, isCritical) ?? false;
    if (isCritical && !isUnderstood) draft.hasUnhandledCritical = true;
  }
  return draft;
}

/** Reads an optional boolean. The default is false. */
function readBoolean(fields: DerReader, problem: string): boolean {
  if (!fields.isNext(DerTag.boolean)) return false;
  const value = fields.need(DerTag.boolean, problem).contents;
  if (value.length !== 1 || (value[0] !== 0 && value[0] !== 0xff)) throw new Error(problem);
  return value[0] !== 0;
}

function readKeyUsage(draft: Draft, value: Buffer): boolean {
  const bits = new DerReader(value).need(DerTag.bitString, 'x509: invalid key usage').contents;
  if (bits.length === 0) throw new Error('x509: invalid key usage');
  // Include the ninth bit (decipherOnly), because a certificate with only this bit is restricted
  // too.
  draft.keyUsage = (bits[1] ?? 0) | (((bits[2] ?? 0) & 0x80) << 1);
  return true;
}

function readBasicConstraints(draft: Draft, value: Buffer): boolean {
  const problem = 'x509: invalid basic constraints';
  const fields = new DerReader(new DerReader(value).need(DerTag.sequence, problem).contents);
  draft.isCa = readBoolean(fields, problem);
  if (fields.isNext(DerTag.integer)) {
    const length = fields.need(DerTag.integer, problem).contents;
    if (length.length === 0 || length.length > 6 || (length[0] ?? 0) >= 0x80) {
      throw new Error(problem);
    }
    draft.maxPathLength = length.readUIntBE(0, length.length);
  }
  return true;
}

function readExtendedKeyUsage(draft: Draft, value: Buffer): boolean {
  const problem = 'x509: invalid extended key usages';
  const fields = new DerReader(new DerReader(value).need(DerTag.sequence, problem).contents);
  const usages: string[] = [];
  while (!fields.isEmpty) {
    const usage = objectIdentifierText(fields.need(DerTag.objectIdentifier, problem).contents);
    if (usage === undefined) throw new Error(problem);
    usages.push(usage);
  }
  draft.extendedKeyUsages = usages;
  return true;
}

const GeneralName = { email: 0x81, dns: 0x82, uri: 0x86, ip: 0x87 } as const;

/**
 * Reads email, DNS, URI and IP names and ignores other kinds. Returns false if there is no name of
 * these four kinds.
 */
function readAlternativeNames(draft: Draft, value: Buffer): boolean {
  const fields = new DerReader(
    new DerReader(value).need(DerTag.sequence, 'x509: invalid subject alternative names').contents,
  );
  const texts = { email: [] as string[], dns: [] as string[], uri: [] as string[] };
  const addresses: Buffer[] = [];
  const text = (bytes: Buffer, kind: string): string => {
    const latin1 = bytes.toString('latin1');
    if (!isAscii(latin1)) throw new Error(`x509: SAN ${kind} is malformed`);
    return latin1;
  };
  while (!fields.isEmpty) {
    const name = fields.read();
    if (name === undefined) throw new Error('x509: invalid subject alternative name');
    const { tag, contents } = name;
    if (tag === GeneralName.email) texts.email.push(text(contents, 'rfc822Name'));
    else if (tag === GeneralName.dns) texts.dns.push(text(contents, 'dNSName'));
    else if (tag === GeneralName.uri) {
      texts.uri.push(text(contents, 'uniformResourceIdentifier'));
    } else if (tag === GeneralName.ip) {
      if (contents.length !== 4 && contents.length !== 16) {
        throw new Error(`x509: cannot parse IP address of length ${contents.length}`);
      }
      addresses.push(contents);
    }
  }
  draft.rawAlternativeNames = value;
  draft.dnsNames = texts.dns;
  draft.emailAddresses = texts.email;
  draft.uris = texts.uri;
  draft.ipAddresses = addresses;
  return [texts.dns, texts.email, texts.uri, addresses].some(({ length }) => length > 0);
}

function readNameConstraints(draft: Draft, value: Buffer): boolean {
  draft.nameConstraints = parseNameConstraints(value);
  return !draft.nameConstraints.hasUnknownKinds;
}

function readSubjectKeyId(draft: Draft, value: Buffer, isCritical: boolean): boolean {
  if (isCritical) throw new Error('x509: subject key identifier incorrectly marked critical');
  const problem = 'x509: invalid subject key identifier';
  draft.subjectKeyId = new DerReader(value).need(DerTag.octetString, problem).contents;
  return true;
}

const KEY_ID_TAG = 0x80;

function readAuthorityKeyId(draft: Draft, value: Buffer, isCritical: boolean): boolean {
  if (isCritical) throw new Error('x509: authority key identifier incorrectly marked critical');
  const problem = 'x509: invalid authority key identifier';
  const fields = new DerReader(new DerReader(value).need(DerTag.sequence, problem).contents);
  if (fields.isNext(KEY_ID_TAG)) draft.authorityKeyId = fields.need(KEY_ID_TAG, problem).contents;
  return true;
}

function readAuthorityAccess(_draft: Draft, _value: Buffer, isCritical: boolean): boolean {
  if (isCritical) throw new Error('x509: authority info access incorrectly marked critical');
  return true;
}
