import type { CallContext, RpcMethod } from '../../protocol/grpc/transport.js';
import type { FollowStatus } from '../../protocol/proto/gen/etcdserverpb/rpc.js';

/** What the services need from a member that runs with `--follow`; see `follow/follower.ts`. */
export interface Following {
  /** Makes the methods work on the source until the promotion, and adds those for the promotion. */
  wrap(methods: readonly RpcMethod[]): RpcMethod[];
  /** Makes methods refuse their calls until the source's users are known. {@link wrap} does it too. */
  guard(methods: readonly RpcMethod[]): RpcMethod[];
  /** Renews a lease at the source. Returns its TTL, or undefined if this cluster must renew it. */
  renew(id: bigint, context: CallContext): Promise<number | undefined>;
  /** Resolves when the copy has all changes that the source had made before this call. */
  catchUp(signal: AbortSignal): Promise<void>;
  readonly status: FollowStatus;
  /** What an operator must know, for the `errors` of a status. */
  readonly errors: string[];
}
