import { pause } from '../base/platform/time/pause.js';
import { GrpcCode, RpcError } from '../protocol/proto/errors.js';
import { SERVICES } from '../protocol/proto/services.js';
import type { RpcCaller } from './caller.js';
import { RollbackError } from './errors.js';
import { isHaltError } from './halt.js';
import type { HistoryCheck } from './watcher.js';

/** Time limit of a read. The next attempt may go to another member. */
const READ_MILLIS = 15_000;
const RETRY_MILLIS = 500;

/**
 * Checks that a cluster continues the history that a watch has seen. Like the watch itself, the
 * check waits for an unavailable cluster until it is aborted.
 * @throws RollbackError; RpcError if there is a doubt and the cluster refuses to resolve it
 */
export async function checkHistory(
  caller: RpcCaller,
  { seen, header, isReconnect, signal }: HistoryCheck,
): Promise<void> {
  const options = { signal, timeoutMillis: READ_MILLIS, expected: 'any' } as const;
  while (!signal.aborted) {
    try {
      return await seen.check(header, isReconnect, (request) =>
        caller.call(SERVICES.kv.range, request, options),
      );
    } catch (error) {
      if (error instanceof RollbackError || !(error instanceof RpcError)) throw error;
      if (isHaltError(error) && error.code !== GrpcCode.DeadlineExceeded) {
        // A server that refuses these reads may still serve the watch.
        if (seen.isDoubtful(header)) throw error;
        return;
      }
    }
    await pause(RETRY_MILLIS, { clock: caller.clock, signal });
  }
}
