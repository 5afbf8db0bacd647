import { errorMessage } from '../../base/errors.js';
import type { RpcCaller } from '../../client/caller.js';
import { RollbackError } from '../../client/errors.js';
import type { Backlog } from '../../client/feed/revision-feed.js';
import { isEtcdError, RpcError } from '../../protocol/proto/errors.js';

/** The time limit of a call, and of a silence. A follower has time, and its cluster may be slow. */
const PATIENCE_MILLIS = 30_000;

/**
 * Returns how a follower catches up if it is far behind: by the cheapest route, as every other reader
 * of the past. Whatever that route fails to deliver, the follower's own watch does.
 */
export function backlogOf(caller: RpcCaller, onNotice: (line: string) => void): Backlog {
  return async function* (request, earlier, signal) {
    // Most followers are never far behind, and need none of this code.
    const { PastReader } = await import('./past-reader.js');
    const reader = new PastReader({
      client: { caller },
      clock: caller.clock,
      callOptions: () => ({ timeoutMillis: PATIENCE_MILLIS, signal }),
      silenceMillis: PATIENCE_MILLIS,
      signal,
      onNotice,
    });
    try {
      if (!(await reader.isCostly(request))) return false;
      yield* reader.events(request, earlier);
      return true;
    } catch (error) {
      if (signal.aborted) return false;
      if (error instanceof RollbackError || !(error instanceof RpcError)) throw error;
      // The watch reports a compaction, if it cannot go on after that either.
      if (!isEtcdError(error, 'Compacted'))
        onNotice(`Warning: catching up with a plain watch, because: ${errorMessage(error)}`);
      return false;
    } finally {
      await reader.close();
    }
  };
}
