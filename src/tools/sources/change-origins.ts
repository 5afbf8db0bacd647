import { hashOf } from '../offline/keys/key-row.js';
import type { KeyChange } from './key-history.js';
import type { LoggedWrite, RequestOrigin } from './logged-writes.js';

/** Maximum total size in bytes of the values that are buffered until their requests are found. */
const MAX_WAITING_BYTES = 64 * 1024 * 1024;

/** A change, with the request that made it if the log still contains that request. */
export interface OriginalChange extends KeyChange {
  readonly origin?: RequestOrigin | undefined;
}

/**
 * Annotates each change of one key with the request that made it.
 * @param writes the requests in the log that may have changed the key, in log order
 */
export async function* withOrigins(
  batches: AsyncIterable<readonly KeyChange[]>,
  writes: readonly LoggedWrite[],
): AsyncGenerator<readonly OriginalChange[]> {
  // The log can contain only the latest changes, at most one per logged write. Buffer that many
  // changes, and yield older changes without an origin.
  let waiting: KeyChange[] = [];
  let bytes = 0;
  for await (const changes of batches) {
    const known: KeyChange[] = [];
    for (const change of changes) {
      waiting.push(change);
      bytes += change.keyValue.value.length;
      while (waiting.length > writes.length || bytes > MAX_WAITING_BYTES) {
        const oldest = waiting.shift() as KeyChange;
        bytes -= oldest.keyValue.value.length;
        known.push(oldest);
      }
    }
    if (known.length > 0) yield known;
  }
  const origins = originsOf(waiting, writes);
  waiting = [];
  yield origins;
}

/**
 * Finds the request of each change, working backwards from the last change. Requests without
 * effect, such as a transaction whose comparison failed, are skipped.
 */
function originsOf(
  changes: readonly KeyChange[],
  writes: readonly LoggedWrite[],
): OriginalChange[] {
  let before = writes.length;
  return changes
    .toReversed()
    .map((change) => {
      const at = writes.slice(0, before).findLastIndex((write) => couldMake(write, change));
      if (at < 0) return change;
      before = at;
      const { index, user, notBefore } = writes[at] as LoggedWrite;
      return { ...change, origin: { index, user, notBefore } };
    })
    .reverse();
}

function couldMake(write: LoggedWrite, { isDelete, keyValue, previous }: KeyChange): boolean {
  const { puts, deletes, revokedLease, expectedRevision } = write;
  const isKnown = previous !== undefined || keyValue.version === 1;
  if (isKnown && expectedRevision !== undefined) {
    if (expectedRevision !== (previous?.modRevision ?? 0)) return false;
  }
  if (isDelete) return deletes || (revokedLease !== undefined && revokedLease === previous?.lease);
  const { value, lease } = keyValue;
  return puts.some(
    (put) =>
      (put.lease === undefined || put.lease === lease) &&
      (put.valueHash === undefined || put.valueHash === hashOf(value)),
  );
}
