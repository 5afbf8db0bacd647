import { DerReader, DerTag, objectIdentifierText } from './der.js';
import type { KeyKind } from './public-key.js';

export interface SignatureAlgorithm {
  /** Name of the algorithm in Go. */
  readonly name: string;
  readonly kind: KeyKind;
  /** Name of the hash in node:crypto, or undefined if the message is signed without hashing. */
  readonly hash: string | undefined;
  /** Salt length of an RSA-PSS signature, or 0 for other signatures. */
  readonly saltLength: number;
}

const algorithm = (
  name: string,
  kind: KeyKind,
  hash: string | undefined,
  saltLength = 0,
): SignatureAlgorithm => ({ name, kind, hash, saltLength });

const ALGORITHMS: Readonly<Record<string, SignatureAlgorithm>> = {
  '1.2.840.113549.1.1.4': algorithm('MD5-RSA', 'RSA', 'md5'),
  '1.2.840.113549.1.1.5': algorithm('SHA1-RSA', 'RSA', 'sha1'),
  '1.3.14.3.2.29': algorithm('SHA1-RSA', 'RSA', 'sha1'),
  '1.2.840.113549.1.1.11': algorithm('SHA256-RSA', 'RSA', 'sha256'),
  '1.2.840.113549.1.1.12': algorithm('SHA384-RSA', 'RSA', 'sha384'),
  '1.2.840.113549.1.1.13': algorithm('SHA512-RSA', 'RSA', 'sha512'),
  '1.2.840.10045.4.1': algorithm('ECDSA-SHA1', 'ECDSA', 'sha1'),
  '1.2.840.10045.4.3.2': algorithm('ECDSA-SHA256', 'ECDSA', 'sha256'),
  '1.2.840.10045.4.3.3': algorithm('ECDSA-SHA384', 'ECDSA', 'sha384'),
  '1.2.840.10045.4.3.4': algorithm('ECDSA-SHA512', 'ECDSA', 'sha512'),
  '1.3.101.112': algorithm('Ed25519', 'Ed25519', undefined),
};

const RSA_PSS = '1.2.840.113549.1.1.10';
const MASK_GENERATION = '1.2.840.113549.1.1.8';

/**
 * Maps the object identifier of a hash to its RSA-PSS algorithm. The salt must be as long as the
 * hash.
 */
const PSS_ALGORITHMS: Readonly<Record<string, SignatureAlgorithm>> = {
  '2.16.840.1.101.3.4.2.1': algorithm('SHA256-RSAPSS', 'RSA', 'sha256', 32),
  '2.16.840.1.101.3.4.2.2': algorithm('SHA384-RSAPSS', 'RSA', 'sha384', 48),
  '2.16.840.1.101.3.4.2.3': algorithm('SHA512-RSAPSS', 'RSA', 'sha512', 64),
};

/**
 * Returns the signature algorithm from the contents of an algorithm identifier, or undefined if it
 * is not supported.
 *
 * @throws Error with Go's text if the identifier is malformed
 */
export function signatureAlgorithm(identifier: Buffer): SignatureAlgorithm | undefined {
  const fields = new DerReader(identifier);
  const type = typeOf(fields);
  if (type === undefined) throw new Error('x509: malformed OID');
  if (type === RSA_PSS) return pssAlgorithm(fields);
  return Object.hasOwn(ALGORITHMS, type) ? ALGORITHMS[type] : undefined;
}

function typeOf(fields: DerReader): string | undefined {
  const element = fields.read(DerTag.objectIdentifier);
  return element && objectIdentifierText(element.contents);
}

/**
 * Parses RSA-PSS parameters. Accepts only the combinations that Go supports: the same hash for the
 * message and the mask, and a salt as long as that hash.
 */
function pssAlgorithm(fields: DerReader): SignatureAlgorithm | undefined {
  const parameters = fields.read(DerTag.sequence);
  if (parameters === undefined) return undefined;
  const parts = new DerReader(parameters.contents);
  const hash = typeOf(within(within(parts, 0xa0), DerTag.sequence));
  const mask = within(within(parts, 0xa1), DerTag.sequence);
  const isMask = typeOf(mask) === MASK_GENERATION;
  const maskHash = typeOf(within(mask, DerTag.sequence));
  const salt = within(parts, 0xa2).read(DerTag.integer)?.contents;
  const found =
    hash !== undefined && Object.hasOwn(PSS_ALGORITHMS, hash) ? PSS_ALGORITHMS[hash] : undefined;
  const isKnown =
    isMask && maskHash === hash && salt?.length === 1 && salt[0] === found?.saltLength;
  return isKnown && parts.isEmpty ? found : undefined;
}

function within(parent: DerReader, tag: number): DerReader {
  return new DerReader(parent.read(tag)?.contents ?? Buffer.alloc(0));
}
