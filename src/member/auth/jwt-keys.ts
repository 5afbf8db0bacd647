import { createPrivateKey, createPublicKey, createSecretKey, type KeyObject } from 'node:crypto';
import type { JwtAlgorithm, JwtKeyKind } from './jwt-algorithms.js';

/** The keys that sign and verify tokens. Without a signing key the server only verifies. */
export interface JwtKeys {
  readonly signing: KeyObject | undefined;
  readonly verifying: KeyObject;
}

/** Names of the key kinds in the error messages of etcd's JWT library. */
const KEY_NAMES: Readonly<Record<Exclude<JwtKeyKind, 'hmac'>, string>> = {
  rsa: 'RSA',
  ec: 'ECDSA',
  ed25519: 'Ed25519',
};
const NOT_PEM = 'invalid key: Key must be a PEM encoded PKCS1 or PKCS8 key';

/**
 * Parses the key files of `--auth-token=jwt`.
 * @param publicFile the file's contents: a public key or a certificate in PEM format, or empty
 * @param privateFile the file's contents: a private key in PEM format, the raw secret for HMAC, or
 *   empty
 * @throws Error if a key is invalid (with etcd's text) or if an EC key is on the wrong curve
 */
export function readJwtKeys(
  algorithm: JwtAlgorithm,
  publicFile: Buffer,
  privateFile: Buffer,
): JwtKeys {
  if (algorithm.keyKind === 'hmac') {
    if (privateFile.length === 0) throw new Error('auth: missing key data');
    const secret = createSecretKey(privateFile);
    return { signing: secret, verifying: secret };
  }
  const signing =
    privateFile.length === 0 ? undefined : parseKey(algorithm, privateFile, 'private');
  const given = publicFile.length === 0 ? undefined : parseKey(algorithm, publicFile, 'public');
  if (signing === undefined) {
    if (given === undefined) throw new Error('auth: missing key data');
    return { signing: undefined, verifying: given };
  }
  const verifying = createPublicKey(signing);
  if (given !== undefined && !given.equals(verifying)) {
    throw new Error("auth: public and private keys don't match");
  }
  return { signing, verifying };
}

function parseKey(algorithm: JwtAlgorithm, pem: Buffer, side: 'public' | 'private'): KeyObject {
  const { keyKind, curve, name } = algorithm;
  if (keyKind === 'hmac') throw new TypeError('parseKey does not support HMAC keys');
  if (!pem.includes('-----BEGIN ')) throw new Error(NOT_PEM);
  const wrong = `key is not a valid ${KEY_NAMES[keyKind]} ${side} key`;
  const key = parsePem(pem, side, wrong);
  if (key.asymmetricKeyType !== keyKind) throw new Error(wrong);
  const actual = key.asymmetricKeyDetails?.namedCurve;
  // etcd starts with such a key, and then every login fails. Refuse the key at startup instead.
  if (curve !== undefined && actual !== curve) {
    throw new Error(`${wrong} for ${name}: it is on curve ${actual}, not ${curve}`);
  }
  return key;
}

function parsePem(pem: Buffer, side: 'public' | 'private', wrong: string): KeyObject {
  try {
    // A private key contains the public key, but `pub-key` must name a file
    // with a public key or a certificate.
    if (side === 'public' && pem.includes('PRIVATE KEY-----')) throw new Error(wrong);
    return side === 'private' ? createPrivateKey(pem) : createPublicKey(pem);
  } catch (cause) {
    throw new Error(wrong, { cause });
  }
}
