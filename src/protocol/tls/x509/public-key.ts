import { createPublicKey, type KeyObject } from 'node:crypto';
import { type DerElement, DerReader, DerTag, objectIdentifierText } from './der.js';

/** Key types, named as in Go. `other` stands for all types that are not supported. */
export type KeyKind = 'RSA' | 'ECDSA' | 'Ed25519' | 'other';

export interface PublicKey {
  readonly kind: KeyKind;
  /** Length of an RSA key in bits, or 0 for other keys. */
  readonly rsaBits: number;
  /** The algorithm and the key in DER. */
  readonly raw: Buffer;
}

const RSA = '1.2.840.113549.1.1.1';
const ECDSA = '1.2.840.10045.2.1';
const ED25519 = '1.3.101.112';

/** P-224, P-256, P-384 and P-521. */
const CURVES = ['1.3.132.0.33', '1.2.840.10045.3.1.7', '1.3.132.0.34', '1.3.132.0.35'];

const NULL = Buffer.from('0500', 'hex');

/** @throws Error with Go's text */
export function parsePublicKey({ raw, contents }: DerElement): PublicKey {
  const fields = new DerReader(contents);
  const algorithm = new DerReader(
    fields.need(DerTag.sequence, 'x509: malformed public key algorithm identifier').contents,
  );
  const type = objectIdentifierText(
    algorithm.need(DerTag.objectIdentifier, 'x509: malformed OID').contents,
  );
  const parameters = algorithm.read();
  const bits = fields.need(DerTag.bitString, 'x509: malformed subjectPublicKey').contents;
  const key = bits.subarray(1);
  if (type === RSA) {
    if (!parameters?.raw.equals(NULL)) throw new Error('x509: RSA key missing NULL parameters');
    return { kind: 'RSA', rsaBits: modulusBits(key), raw };
  }
  if (type === ECDSA) {
    if (parameters?.tag !== DerTag.objectIdentifier) {
      throw new Error('x509: invalid ECDSA parameters');
    }
    const curve = objectIdentifierText(parameters.contents);
    if (curve === undefined || !CURVES.includes(curve)) {
      throw new Error('x509: unsupported elliptic curve');
    }
    return { kind: 'ECDSA', rsaBits: 0, raw };
  }
  if (type === ED25519) {
    if (parameters !== undefined) {
      throw new Error('x509: Ed25519 key encoded with illegal parameters');
    }
    if (key.length !== 32) throw new Error('x509: wrong Ed25519 public key size');
    return { kind: 'Ed25519', rsaBits: 0, raw };
  }
  return { kind: 'other', rsaBits: 0, raw };
}

function modulusBits(key: Buffer): number {
  const problem = 'x509: invalid RSA public key';
  const numbers = new DerReader(new DerReader(key).need(DerTag.sequence, problem).contents);
  const { contents } = numbers.need(DerTag.integer, 'x509: invalid RSA modulus');
  numbers.need(DerTag.integer, 'x509: invalid RSA public exponent');
  const start = contents.findIndex((byte) => byte !== 0);
  const first = contents[start];
  if (first === undefined || (contents[0] ?? 0) >= 0x80) {
    throw new Error('x509: RSA modulus is not a positive number');
  }
  return (contents.length - start) * 8 - (Math.clz32(first) - 24);
}

const objects = new WeakMap<PublicKey, KeyObject>();

/** Returns the key as a node:crypto KeyObject. The object is created only once. */
export function keyObjectOf(key: PublicKey): KeyObject {
  const known = objects.get(key);
  if (known !== undefined) return known;
  const made = createPublicKey({ key: key.raw, format: 'der', type: 'spki' });
  objects.set(key, made);
  return made;
}
