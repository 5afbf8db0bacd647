import type { RpcMethod } from '../../protocol/grpc/transport.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import { GrpcCode, RpcError } from '../../protocol/proto/errors.js';
import { IS_READ, READS } from '../../protocol/proto/read-requests.js';

/**
 * Wraps methods so that all requests that would change something are refused.
 * @param reason the message of the error, which clients show to their users
 */
export function refuseWrites(methods: readonly RpcMethod[], reason: string): RpcMethod[] {
  return methods.map((method): RpcMethod => {
    const { path } = method;
    if (READS.has(path)) return method;
    const refusal = () => new RpcError(GrpcCode.FailedPrecondition, reason);
    if (method.kind !== 'unary') {
      return { path, kind: method.kind, handle: (stream) => stream.end(refusal()) };
    }
    const isRead = IS_READ.get(path);
    const answer = method.handle;
    return {
      path,
      kind: 'unary',
      handle(request, context) {
        if (isRead !== undefined && passes(isRead, request)) return answer(request, context);
        return Promise.reject(refusal());
      },
    };
  });
}

/**
 * Whether a request is allowed. Malformed requests are allowed, because the service refuses them
 * anyway.
 */
function passes(isRead: (request: Buffer) => boolean, request: Buffer): boolean {
  try {
    return isRead(request);
  } catch (error) {
    if (error instanceof DecodeError) return true;
    throw error;
  }
}
