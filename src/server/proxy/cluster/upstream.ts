import type { CallOptions, RpcCaller } from '../../../client/caller.js';
import { WatchClient } from '../../../client/watch-client.js';
import type { CallContext, ServerStream } from '../../../protocol/grpc/transport.js';
import { tokenOf } from '../../services/callers.js';
import { requiresLeader } from '../../services/checks.js';
import { LeaseRenewals } from './lease-renewals.js';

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
  /** The tokens that have open streams. Each login makes a new token, so no others are kept. */
  readonly #inUse = new Map<string, { readonly identity: Identity; streams: number }>();

  constructor(caller: RpcCaller) {
    this.#caller = caller;
  }

  /** Returns what a new stream shares with the other streams of its token. */
  identityOf(stream: ServerStream): Identity {
    const token = tokenOf(stream.context) ?? '';
    const use = this.#inUse.get(token) ?? { identity: this.#create(token), streams: 0 };
    this.#inUse.set(token, use);
    use.streams++;
    stream.onClose(() => {
      if (--use.streams === 0) this.#inUse.delete(token);
    });
    return use.identity;
  }

  /** Forwards the encoded request of a unary method and returns the encoded response. */
  call(path: string, request: Uint8Array, context: CallContext): Promise<Buffer> {
    const caller = this.#caller.withToken(tokenOf(context) ?? '');
    return caller.forward(path, request, callOptions(context));
  }

  #create(token: string): Identity {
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
