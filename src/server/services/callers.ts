import type { Clock } from '../../base/platform/time/clock.js';
import type { AuthStore } from '../../member/auth/auth-store.js';
import type { Authorizer } from '../../member/auth/authorizer.js';
import { ANONYMOUS, type Caller } from '../../member/auth/caller.js';
import type { TokenProvider } from '../../member/auth/token-provider.js';
import type { CallContext } from '../../protocol/grpc/transport.js';
import { etcdError } from '../../protocol/proto/errors.js';

/** Interval between lookups of a token that is not known yet, in ms. */
const RETRY_MILLIS = 20;
/** Maximum number of calls that wait for their token to become known. Further calls are refused. */
export const MAX_TOKEN_WAITS = 1000;
const BEARER = 'Bearer ';

export interface CallersOptions {
  readonly auth: AuthStore;
  readonly authorizer: Authorizer;
  readonly tokens: TokenProvider;
  readonly clock: Pick<Clock, 'setTimer' | 'monotonicMillis'>;
  /** Index of the last entry applied on this member. */
  readonly appliedIndex: () => number;
  /** Maximum time that a call waits for its token to become known, ms. */
  readonly timeoutMillis: number;
  /**
   * Whether the common name of a verified client certificate is the user name
   * (`--client-cert-auth`).
   */
  readonly trustsCertificates: boolean;
}

/** Identifies the user who makes a call. */
export class Callers {
  readonly #options: CallersOptions;
  #waits = 0;

  constructor(options: CallersOptions) {
    this.#options = options;
  }

  /**
   * Whether authentication is enabled. If not, every caller is anonymous, and calling {@link of} is
   * unnecessary.
   */
  get enabled(): boolean {
    return this.#options.auth.enabled;
  }

  /**
   * Returns the caller. The result is a promise only if the token was created by a log-in that this
   * member has not applied yet. A token takes precedence over a certificate, and an invalid token
   * is an error even if there is a valid certificate.
   * @throws EtcdError InvalidAuthToken
   */
  of(context: CallContext): Caller | Promise<Caller> {
    return this.atOnce(context) ?? this.#later(context);
  }

  /**
   * Like {@link of}, but returns undefined where that would return a promise.
   * @throws EtcdError InvalidAuthToken
   */
  atOnce(context: CallContext): Caller | undefined {
    if (!this.#options.auth.enabled) return ANONYMOUS;
    const token = tokenOf(context);
    if (token === undefined) return told(this.#certificateUser(context), context);
    return this.#isApplied(token) ? told(this.#lookUp(token), context) : undefined;
  }

  /**
   * Like {@link admin}, for a request that another member forwards.
   * @param authorization the token that the client sent to that member, if any
   * @throws EtcdError InvalidAuthToken, UserEmpty, UserNotFound, PermissionDenied
   */
  adminWithToken(authorization: string | undefined, signal: AbortSignal): Promise<Caller> {
    return this.admin({
      method: '',
      metadata: { get: (name) => (name === 'authorization' ? authorization : undefined) },
      peer: '',
      deadlineMillis: undefined,
      signal,
    });
  }

  /** Whether this member has applied the log-in that created a token. */
  #isApplied(token: string): boolean {
    const { tokens, appliedIndex } = this.#options;
    const index = tokens.neededIndex(token);
    if (index === undefined) throw etcdError('InvalidAuthToken');
    return index <= appliedIndex();
  }

  /**
   * Like {@link of}, but refuses anonymous callers if authentication is enabled.
   * @throws EtcdError InvalidAuthToken, UserEmpty
   */
  async known(context: CallContext): Promise<Caller> {
    const caller = await this.of(context);
    this.#options.authorizer.requireIdentity(caller);
    return caller;
  }

  /**
   * Like {@link of}, but accepts only administrators if authentication is enabled.
   * @throws EtcdError InvalidAuthToken, UserEmpty, UserNotFound, PermissionDenied
   */
  async admin(context: CallContext): Promise<Caller> {
    const caller = await this.of(context);
    this.#options.authorizer.requireAdmin(caller);
    return caller;
  }

  /**
   * Returns the user that the client certificate names. Calls through etcd's HTTP gateway carry the
   * gateway's own certificate, which does not identify the client, so they are anonymous.
   */
  #certificateUser({ commonName, metadata }: CallContext): Caller {
    const { trustsCertificates, auth } = this.#options;
    if (!trustsCertificates || commonName === undefined) return ANONYMOUS;
    if (metadata.get('grpcgateway-accept') !== undefined) return ANONYMOUS;
    return { username: commonName, authRevision: auth.revision };
  }

  #lookUp(token: string): Caller {
    const { tokens, auth } = this.#options;
    const caller = tokens.lookup(token, auth.revision);
    if (caller === undefined) throw etcdError('InvalidAuthToken');
    return caller;
  }

  /**
   * Waits until the log-in that created the token is applied. The client chooses the index in the
   * token, so that log entry may never exist. The wait therefore has a timeout.
   */
  async #later(context: CallContext): Promise<Caller> {
    const { clock, timeoutMillis } = this.#options;
    const { signal } = context;
    const token = tokenOf(context) ?? '';
    if (this.#waits >= MAX_TOKEN_WAITS) throw etcdError('InvalidAuthToken');
    const deadline = clock.monotonicMillis() + timeoutMillis;
    this.#waits++;
    try {
      while (!this.#isApplied(token)) {
        if (signal.aborted || clock.monotonicMillis() >= deadline) {
          throw etcdError('InvalidAuthToken');
        }
        await new Promise<void>((resolve) => clock.setTimer(RETRY_MILLIS, resolve));
      }
    } finally {
      this.#waits--;
    }
    return told(this.#lookUp(token), context);
  }
}

function told(caller: Caller, context: CallContext): Caller {
  if (caller.username === '') return caller;
  const { account } = context;
  if (account !== undefined) account.user = caller.username;
  context.identified?.(caller.username);
  return caller;
}

/** Returns the token in the metadata of a call, without validating it. */
export function tokenOf({ metadata }: CallContext): string | undefined {
  const text = metadata.get('token') ?? metadata.get('authorization');
  return text?.startsWith(BEARER) ? text.slice(BEARER.length) : text;
}
