import { type KeyText, keyText } from '../base/bytes.js';
import { FROM_KEY_END } from '../base/key-range.js';
import { boundsOf, isWithin } from '../base/range-bounds.js';
import { RpcError } from '../protocol/proto/errors.js';
import {
  type RangeRequest,
  type RangeResponse,
  WatchCreateRequest,
  type WatchResponse,
} from '../protocol/proto/gen/etcdserverpb/rpc.js';
import { Event_EventType } from '../protocol/proto/gen/mvccpb/kv.js';
import { SERVICES } from '../protocol/proto/services.js';
import type { CallOptions, RpcCaller } from './caller.js';
import { isRecent, scannedRevisions } from './watch-cost.js';

/** Assumed size of a key with its value. */
const ROW_BYTES = 2000;
/** A watch costs as much as this many rows, in addition to those that it reads. */
const WATCH_ROWS = 20;
const WATCH_MILLIS = 5000;

/** Some revisions of a range. */
export interface RangePeriod {
  readonly range: Pick<RangeRequest, 'key' | 'rangeEnd'>;
  /** The period has the revisions after this one... */
  readonly after: number;
  /** ...up to and including this one. */
  readonly revision: number;
}

export interface KeyChange {
  readonly revision: number;
  readonly isDelete: boolean;
}

/**
 * Returns the last change of each key of a range within a period, if a watch tells that at less cost
 * than a scan of the range. It watches all keys, because every revision then has an event, which
 * shows where the period ends, on any release and through any proxy.
 *
 * Returns undefined if the caller must scan: the watch would cost more, or it fails, for example
 * because the period is compacted or the user may not read all keys.
 * @param sample the response to a read of the range's first key with its value
 */
export async function recentChanges(
  caller: RpcCaller,
  options: CallOptions,
  period: RangePeriod,
  sample: RangeResponse,
): Promise<ReadonlyMap<KeyText, KeyChange> | undefined> {
  if (period.after >= period.revision) return new Map();
  if (!isWatchCheaper(period, sample)) return undefined;
  const bounds = boundsOf(period.range);
  const changes = new Map<KeyText, KeyChange>();
  let reached = period.after;
  const take = ({ events }: WatchResponse): boolean => {
    for (const { type, kv } of events) {
      // A gap means that a compaction has removed events.
      if (kv === undefined || kv.modRevision > reached + 1) return false;
      const [key, revision] = [keyText(kv.key), kv.modRevision];
      reached = Math.max(reached, revision);
      if (revision <= period.after || revision > period.revision || !isWithin(key, bounds))
        continue;
      changes.set(key, { revision, isDelete: type === Event_EventType.DELETE });
    }
    return reached < period.revision;
  };
  // Older releases leave out deletions of the first revision, so that one is not needed.
  await watchAllKeys(caller, options, Math.max(1, period.after), take);
  return reached >= period.revision ? changes : undefined;
}

function isWatchCheaper(
  { after, revision }: RangePeriod,
  { header, kvs, count }: RangeResponse,
): boolean {
  const span = {
    from: after + 1,
    to: revision,
    current: Math.max(revision, header?.revision ?? 0),
  };
  const rows = WATCH_ROWS + scannedRevisions(span, 1);
  const scannedBytes = count * Math.max(ROW_BYTES, kvs[0]?.value.length ?? 0);
  return isRecent(span) && rows * ROW_BYTES < scannedBytes;
}

/** Passes responses to `take` until that returns false or the watch ends. It is never resumed. */
async function watchAllKeys(
  caller: RpcCaller,
  options: CallOptions,
  startRevision: number,
  take: (response: WatchResponse) => boolean,
): Promise<void> {
  let end = (): void => {};
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  let isOver = false;
  const onMessage = (response: WatchResponse): void => {
    isOver ||= response.canceled || !take(response);
    if (isOver) end();
  };
  const limited = { ...options, timeoutMillis: WATCH_MILLIS };
  const call = await caller
    .bidiStream(SERVICES.watch.watch, limited, { onMessage, onClose: end })
    .catch((error: unknown) => (error instanceof RpcError ? undefined : Promise.reject(error)));
  if (call === undefined) return;
  const value = WatchCreateRequest.create({
    key: FROM_KEY_END,
    rangeEnd: FROM_KEY_END,
    startRevision,
  });
  call.send({ requestUnion: { $case: 'createRequest', value } });
  await ended;
  call.cancel();
}
