import { keyText } from '../../../base/bytes.js';
import { type Steps, sortByInSteps } from '../../../base/steps.js';
import type { RangeRequest } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { valueBytesOf, withoutValue } from '../../../protocol/proto/hot/key-value.js';
import {
  fetchLimitOf,
  limitOf,
  passesFilters,
  signOf,
  sortingOf,
} from '../../../protocol/proto/requests/range-rules.js';
import type { IndexEntry } from '../../../storage/mvcc/key-index.js';
import type { MvccReader } from '../../../storage/mvcc/reader.js';
import { AT_ONCE, byRank, executeRangeWithin, type RangeResult } from './range.js';

/** Number of keys read from the index per step. */
const STEP_KEYS = 256;
/** Total size of the rows read per step, in bytes. */
const STEP_BYTES = 256 * 1024;

/**
 * Executes a range of any size in short steps, as part of a transaction that also writes. Returns
 * the same result as `executeRange`.
 * @throws EtcdError FutureRev, Compacted
 */
export function* executeRangeInTxn(reader: MvccReader, request: RangeRequest): Steps<RangeResult> {
  const small = executeRangeWithin(reader, request, AT_ONCE);
  if (small !== undefined) return small;
  const { revision } = reader;
  const { entries, count } = yield* select(reader, request);
  const { keysOnly } = request;
  const limit = limitOf(request);
  const order = sortingOf(request);
  const more = entries.length > limit;
  const length = more ? limit : entries.length;
  if (order !== 'value') {
    if (order === 'reverse-key') entries.reverse();
    const sorted = order === 'rank' ? yield* sortByInSteps(entries, byRank(request)) : entries;
    const keyValues = yield* encode(reader, sorted.slice(0, length), keysOnly);
    return { revision, keyValues, more, count };
  }
  const sign = signOf(request);
  const rows = yield* encode(reader, entries, false);
  const sorted = yield* sortByInSteps(
    rows,
    (a, b) => sign * Buffer.compare(valueBytesOf(a), valueBytesOf(b)),
  );
  const chosen = sorted.slice(0, length);
  for (let i = 0; keysOnly && i < length; i++) {
    chosen[i] = withoutValue(chosen[i] as Buffer);
    if (i % STEP_KEYS === 0) yield;
  }
  return { revision, keyValues: chosen, more, count };
}

/** Selects the keys that may be in the response, and counts all keys of the range. */
function* select(
  reader: MvccReader,
  request: RangeRequest,
): Steps<{ readonly entries: IndexEntry[]; readonly count: number }> {
  const atRevision = reader.resolveRevision(request.revision);
  const rangeEnd = keyText(request.rangeEnd);
  const needed = fetchLimitOf(request);
  const entries: IndexEntry[] = [];
  let count = 0;
  let isCounting = false;
  let next: string | undefined = keyText(request.key);
  while (next !== undefined) {
    if (entries.length >= needed && !isCounting) {
      const all = reader.countWithin(keyText(request.key), rangeEnd, atRevision, AT_ONCE.keys);
      if (all !== undefined) return { entries, count: all };
      isCounting = true;
    }
    const chunk = reader.selectChunk(next, rangeEnd, atRevision, 0, STEP_KEYS);
    count += chunk.entries.length;
    for (const entry of chunk.entries) {
      if (entries.length < needed && passesFilters(request, entry.main, entry.created))
        entries.push(entry);
    }
    next = chunk.next;
    yield;
  }
  return { entries, count };
}

function* encode(
  reader: MvccReader,
  entries: readonly IndexEntry[],
  keysOnly: boolean,
): Steps<Buffer[]> {
  const keyValues: Buffer[] = [];
  let bytes = 0;
  for (const entry of entries) {
    const row = reader.fetch(entry);
    keyValues.push(keysOnly ? withoutValue(row) : row);
    bytes += row.length;
    if (bytes < STEP_BYTES && keyValues.length % STEP_KEYS !== 0) continue;
    bytes = 0;
    yield;
  }
  return keyValues;
}
