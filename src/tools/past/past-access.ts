import { EMPTY_BYTES } from '../../base/bytes.js';
import type { OperationOptions } from '../../base/operation.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { PastEventsOptions } from '../../client/feed/past-events.js';
import type { FeedRange } from '../../client/feed/revision-feed.js';
import type { PastSpan } from '../../client/watch-cost.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import { type Event, Event_EventType, type KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { SERVICES } from '../../protocol/proto/services.js';

/** How the routes to a cluster's past reach the cluster and the user. */
export interface PastAccess extends PastEventsOptions, OperationOptions {
  readonly clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>;
  /** Is told of a snapshot, and warned of a costly watch, before the wait begins. */
  readonly onNotice?: ((line: string) => void) | undefined;
}

/** Asks for the events of some keys. `from` is above the compacted revision. */
export interface PastRequest extends PastSpan {
  readonly range: FeedRange;
}

/**
 * Returns a key as it was at a revision, or undefined.
 * @throws EtcdError Compacted or FutureRev, RpcError
 */
export async function readKey(
  { client, callOptions }: PastAccess,
  key: Buffer,
  revision: number,
): Promise<KeyValue | undefined> {
  const request = { key, rangeEnd: EMPTY_BYTES, revision };
  const options = { ...callOptions(), expected: 'any' } as const;
  return (await client.caller.call(SERVICES.kv.range, request, options)).kvs[0];
}

/** Returns the last put that ends its revision. A later change of the same revision might undo it. */
export function lastFinalPut(events: readonly Event[]): KeyValue | undefined {
  return events.findLast(
    ({ type, kv }, at) =>
      type === Event_EventType.PUT && events[at + 1]?.kv?.modRevision !== kv?.modRevision,
  )?.kv;
}

/** Whether a put is in the history that the cluster has now; undefined if a compaction hides that. */
export async function hasPut(access: PastAccess, put: KeyValue): Promise<boolean | undefined> {
  const isAt = async (revision: number): Promise<boolean> => {
    const found = await readKey(access, put.key, revision);
    return found?.modRevision === put.modRevision && found.value.equals(put.value);
  };
  try {
    return await isAt(put.modRevision);
  } catch (error) {
    if (isEtcdError(error, 'Compacted')) return (await isAt(0)) || undefined;
    if (isEtcdError(error, 'FutureRev')) return false;
    throw error;
  }
}
