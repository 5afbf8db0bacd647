import type { CallOptions, RpcCaller } from '../../../client/caller.js';
import { WatchClient } from '../../../client/watch-client.js';
import type { CallContext } from '../../../protocol/grpc/transport.js';
import { tokenOf } from '../../services/callers.js';
import { requiresLeader } from '../../services/checks.js';
import { LeaseRenewals } from './lease-renewals.js';

/** Maximum number of remembered identities; the least recently used one is evicted first. */
const MAX_IDENTITIES = 1024;

/** How the proxy calls the cluster on behalf of the clients that send the same token. */
export interface Identity {
  readonly token: string;
  readonly caller: RpcCaller;
  /**
   * The watches of these clients share one stream, or two streams if some watches require a leader.
   */
  readonly watch: WatchClient;
  /** Request progress on the stream of the watches that require a leader, or on the other one. */
  readonly progress: Readonly<Record<'withLeader' | 'plain', { requestProgress(): void }>>;
  /** All lease renewals of these clients share one stream. */
  readonly renewals: LeaseRenewals;
}

/** The cluster behind the proxy. Every call carries the token of the client that made it. */
export class Upstream {
  readonly #caller: RpcCaller;
  /** Maps each token to its identity. The least recently used entry comes first. */
  readonly #identities = new Map<string, Identity>();

  constructor(caller: RpcCaller) {
    this.#caller = caller;
  }

  identityOf(context: CallContext): Identity {
    const token = tokenOf(context) ?? '';
    const identity = this.#identities.get(token) ?? this.#create(token);
    this.#identities.delete(token);
    this.#identities.set(token, identity);
    return identity;
  }

  /** Forwards the encoded request of a unary method and returns the encoded response. */
  call(path: string, request: Uint8Array, context: CallContext): Promise<Buffer> {
    return this.identityOf(context).caller.forward(path, request, callOptions(context));
  }

  /**
   * Creates an identity and evicts the least recently used one if the cache is full. An evicted
   * identity continues to serve the streams that use it.
   */
  #create(token: string): Identity {
    const [oldest] = this.#identities.keys();
    if (oldest !== undefined && this.#identities.size >= MAX_IDENTITIES) {
      this.#identities.delete(oldest);
    }
    const caller = this.#caller.withToken(token);
    const watch = new WatchClient(caller);
    return {
      token,
      caller,
      watch,
      progress: {
        withLeader: { requestProgress: () => watch.requestProgress(true) },
        plain: { requestProgress: () => watch.requestProgress(false) },
      },
      renewals: new LeaseRenewals(caller),
    };
  }
}

/**
 * Returns the options for forwarding a call: its deadline, its cancellation, and whether it
 * requires a leader.
 */
export function callOptions(context: CallContext): CallOptions {
  return {
    deadlineMillis: context.deadlineMillis,
    signal: context.signal,
    requireLeader: requiresLeader(context),
  };
}
