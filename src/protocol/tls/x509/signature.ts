import { constants, verify } from 'node:crypto';
import type { Certificate } from './certificate.js';
import { type KeyKind, keyObjectOf } from './public-key.js';
import type { SignatureAlgorithm } from './signature-algorithm.js';

/** Minimum RSA key length. Shorter keys are insecure. */
const MIN_RSA_BITS = 1024;

const INSECURE_HASHES: readonly (string | undefined)[] = ['md5', 'sha1'];

const CANNOT_SIGN =
  'x509: invalid signature: parent certificate cannot sign this kind of certificate';
const UNSUPPORTED = 'x509: cannot verify signature: algorithm unimplemented';
const KEY_USAGE_CERT_SIGN = 0x04;

const GO_KEY_TYPES: Readonly<Record<KeyKind, string>> = {
  RSA: '*rsa.PublicKey',
  ECDSA: '*ecdsa.PublicKey',
  Ed25519: 'ed25519.PublicKey',
  other: 'unknown',
};

/**
 * Checks that `parent` has signed `child`. Returns Go's error text, or undefined if the signature
 * is valid. Signatures with MD5 or SHA-1 are rejected.
 */
export function signatureProblem(child: Certificate, parent: Certificate): string | undefined {
  const mayNotSign = parent.isCa === undefined ? parent.version === 3 : !parent.isCa;
  if (mayNotSign) return CANNOT_SIGN;
  if (parent.keyUsage !== 0 && (parent.keyUsage & KEY_USAGE_CERT_SIGN) === 0) return CANNOT_SIGN;
  const { signatureAlgorithm: used } = child;
  const { publicKey } = parent;
  if (used === undefined || publicKey.kind === 'other') return UNSUPPORTED;
  if (INSECURE_HASHES.includes(used.hash)) {
    return `x509: cannot verify signature: insecure algorithm ${used.name}`;
  }
  if (used.kind !== publicKey.kind) {
    return `x509: signature algorithm specifies an ${used.kind} public key, but have public key of type ${GO_KEY_TYPES[publicKey.kind]}`;
  }
  const weakness = keyWeakness(publicKey.rsaBits);
  if (used.kind === 'RSA' && weakness !== undefined) return weakness;
  return isSigned(child, parent, used) ? undefined : FAILURES[used.kind];
}

const FAILURES: Readonly<Record<KeyKind, string>> = {
  RSA: 'crypto/rsa: verification error',
  ECDSA: 'x509: ECDSA verification failure',
  Ed25519: 'x509: Ed25519 verification failure',
  other: UNSUPPORTED,
};

/** Returns why an RSA key of this length must not be used, or undefined if it is long enough. */
export function keyWeakness(rsaBits: number): string | undefined {
  if (rsaBits >= MIN_RSA_BITS) return undefined;
  return `crypto/rsa: ${rsaBits}-bit keys are insecure (see https://go.dev/pkg/crypto/rsa#hdr-Minimum_key_size)`;
}

/** Cache of valid signatures: for each certificate, the parents that signed it. */
const signed = new WeakMap<Certificate, WeakSet<Certificate>>();

function isSigned(
  child: Certificate,
  parent: Certificate,
  { hash, saltLength }: SignatureAlgorithm,
): boolean {
  if (signed.get(child)?.has(parent)) return true;
  const key = keyObjectOf(parent.publicKey);
  const padding = saltLength === 0 ? {} : { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength };
  if (!verify(hash, child.signedPart, { key, ...padding }, child.signature)) return false;
  const parents = signed.get(child) ?? new WeakSet();
  signed.set(child, parents.add(parent));
  return true;
}
