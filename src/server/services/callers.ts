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
    if (!this.#options.auth.enabled) return ANONYMOUS;
    const caller = this.#find(context);
    if (!(caller instanceof Promise)) return told(caller, context);
    return caller.then((found) => told(found, context));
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

  #find(context: CallContext): Caller | Promise<Caller> {
    const { tokens, appliedIndex } = this.#options;
    const token = tokenOf(context);
    if (token === undefined) return this.#certificateUser(context);
    const index = tokens.neededIndex(token);
    if (index === undefined) throw etcdError('InvalidAuthToken');
    if (index <= appliedIndex()) return this.#lookUp(token);
    return this.#lookUpLater(token, index, context);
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
  async #lookUpLater(token: string, index: number, { signal }: CallContext): Promise<Caller> {
    const { clock, appliedIndex, timeoutMillis } = this.#options;
    if (this.#waits >= MAX_TOKEN_WAITS) throw etcdError('InvalidAuthToken');
    const deadline = clock.monotonicMillis() + timeoutMillis;
    this.#waits++;
    try {
      while (index > appliedIndex()) {
        if (signal.aborted || clock.monotonicMillis() >= deadline) {
          throw etcdError('InvalidAuthToken');
        }
        await new Promise<void>((resolve) => clock.setTimer(RETRY_MILLIS, resolve));
      }
    } finally {
      this.#waits--;
    }
    return this.#lookUp(token);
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
