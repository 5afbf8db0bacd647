import { errorMessage } from '../../base/errors.js';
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

export function copyIsFull(): RpcError {
  return refusal(
    'the database is full, and copies nothing from its source; run `etcdkit maintain recover-space` on this cluster, or raise its quota and disarm the alarm',
  );
}

export function staleSnapshot(): RpcError {
  return unavailable('the snapshot is from a member of the source that lags behind');
}

/** Returns the message of an error as a part of another message. */
export function reasonOf(error: unknown): string {
  return errorMessage(error).replace(/^etcdkit: /, '');
}
