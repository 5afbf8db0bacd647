import { GrpcCode, RpcError } from '../protocol/proto/errors.js';

/**
 * Whether an error means that no answer arrived, because of the link or of a server that is too
 * busy or has no leader. Such an error says nothing about the request.
 */
export function isUnanswered(error: unknown): boolean {
  if (error instanceof RpcError) {
    return error.code === GrpcCode.Unavailable || error.code === GrpcCode.DeadlineExceeded;
  }
  // Node's error for an HTTP response that has begun and was then cut off.
  return error instanceof Error && error.message === 'aborted';
}
