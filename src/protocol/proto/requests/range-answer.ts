import { EMPTY_BYTES } from '../../../base/bytes.js';
import type { RangeRequest, RangeResponse } from '../gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../gen/mvccpb/kv.js';
import { fetchLimitOf, limitOf, passesFilters, rankOf, signOf, sortingOf } from './range-rules.js';

/**
 * Answers a range request as a server does, from decoded keys: those of a file, a backup or the
 * proxy's cache.
 * @param keyValues all keys of the range, in key order
 */
export async function answerRange(
  keyValues: AsyncIterable<KeyValue> | Iterable<KeyValue>,
  request: RangeRequest,
): Promise<Omit<RangeResponse, 'header'>> {
  const limit = limitOf(request);
  const fetchLimit = fetchLimitOf(request);
  const first = (all: KeyValue[]): KeyValue[] => all.sort(comparatorOf(request)).slice(0, limit);
  const shown = (keyValue: KeyValue): KeyValue =>
    request.keysOnly
      ? { ...keyValue, key: Buffer.from(keyValue.key), value: EMPTY_BYTES }
      : keyValue;
  let [kvs, count, passed] = [[] as KeyValue[], 0, 0];
  for await (const keyValue of keyValues) {
    count++;
    const { modRevision, createRevision } = keyValue;
    if (count > fetchLimit || !passesFilters(request, modRevision, createRevision)) continue;
    passed++;
    kvs.push(sortingOf(request) === 'value' ? keyValue : shown(keyValue));
    // Drop the keys beyond the limit from time to time, so that memory does not grow with the
    // range.
    if (kvs.length > 2 * limit) kvs = first(kvs);
  }
  return { kvs: first(kvs).map(shown), count, more: passed > limit };
}

function comparatorOf(request: RangeRequest): (a: KeyValue, b: KeyValue) => number {
  const rank = ({ modRevision, createRevision, version }: KeyValue): number =>
    rankOf(request, modRevision, createRevision, version);
  const order = sortingOf(request);
  if (order === 'rank') return (a, b) => rank(a) - rank(b);
  const field = order === 'value' ? 'value' : 'key';
  return (a, b) => signOf(request) * a[field].compare(b[field]);
}
