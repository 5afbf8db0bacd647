import { type KeyText, keyText } from '../../../base/bytes.js';
import { NumberTable } from '../../../base/number-table.js';
import { sortIndexesInSteps } from '../../../base/sort-steps.js';
import type { RangeRequest } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { appendRangeKeyValue, appendRangeSummary } from '../../../protocol/proto/hot/range.js';
import { fieldOf } from '../../../protocol/proto/message-table.js';
import {
  fetchLimitOf,
  hasFilters,
  isPlainRange,
  limitOf,
  passesFilters,
  rankOf,
  signOf,
  sortingOf,
} from '../../../protocol/proto/requests/range-rules.js';
import { MessagePieces } from '../../../protocol/proto/wire/message-pieces.js';
import type { IndexEntry } from '../../../storage/mvcc/key-index.js';
import type { MvccReader } from '../../../storage/mvcc/reader.js';
import { encodeEntry } from './range.js';
import { RowTable } from './row-table.js';

const HEADER = fieldOf('etcdserverpb.RangeResponse', 'header').number;

/** Number of keys read from the index at a time. This takes about 0.1 ms. */
const STEP_KEYS = 128;
/** Limits of one step that reads complete rows. Such a step takes about 0.2 ms. */
const ROWS_PER_STEP = { visited: 2048, fetched: STEP_KEYS, bytes: 256 * 1024 };
/**
 * When sorting by a number, how many comparisons to make between two calls of
 * {@link ReadPace.pause}.
 */
const STEP_COMPARES = 4096;
/**
 * When sorting by value, the approximate number of bytes to compare between two calls of
 * {@link ReadPace.pause}.
 */
const STEP_COMPARED_BYTES = 4 * 1024 * 1024;
/** Maximum number of keys that are counted without a pause. */
const COUNTED_AT_ONCE = 10_000;

/** Lets other work run on the event loop during a long read. */
export interface ReadPace {
  /**
   * Called after each small step. If it returns undefined, the read continues at once. Otherwise
   * the read continues when the promise resolves, and fails if the promise rejects.
   * @param heldBytes the memory that the read currently uses
   */
  pause(heldBytes: number): Promise<void> | undefined;
}

/**
 * Executes a range of any size in small steps and returns the encoded response. The result is the
 * same as with {@link executeRange}. The reader must stay at its revision while other requests are
 * applied.
 * @param encodeHeader returns the response header for the store's revision
 * @throws EtcdError FutureRev, Compacted; and the error with which `pace.pause` rejects
 */
export async function readRangeInSteps(
  reader: MvccReader,
  request: RangeRequest,
  encodeHeader: (revision: number) => Uint8Array,
  pace: ReadPace,
): Promise<MessagePieces> {
  const response = new MessagePieces();
  response.appendField(HEADER, encodeHeader(reader.revision));
  response.endPiece();
  const atRevision = reader.resolveRevision(request.revision);
  const range: RangeSteps = { reader, request, atRevision, response, pace };
  const order = sortingOf(request);
  let found: Found;
  if (request.countOnly) {
    found = { more: false, count: await countAll(range) };
  } else if (isPlainRange(request)) {
    found = await readRows(range);
  } else if (order === 'key') {
    found = await readInOrder(range);
  } else if (order === 'value') {
    found = await readSortedByValue(range);
  } else {
    found = await readSortedByNumber(range);
  }
  // `request-stats.ts` reads the count from the last piece, which must therefore contain no rows.
  response.endPiece();
  appendRangeSummary(response, found.more, found.count);
  return response;
}

/** Returns how many keys a response of {@link readRangeInSteps} contains. */
export function keysIn(response: MessagePieces): number {
  // Subtract the field that holds the header.
  return response.fields - 1;
}

interface RangeSteps {
  readonly reader: MvccReader;
  readonly request: RangeRequest;
  readonly atRevision: number;
  readonly response: MessagePieces;
  readonly pace: ReadPace;
}

interface Found {
  readonly more: boolean;
  readonly count: number;
}

/** Yields the keys of the range in key order, in small groups. */
async function* selectInSteps(
  { reader, request, atRevision, pace }: Omit<RangeSteps, 'response'>,
  heldBytes: () => number,
): AsyncGenerator<readonly IndexEntry[], void> {
  let key: KeyText | undefined = keyText(request.key);
  const rangeEnd = keyText(request.rangeEnd);
  while (key !== undefined) {
    const { entries, next } = reader.selectChunk(key, rangeEnd, atRevision, 0, STEP_KEYS);
    yield entries;
    key = next;
    const waiting = pace.pause(heldBytes());
    if (waiting !== undefined) await waiting;
  }
}

/**
 * Counts the keys of a range that exist at a revision.
 * @param heldBytes the memory that the caller uses, passed on to `pace.pause`
 */
export async function countInSteps(
  reader: MvccReader,
  request: RangeRequest,
  atRevision: number,
  pace: ReadPace,
  heldBytes = 0,
): Promise<number> {
  const key = keyText(request.key);
  const rangeEnd = keyText(request.rangeEnd);
  const fast = reader.countWithin(key, rangeEnd, atRevision, COUNTED_AT_ONCE);
  if (fast !== undefined) return fast;
  let count = 0;
  const range = { reader, request, atRevision, pace };
  for await (const entries of selectInSteps(range, () => heldBytes)) count += entries.length;
  return count;
}

