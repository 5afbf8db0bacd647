import { constants, type KeyObject, verify } from 'node:crypto';
import { createDecoder, createSigner, createVerifier, TokenError } from 'fast-jwt';
import type { Logger } from '../../base/logger.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { etcdError } from '../../protocol/proto/errors.js';
import type { Caller } from './caller.js';
import type { JwtAlgorithm } from './jwt-algorithms.js';
import type { JwtKeys } from './jwt-keys.js';
import type { TokenProvider } from './token-provider.js';

/*
 * Tokens come from `fast-jwt`, because applying a login is synchronous, which rules out `jose`, and
 * `jsonwebtoken` lacks EdDSA.
 */

/**
 * Maximum length of a token in characters. Longer tokens are refused. The tokens that this server
 * issues have a few hundred characters.
 */
const MAX_TOKEN_LENGTH = 16 * 1024;
/** Maximum number of tokens whose signatures need no new check. The oldest is dropped first. */
const MAX_VERIFIED_TOKENS = 1000;

/** The reasons for the log. The library's own messages may quote parts of a token. */
const PROBLEMS: Readonly<Record<string, string>> = {
  [TokenError.codes.invalidAlgorithm]: 'invalid signing method',
  [TokenError.codes.invalidSignature]: 'signature is invalid',
  [TokenError.codes.verifyError]: 'signature is invalid',
  [TokenError.codes.invalidPayload]: 'claims are malformed',
};
const MALFORMED = 'token is malformed';

type Claims = Readonly<Record<string, unknown>>;

export interface JwtTokensOptions {
  readonly algorithm: JwtAlgorithm;
  readonly keys: JwtKeys;
  /** Lifetime of a token, in ms. The time at which it expires is rounded down to whole seconds. */
  readonly ttlMillis: number;
  readonly clock: Pick<Clock, 'wallMillis'>;
  readonly logger: Logger;
}

/**
 * Signed tokens that contain the user's name and the auth revision at the time of the login.
 * Members do not store the tokens. Any change to the auth store invalidates them (etcd:
 * server/auth/jwt.go).
 *
 * A token names its signature algorithm in `alg`, but only the configured algorithm is accepted.
 * This prevents attacks with `none`, or with a public key used as an HMAC secret.
 */
export class JwtTokens implements TokenProvider {
  readonly #options: JwtTokensOptions;
  readonly #sign: ((claims: Claims) => string) | undefined;
  readonly #verify: (token: string) => Claims;
  /** A client sends the same token with every call, and a signature costs more than most calls. */
  readonly #verified = new Map<string, Claims>();

  constructor(options: JwtTokensOptions) {
    this.#options = options;
    const { name } = options.algorithm;
    const { signing, verifying } = options.keys;
    this.#sign =
      signing && createSigner({ algorithm: name, key: keyData(signing), noTimestamp: true });
    this.#verify = createVerifier({
      algorithms: [name],
      key: keyData(verifying),
      // The library would read the system's clock. `callerOf` checks both times instead.
      ignoreExpiration: true,
      ignoreNotBefore: true,
    });
  }

  newPrefix(): string {
    return '';
  }

  assign(username: string, authRevision: number): string {
    const { clock, ttlMillis } = this.#options;
    if (this.#sign === undefined) throw etcdError('VerifyOnly');
    // The library would omit an expiry time of 0, and the token would be valid for ever.
    const exp = Math.max(1, Math.floor((clock.wallMillis() + ttlMillis) / 1000));
    return this.#sign({ exp, revision: authRevision, username });
  }

  mayBeUnapplied(): boolean {
    return false;
  }

  lookup(token: string): Caller | undefined {
    const problem = this.#examine(token);
    if (typeof problem !== 'string') return problem;
    this.#options.logger.warn('failed to parse a JWT token', { error: problem });
    return undefined;
  }

  clear(): void {}

  dropUser(): void {}

  /** Returns the user of a token, or the reason why the token is invalid. */
  #examine(token: string): Caller | string {
    if (token.length > MAX_TOKEN_LENGTH) return 'token is too long';
    const known = this.#verified.get(token);
    const claims = known ?? this.#signedClaims(token);
    if (typeof claims === 'string') return claims;
    if (known === undefined) this.#verified.set(token, claims);
    if (this.#verified.size > MAX_VERIFIED_TOKENS) {
      const [oldest = ''] = this.#verified.keys();
      this.#verified.delete(oldest);
    }
    return callerOf(claims, this.#options.clock.wallMillis() / 1000);
  }

  /** Returns the claims of a token, or the reason why its signature is invalid. */
  #signedClaims(token: string): Claims | string {
    const dot = token.lastIndexOf('.');
    const signature = Buffer.from(token.slice(dot + 1), 'base64url');
    // Node's decoder ignores surplus bits, so different texts could count as the same token.
    if (signature.toString('base64url') !== token.slice(dot + 1)) return MALFORMED;
    try {
      return this.#verify(token);
    } catch (error) {
      if (!(error instanceof TokenError)) throw error;
      const isAccepted =
        error.code === TokenError.codes.invalidSignature &&
        this.#isPssWithOtherSalt(token.slice(0, dot), signature);
      if (isAccepted) return createDecoder()(token);
      return PROBLEMS[error.code] ?? MALFORMED;
    }
  }

  /** etcd accepts RSA-PSS with a salt of any length, the library only with that of the hash. */
  #isPssWithOtherSalt(content: string, signature: Buffer): boolean {
    const { algorithm, keys } = this.#options;
    if (!algorithm.name.startsWith('PS')) return false;
    const key = {
      key: keys.verifying,
      padding: constants.RSA_PKCS1_PSS_PADDING,
      saltLength: constants.RSA_PSS_SALTLEN_AUTO,
    };
    return verify(algorithm.name.replace('PS', 'sha'), Buffer.from(content), key, signature);
  }
}

/** Converts a key to the form that the library takes: the bytes of a secret, or PEM. */
function keyData(key: KeyObject): string | Buffer {
  if (key.type === 'secret') return key.export();
  return key.export({ type: key.type === 'private' ? 'pkcs8' : 'spki', format: 'pem' });
}

function callerOf({ exp, nbf, username, revision }: Claims, now: number): Caller | string {
  if (exp !== undefined && !(typeof exp === 'number' && now < exp)) return 'token is expired';
  if (nbf !== undefined && !(typeof nbf === 'number' && now >= nbf))
    return 'token is not valid yet';
  if (typeof username !== 'string') return 'failed to obtain user claims from jwt token';
  if (typeof revision !== 'number' || !Number.isFinite(revision) || revision < 0) {
    return 'failed to obtain revision claims from jwt token';
  }
  return { username, authRevision: Math.min(Math.trunc(revision), Number.MAX_SAFE_INTEGER) };
}
