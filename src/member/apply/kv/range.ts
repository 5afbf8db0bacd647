import { keyText } from '../../../base/bytes.js';
import {
  type RangeRequest,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { valueBytesOf, withoutValue } from '../../../protocol/proto/hot/key-value.js';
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
  const selection = reader.selectChunk(key, rangeEnd, atRevision, fetchLimit, bounds.keys);
  if (selection.next !== undefined) return undefined;
  const selected = selection.entries;
  const isWhole = fetchLimit === 0 || selected.length < fetchLimit;
  const count = isWhole
    ? selected.length
    : reader.countWithin(key, rangeEnd, atRevision, bounds.keys);
  if (count === undefined) return undefined;
  const filtered = hasFilters(request)
    ? selected.filter((entry) => passesFilters(entry, request))
    : selected;
  const { limit } = request;
  const more = limit > 0 && filtered.length > limit;
  const length = more ? limit : filtered.length;
  const keyValues = arrangeWithin(reader, filtered, request, length, bounds.bytes);
  return keyValues && { revision, keyValues, more, count };
}

/**
 * Returns how many keys to read in key order before sorting, or 0 to read all keys. With sort order
 * NONE the limit applies before the sort. So a request with limit 1, sort target CREATE and order
 * NONE reads only the first two keys by name; the second key determines `more`.
 */
export function fetchLimitOf(request: RangeRequest): number {
  const { limit } = request;
  return limit > 0 && hasDefaultOrder(request) && !hasFilters(request) ? limit + 1 : 0;
}

/** Whether the request has no sort order or the default order, ascending by key. */
export function hasDefaultOrder({ sortOrder, sortTarget }: RangeRequest): boolean {
  return (
    sortOrder === SortOrder.NONE ||
    (sortOrder === SortOrder.ASCEND && sortTarget === SortTarget.KEY)
  );
}

export function hasFilters(request: RangeRequest): boolean {
  return (
    request.minModRevision !== 0 ||
    request.maxModRevision !== 0 ||
    request.minCreateRevision !== 0 ||
    request.maxCreateRevision !== 0
  );
}

/** Whether the revisions of a key pass the request's revision filters. */
export function passesFilters(
  { main, created }: Pick<IndexEntry, 'main' | 'created'>,
  request: RangeRequest,
): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  return (
    (maxModRevision === 0 || main <= maxModRevision) &&
    (minModRevision === 0 || main >= minModRevision) &&
    (maxCreateRevision === 0 || created <= maxCreateRevision) &&
    (minCreateRevision === 0 || created >= minCreateRevision)
  );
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
  const { keysOnly, sortOrder, sortTarget } = request;
  if (sortTarget === SortTarget.VALUE) {
    const rows = encodeEntries(reader, entries, entries.length, false, maxBytes);
    if (rows === undefined) return undefined;
    const sorted = sortByValue(rows, sortOrder === SortOrder.DESCEND).slice(0, length);
    return keysOnly ? sorted.map(withoutValue) : sorted;
  }
  const sorted = sortByNumber(entries, sortOrder, sortTarget);
  return encodeEntries(reader, sorted, length, keysOnly, maxBytes);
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

/** Sorts keys by a numeric sort target. Keys with equal numbers stay in key order. */
function sortByNumber(
  entries: IndexEntry[],
  order: SortOrder,
  target: SortTarget,
): readonly IndexEntry[] {
  const sign = order === SortOrder.DESCEND ? -1 : 1;
  switch (target) {
    case SortTarget.VERSION:
      return entries.sort((a, b) => sign * (a.version - b.version));
    case SortTarget.CREATE:
      return entries.sort((a, b) => sign * (a.created - b.created));
    case SortTarget.MOD:
      return entries.sort((a, b) => sign * (a.main - b.main));
    default:
      return sign < 0 ? entries.reverse() : entries;
  }
}

function sortByValue(rows: readonly Buffer[], isDescending: boolean): Buffer[] {
  const sign = isDescending ? -1 : 1;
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
