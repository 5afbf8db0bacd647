/**
 * Builds the response to a range request from keys that were read from a file, a backup or a
 * selection of Kubernetes objects. `get` then prints the same for them as for a response of a
 * server.
 */

import { EMPTY_BYTES } from '../../base/bytes.js';
import {
  type RangeRequest,
  type RangeResponse,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';

const ORDERS: Readonly<Record<number, (a: KeyValue, b: KeyValue) => number>> = {
  [SortTarget.KEY]: (a, b) => a.key.compare(b.key),
  [SortTarget.VERSION]: (a, b) => a.version - b.version,
  [SortTarget.CREATE]: (a, b) => a.createRevision - b.createRevision,
  [SortTarget.MOD]: (a, b) => a.modRevision - b.modRevision,
  [SortTarget.VALUE]: (a, b) => a.value.compare(b.value),
};

/**
 * Filters, sorts and limits the keys of a range as a server does.
 * @param keyValues sorted by key
 */
export async function answerRange(
  keyValues: AsyncIterable<KeyValue>,
  request: RangeRequest,
): Promise<Omit<RangeResponse, 'header'>> {
  const { countOnly, keysOnly, sortOrder, sortTarget } = request;
  const limit = request.limit > 0 ? request.limit : Number.POSITIVE_INFINITY;
  const sign = sortOrder === SortOrder.DESCEND ? -1 : 1;
  const first = (all: KeyValue[]): KeyValue[] =>
    all.sort((a, b) => sign * (ORDERS[sortTarget]?.(a, b) ?? 0)).slice(0, limit);
  const shown = (keyValue: KeyValue): KeyValue =>
    keysOnly ? { ...keyValue, key: Buffer.from(keyValue.key), value: EMPTY_BYTES } : keyValue;
  let [kvs, count, passed] = [[] as KeyValue[], 0, 0];
  for await (const keyValue of keyValues) {
    count++;
    if (countOnly || !passesFilters(keyValue, request)) continue;
    passed++;
    kvs.push(sortTarget === SortTarget.VALUE ? keyValue : shown(keyValue));
    // Drop the keys beyond the limit from time to time, so that memory does not grow with the
    // range.
    if (kvs.length > 2 * limit) kvs = first(kvs);
  }
  return { kvs: first(kvs).map(shown), count, more: passed > limit };
}

/** Whether a key is within the request's bounds for revisions. An upper bound of 0 means none. */
export function passesFilters(
  { modRevision, createRevision }: KeyValue,
  request: RangeRequest,
): boolean {
  return (
    modRevision >= request.minModRevision &&
    modRevision <= (request.maxModRevision || modRevision) &&
    createRevision >= request.minCreateRevision &&
    createRevision <= (request.maxCreateRevision || createRevision)
  );
}
