import { Secret } from '../base/secret.js';
import { type EtcdError, isEtcdError } from '../protocol/proto/errors.js';

/** Requests a new token for the configured user. */
export type TokenFetcher = () => Promise<string | undefined>;

/** The client's identity. Programs give plain texts, and etcdkit's own code gives secrets. */
export interface CredentialOptions<Text = string | Secret> {
  readonly user?: string;
  readonly password?: Text;
  /**
   * An existing token, for instance a JWT. It takes precedence over user and password and is never
   * refreshed.
   */
  readonly token?: Text;
}

/** Maximum age in milliseconds of a token that a new stream may use. */
const NEW_TOKEN_MILLIS = 10_000;

/**
 * How many times in a row a server may reject our identity on a stream before the watch or
 * keepalive fails. Several rejections are normal while users and roles change.
 */
export const MAX_REFUSALS = 10;

/**
 * The token that is sent with each call. The client logs in only if it has a user and a non-empty
 * password.
 */
export class Credentials {
  readonly #user: string | undefined;
  readonly #password: Secret | undefined;
  /** Whether the token was given, and so is never refreshed. */
  readonly #isFixed: boolean;
  #current: string | undefined;
  #refreshing: Promise<void> | undefined;
  #hasLoggedIn = false;
  /**
   * Time of the last login, as passed to {@link refresh}. Undefined once a stream has used the
   * token from that login.
   */
  #unusedSince: number | undefined;

  constructor({ user, password, token }: CredentialOptions) {
    this.#user = user;
    this.#password = password instanceof Secret ? password : secretOf(password);
    this.#current = (token instanceof Secret ? token.reveal() : token) || undefined;
    this.#isFixed = this.#current !== undefined;
  }

  get token(): string | undefined {
    return this.#current;
  }

  /** The user and password to log in with; undefined if the client does not log in. */
  get login(): { readonly name: string; readonly password: string } | undefined {
    if (this.#isFixed || !this.#user || !this.#password) return undefined;
    return { name: this.#user, password: this.#password.reveal() };
  }

  /** Whether calls must wait for the first login. */
  get needsLogin(): boolean {
    return this.login !== undefined && !this.#hasLoggedIn;
  }

  /**
   * Returns true if the server rejected our identity but may accept it on a retry. The retry can
   * succeed with a new token or, if a certificate identifies the user, once the server has applied
   * pending changes to users and roles.
   * @param token the token that the call was sent with
   */
  mayPassAgain(error: unknown, token: string | undefined): error is EtcdError {
    if (this.#isFixed) return false;
    return (
      isEtcdError(error, 'InvalidAuthToken') ||
      isEtcdError(error, 'AuthOldRevision') ||
      (isEtcdError(error, 'UserEmpty') && this.login !== undefined) ||
      this.concernsCertificate(error, token)
    );
  }

  /**
   * Returns true if the server may have rejected the user named in our client certificate, rather
   * than the user that we log in as. This happens when authentication is enabled after our login:
   * the call then has no token, and the certificate names another user or no user.
   * @param token the token that the call was sent with
   */
  concernsCertificate(error: unknown, token: string | undefined): boolean {
    if (token !== undefined || this.login === undefined) return false;
    return isEtcdError(error, 'PermissionDenied') || isEtcdError(error, 'UserNotFound');
  }

  /**
   * Returns whether a new stream may use the current token, and marks the token as used. Every
   * stream gets its own login: a stream keeps the token that it was opened with, and some servers
   * answer "permission denied" if they no longer know the token.
   */
  takeForStream(nowMillis: number): boolean {
    const isNew =
      this.#unusedSince !== undefined && nowMillis - this.#unusedSince < NEW_TOKEN_MILLIS;
    this.#unusedSince = undefined;
    return isNew || this.login === undefined;
  }

  /** Replaces the token. Concurrent calls share one request. */
  refresh(fetch: TokenFetcher, nowMillis: number): Promise<void> {
    this.#refreshing ??= this.#fetchToken(fetch, nowMillis).finally(() => {
      this.#refreshing = undefined;
    });
    return this.#refreshing;
  }

  async #fetchToken(fetch: TokenFetcher, nowMillis: number): Promise<void> {
    try {
      this.#current = await fetch();
    } catch (error) {
      if (!isEtcdError(error, 'AuthNotEnabled')) throw error;
      this.#current = undefined;
    }
    this.#hasLoggedIn = true;
    this.#unusedSince = nowMillis;
  }
}

function secretOf(text: string | undefined): Secret | undefined {
  return text ? new Secret(text) : undefined;
}
