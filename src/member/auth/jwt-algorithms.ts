import type { Algorithm } from 'fast-jwt';

/** The kind of key that an algorithm needs. */
export type JwtKeyKind = 'rsa' | 'ec' | 'ed25519' | 'hmac';

/** A value of the option `sign-method`, and the key that it needs. */
export interface JwtAlgorithm {
  readonly name: Exclude<Algorithm, 'none'>;
  readonly keyKind: JwtKeyKind;
  /** The curve that an EC key must use, as node:crypto names it. */
  readonly curve?: string;
}

/** The values of `sign-method` that etcd accepts (etcd: server/auth/options.go). */
export const JWT_ALGORITHMS: readonly JwtAlgorithm[] = [
  { name: 'RS256', keyKind: 'rsa' },
  { name: 'RS384', keyKind: 'rsa' },
  { name: 'RS512', keyKind: 'rsa' },
  { name: 'PS256', keyKind: 'rsa' },
  { name: 'PS384', keyKind: 'rsa' },
  { name: 'PS512', keyKind: 'rsa' },
  { name: 'ES256', keyKind: 'ec', curve: 'prime256v1' },
  { name: 'ES384', keyKind: 'ec', curve: 'secp384r1' },
  { name: 'ES512', keyKind: 'ec', curve: 'secp521r1' },
  { name: 'EdDSA', keyKind: 'ed25519' },
  { name: 'HS256', keyKind: 'hmac' },
  { name: 'HS384', keyKind: 'hmac' },
  { name: 'HS512', keyKind: 'hmac' },
];
