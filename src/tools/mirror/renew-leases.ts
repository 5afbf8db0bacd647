import type { CallOptions, RpcCaller, StreamCall } from '../../client/caller.js';
import { CallError } from '../../client/errors.js';
import { GrpcCode, type RpcError } from '../../protocol/proto/errors.js';
import type {
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../protocol/proto/services.js';

/**
 * Renews leases once, all on one stream, because every stream costs a login. Returns their TTLs in
 * seconds; 0 for a lease that does not exist.
 * @param ids without repetitions
 * @throws RpcError
 */
export function renewLeases(
  caller: RpcCaller,
  ids: readonly bigint[],
  options: CallOptions,
): Promise<Map<bigint, number>> {
  const seconds = new Map<bigint, number>();
  if (ids.length === 0) return Promise.resolve(seconds);
  return new Promise((resolve, reject) => {
    let call: StreamCall<LeaseKeepAliveRequest> | undefined;
    const listener = {
      onMessage: ({ ID, TTL }: LeaseKeepAliveResponse) => {
        seconds.set(ID, Math.max(0, TTL));
        if (seconds.size < ids.length) return;
        resolve(seconds);
        call?.cancel();
      },
      onClose: (error: RpcError | undefined) =>
        reject(error ?? new CallError(GrpcCode.Unavailable, 'the stream of renewals has ended')),
    };
    caller
      .bidiStream(SERVICES.lease.leaseKeepAlive, { ...options, requireLeader: true }, listener)
      .then((opened) => {
        call = opened;
        for (const ID of ids) opened.send({ ID });
      })
      .catch(reject);
  });
}
