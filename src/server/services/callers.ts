import type { AuthStore } from '../../member/auth/auth-store.js';
import type { Authorizer } from '../../member/auth/authorizer.js';
import { ANONYMOUS, type Caller } from '../../member/auth/caller.js';
import type { TokenProvider } from '../../member/auth/token-provider.js';
import type { CallContext } from '../../protocol/grpc/transport.js';
import { EtcdError, etcdError } from '../../protocol/proto/errors.js';

/** Maximum number of calls that wait for their token to become known. Further calls are refused. */
export const MAX_TOKEN_WAITS = 1000;
/** How often such a call tries to catch up, if changes of the leader interrupt it. */
const MAX_CATCH_UP_ATTEMPTS = 3;
const BEARER = 'Bearer ';

export interface CallersOptions {
  readonly auth: AuthStore;
  readonly authorizer: Authorizer;
  readonly tokens: TokenProvider;
  /**
   * Resolves when this member has applied all that the cluster had committed at the call.
   * @throws EtcdError if it cannot, for example without a leader
   */
  readonly catchUp: () => Promise<void>;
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
   * Returns the caller. The result is a promise only if the token may come from a log-in that this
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
    const { tokens, auth } = this.#options;
    const caller = tokens.lookup(token, auth.revision);
    if (caller === undefined) {
      if (tokens.mayBeUnapplied(token)) return undefined;
      throw etcdError('InvalidAuthToken');
    }
    // A JSON web token is valid at once, but this member may still lack its user or their roles.
    return caller.authRevision > auth.revision ? undefined : told(caller, context);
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

  /**
   * Judges a token once this member has caught up. A client gets its token only after the log-in is
   * committed, so the member then knows every token that is valid.
   */
  async #later(context: CallContext): Promise<Caller> {
    if (this.#waits < MAX_TOKEN_WAITS) {
      this.#waits++;
      await this.#tryToCatchUp().finally(() => this.#waits--);
    }
    const { tokens, auth } = this.#options;
    const caller = tokens.lookup(tokenOf(context) ?? '', auth.revision);
    if (caller === undefined) throw etcdError('InvalidAuthToken');
    return told(caller, context);
  }

  /**
   * A member that cannot catch up judges by what it has, as etcd always does. At worst, the client
   * then logs in again.
   */
  async #tryToCatchUp(): Promise<void> {
    for (let attempt = 0; attempt < MAX_CATCH_UP_ATTEMPTS; attempt++) {
      try {
        return await this.#options.catchUp();
      } catch (error) {
        if (!(error instanceof EtcdError)) throw error;
        if (error.reason !== 'LeaderChanged') return;
      }
    }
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
