import { GrpcCode, RpcError } from '../../protocol/proto/errors.js';

/** An error that stays until somebody removes its cause. */
export function refusal(text: string): RpcError {
  return new RpcError(GrpcCode.FailedPrecondition, `etcdkit: ${text}`);
}

/** An error after which a client may try again. */
export function unavailable(text: string): RpcError {
  return new RpcError(GrpcCode.Unavailable, `etcdkit: ${text}`);
}

export function notCopied(): RpcError {
  return unavailable('this cluster is copying the keys of its source');
}
