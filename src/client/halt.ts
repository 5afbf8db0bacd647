import { GrpcCode, type RpcError } from '../protocol/proto/errors.js';

/** Returns true if an error ends a watch or a keepalive. Any other error causes a reconnect. */
export function isHaltError(error: RpcError): boolean {
  return error.code !== GrpcCode.Unavailable && error.code !== GrpcCode.Internal;
}
