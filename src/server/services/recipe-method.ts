import type { CallContext, RpcMethod } from '../../protocol/grpc/transport.js';
import { GrpcCode, isEtcdError, RpcError, statusOf } from '../../protocol/proto/errors.js';
import { type RpcDefinition, SERVICES } from '../../protocol/proto/services.js';
import { DEFAULT_SESSION_TTL_SECONDS } from '../../protocol/recipes/contender.js';
import type { LocalCalls } from './local-calls.js';
import { unaryMethod } from './methods.js';

/**
 * Creates a method of the lock or the election service. As in etcd, these services return all
 * errors with code Unknown and etcd's text. Only the error of a stopping server keeps its code, so
 * that clients continue on another member.
 */
export function recipeMethod<Request, Response>(
  definition: RpcDefinition<Request, Response, 'unary'>,
  handle: (request: Request, context: CallContext) => Promise<Response>,
): RpcMethod {
  return unaryMethod(definition, async (request, context) => {
    try {
      return await handle(request, context);
    } catch (error) {
      throw isEtcdError(error, 'Stopped') ? error : unknownError(error);
    }
  });
}

export function unknownError(error: unknown): RpcError {
  return new RpcError(GrpcCode.Unknown, statusOf(error).message);
}

/**
 * Returns the lease for a lock or election request. If the lease id is 0, grants a 60 s lease that
 * is never renewed.
 */
export async function contendingLease(
  calls: LocalCalls,
  lease: bigint,
  context: CallContext,
): Promise<bigint> {
  if (lease !== 0n) return lease;
  const { signal } = context;
  const request = { TTL: DEFAULT_SESSION_TTL_SECONDS };
  const { ID } = await calls.call(SERVICES.lease.leaseGrant, request, context, { signal });
  return ID;
}
