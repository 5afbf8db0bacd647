import { keyText } from '../../../base/bytes.js';
import type { RangeRequest } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { valueBytesOf, withoutValue } from '../../../protocol/proto/hot/key-value.js';
import {
  fetchLimitOf,
  hasFilters,
  limitOf,
  passesFilters,
  rankOf,
  signOf,
  sortingOf,
} from '../../../protocol/proto/requests/range-rules.js';
import type { IndexEntry } from '../../../storage/mvcc/key-index.js';
import type { MvccReader } from '../../../storage/mvcc/reader.js';

/** The result of a range request. */
export interface RangeResult {
  /**
   * The store's current revision, for the response header. It may differ from the requested
   * revision.
   */
  readonly revision: number;
  /** Encoded KeyValues in the order of the response. */
  readonly keyValues: readonly Buffer[];
  /** Whether keys were omitted because of the limit. */
  readonly more: boolean;
  /** Number of keys in the range, regardless of limit and filters. */
  readonly count: number;
}

/** Limits above which a range counts as large. */
export interface RangeBounds {
  /** Number of keys examined, including keys that do not exist at the revision. */
  readonly keys: number;
  /** Total size of the rows that are read, including values that the response omits. */
  readonly bytes: number;
}

/** A range within these limits takes a few milliseconds and is executed without a pause. */
export const AT_ONCE: RangeBounds = { keys: 4000, bytes: 1024 * 1024 };

const NO_BOUNDS: RangeBounds = { keys: Number.POSITIVE_INFINITY, bytes: Number.POSITIVE_INFINITY };

/**
 * Executes a range of any size without a pause.
 * @throws EtcdError FutureRev, Compacted
 */
export function executeRange(reader: MvccReader, request: RangeRequest): RangeResult {
  return executeRangeWithin(reader, request, NO_BOUNDS) as RangeResult;
}

/**
 * Like {@link executeRange}, but returns undefined if the range exceeds the bounds. Such a range is
 * read by `range-steps.ts`, or by `range-in-txn.ts` in a transaction that writes.
 * @throws EtcdError FutureRev, Compacted
 */
export function executeRangeWithin(
  reader: MvccReader,
  request: RangeRequest,
  bounds: RangeBounds,
): RangeResult | undefined {
  const { revision } = reader;
  const atRevision = reader.resolveRevision(request.revision);
  const key = keyText(request.key);
  const rangeEnd = keyText(request.rangeEnd);
  if (request.countOnly) {
    const count = reader.countWithin(key, rangeEnd, atRevision, bounds.keys);
    return count === undefined ? undefined : { revision, keyValues: [], more: false, count };
  }
  const fetchLimit = fetchLimitOf(request);
  const chunkLimit = Number.isFinite(fetchLimit) ? fetchLimit : 0;
  const selection = reader.selectChunk(key, rangeEnd, atRevision, chunkLimit, bounds.keys);
  if (selection.next !== undefined) return undefined;
  const selected = selection.entries;
  const isWhole = selected.length < fetchLimit;
  const count = isWhole
    ? selected.length
    : reader.countWithin(key, rangeEnd, atRevision, bounds.keys);
  if (count === undefined) return undefined;
  const filtered = hasFilters(request)
    ? selected.filter((entry) => passesFilters(request, entry.main, entry.created))
    : selected;
  const limit = limitOf(request);
  const more = filtered.length > limit;
  const length = more ? limit : filtered.length;
  const keyValues = arrangeWithin(reader, filtered, request, length, bounds.bytes);
  return keyValues && { revision, keyValues, more, count };
}

/**
 * Sorts the keys and encodes the first `length` of them. Only a sort by value reads the values of
 * all keys.
 */
export function arrange(
  reader: MvccReader,
  entries: IndexEntry[],
  request: RangeRequest,
  length: number,
): Buffer[] {
  return arrangeWithin(reader, entries, request, length, Number.POSITIVE_INFINITY) as Buffer[];
}

/** Like {@link arrange}, but returns undefined if the rows to read exceed `maxBytes`. */
function arrangeWithin(
  reader: MvccReader,
  entries: IndexEntry[],
  request: RangeRequest,
  length: number,
  maxBytes: number,
): Buffer[] | undefined {
  const { keysOnly } = request;
  const order = sortingOf(request);
  if (order === 'value') {
    const rows = encodeEntries(reader, entries, entries.length, false, maxBytes);
    if (rows === undefined) return undefined;
    const sorted = sortByValue(rows, signOf(request)).slice(0, length);
    return keysOnly ? sorted.map(withoutValue) : sorted;
  }
  if (order === 'rank') entries.sort(byRank(request));
  if (order === 'reverse-key') entries.reverse();
  return encodeEntries(reader, entries, length, keysOnly, maxBytes);
}

function encodeEntries(
  reader: MvccReader,
  entries: readonly IndexEntry[],
  length: number,
  keysOnly: boolean,
  maxBytes: number,
): Buffer[] | undefined {
  const keyValues: Buffer[] = [];
  let bytes = 0;
  for (let i = 0; i < length; i++) {
    const row = reader.fetch(entries[i] as IndexEntry);
    bytes += row.length;
    if (bytes > maxBytes) return undefined;
    keyValues.push(keysOnly ? withoutValue(row) : row);
  }
  return keyValues;
}

/** Compares keys by {@link rankOf}. */
export function byRank(request: RangeRequest): (a: IndexEntry, b: IndexEntry) => number {
  return (a, b) =>
    rankOf(request, a.main, a.created, a.version) - rankOf(request, b.main, b.created, b.version);
}

function sortByValue(rows: readonly Buffer[], sign: number): Buffer[] {
  return rows
    .map((keyValue) => ({ keyValue, value: valueBytesOf(keyValue) }))
    .sort((a, b) => sign * Buffer.compare(a.value, b.value))
    .map(({ keyValue }) => keyValue);
}

/**
 * Returns the encoded KeyValue of a selected key. The row is read even with `keysOnly`, because the
 * index does not contain the lease.
 */
export function encodeEntry(
  reader: MvccReader,
  entry: Pick<IndexEntry, 'main' | 'sub'>,
  keysOnly: boolean,
): Buffer {
  const row = reader.fetch(entry);
  return keysOnly ? withoutValue(row) : row;
}