function countAll({ reader, request, atRevision, pace, response }: RangeSteps): Promise<number> {
  return countInSteps(reader, request, atRevision, pace, response.heldBytes);
}

/** Adds complete rows to the response in key order. */
async function readRows(range: RangeSteps): Promise<Found> {
  const { reader, request, atRevision, response, pace } = range;
  const limit = limitOf(request);
  const scan = reader.scan(keyText(request.key), keyText(request.rangeEnd), atRevision, {
    addFields: (fields, count) => response.appendFields(fields, count),
    addKeyValue: (keyValue) => appendRangeKeyValue(response, keyValue),
  });
  while (scan.next !== undefined && scan.rows < limit) {
    scan.step({ ...ROWS_PER_STEP, rows: limit - scan.rows });
    scan.gather();
    const waiting = pace.pause(response.heldBytes);
    if (waiting !== undefined) await waiting;
  }
  if (scan.next === undefined) return { more: false, count: scan.rows };
  const count = await countAll(range);
  return { more: count > scan.rows, count };
}

/** Reads a range in key order and appends each KeyValue to the response as soon as it is found. */
async function readInOrder(range: RangeSteps): Promise<Found> {
  const { reader, request, response, pace } = range;
  const { keysOnly } = request;
  const limit = limitOf(request);
  const isFiltered = hasFilters(request);
  let selected = 0;
  let written = 0;
  for await (const entries of selectInSteps(range, () => response.heldBytes)) {
    selected += entries.length;
    for (const entry of entries) {
      if (isFiltered && !passesFilters(request, entry.main, entry.created)) continue;
      if (written === limit) return { more: true, count: await countAll(range) };
      appendRangeKeyValue(response, encodeEntry(reader, entry, keysOnly));
      written++;
      // Pause after each row, because rows may be large.
      const waiting = pace.pause(response.heldBytes);
      if (waiting !== undefined) await waiting;
    }
  }
  return { more: false, count: selected };
}

/** Columns of the table in which the selected keys are sorted. */
const MAIN = 0;
const SUB = 1;
const RANK = 2;

async function readSortedByNumber(range: RangeSteps): Promise<Found> {
  const { reader, request, response, pace } = range;
  const { keysOnly } = request;
  const table = new NumberTable(3);
  const heldBytes = (): number => table.heldBytes + response.heldBytes;
  const found = await selectToSort(range, heldBytes, (entry) => {
    table.push(entry.main, entry.sub, rankOf(request, entry.main, entry.created, entry.version));
    return undefined;
  });
  const order =
    sortingOf(request) === 'reverse-key'
      ? undefined
      : await sortIndexesInSteps(
          table.length,
          (a, b) => table.get(a, RANK) - table.get(b, RANK),
          STEP_COMPARES,
          () => pace.pause(heldBytes()),
        );
  for (let i = 0; i < found.length; i++) {
    const row = order === undefined ? table.length - 1 - i : (order[i] as number);
    const entry = { main: table.get(row, MAIN), sub: table.get(row, SUB) };
    appendRangeKeyValue(response, encodeEntry(reader, entry, keysOnly));
    const waiting = pace.pause(heldBytes());
    if (waiting !== undefined) await waiting;
  }
  return found;
}

async function readSortedByValue(range: RangeSteps): Promise<Found> {
  const { reader, request, response, pace } = range;
  const { keysOnly } = request;
  const rows = new RowTable();
  const heldBytes = (): number => rows.heldBytes + response.heldBytes;
  const found = await selectToSort(range, heldBytes, (entry) => {
    rows.push(reader.fetch(entry));
    return pace.pause(heldBytes());
  });
  const sign = signOf(request);
  const stepCompares = Math.floor(STEP_COMPARED_BYTES / (rows.averageBytes + 1024));
  const order = await sortIndexesInSteps(
    rows.length,
    (a, b) => sign * rows.compareValues(a, b),
    Math.max(1, stepCompares),
    () => pace.pause(heldBytes()),
  );
  for (let i = 0; i < found.length; i++) {
    const row = order[i] as number;
    appendRangeKeyValue(response, keysOnly ? rows.withoutValue(row) : rows.get(row));
    const waiting = pace.pause(heldBytes());
    if (waiting !== undefined) await waiting;
  }
  return found;
}

/**
 * Selects the keys to sort and passes each to `add`. `length` in the result is the number of keys
 * in the response.
 */
async function selectToSort(
  range: RangeSteps,
  heldBytes: () => number,
  add: (entry: IndexEntry) => Promise<void> | undefined,
): Promise<Found & { readonly length: number }> {
  const { request } = range;
  const limit = limitOf(request);
  const fetchLimit = fetchLimitOf(request);
  const isFiltered = hasFilters(request);
  let selected = 0;
  let added = 0;
  select: for await (const entries of selectInSteps(range, heldBytes)) {
    for (const entry of entries) {
      selected++;
      if (isFiltered && !passesFilters(request, entry.main, entry.created)) continue;
      const waiting = add(entry);
      if (waiting !== undefined) await waiting;
      added++;
      if (selected === fetchLimit) break select;
    }
  }
  const more = added > limit;
  const count = selected === fetchLimit ? await countAll(range) : selected;
  return { more, count, length: more ? limit : added };
}
