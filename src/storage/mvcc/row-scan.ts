import { EMPTY_BYTES, type KeyText } from '../../base/bytes.js';
import { rangeKeyValueSize, writeRangeKeyValue } from '../../protocol/proto/hot/range.js';
import { MAX_BORROWED_BYTES } from '../backend/backend.js';
import { VisibleRevision } from './key-history.js';
import type { RowFetcher } from './key-index.js';
import { exclusiveEnd, ONE_KEY, type RangeEnd } from './key-range.js';
import { isNewestVisible, type KeyRecord, lookUp } from './key-record.js';
import type { TreeLeaf } from './key-tree-nodes.js';
import type { RowCache } from './row-cache.js';
import type { MvccState } from './state.js';

/** Each buffer is this many times as large as the last one, up to the maximum. */
const GROWTH = 4;
const MAX_BUFFER_BYTES = 128 * 1024;

/** Receives the rows of a {@link RowScan} in key order. */
export interface RowSink {
  /** Adds rows that are encoded as fields of a RangeResponse. The sink may keep them. */
  addFields(fields: Buffer, count: number): void;
  /** Adds an encoded KeyValue, which the sink may keep. */
  addKeyValue(keyValue: Buffer): void;
}

/**
 * A run is a sequence of rows that are adjacent in the cache. The rows of a step are moved next to
 * each other if their runs have at most this many rows on average.
 */
const MIN_RUN_ROWS = 4;
/** A step's rows are moved only if the step has at least this many. */
const MIN_MOVED_ROWS = 32;

/** Where a step of a {@link RowScan} ends. */
export interface ScanLimits {
  /** Maximum number of keys examined, including those that do not exist at the revision. */
  readonly visited: number;
  /** Maximum number of rows read from the backend because the cache does not hold them. */
  readonly fetched: number;
  /** Maximum number of rows. */
  readonly rows: number;
  /** Number of bytes after which no further row is added. */
  readonly bytes: number;
}

/** Reads the rows of a range in key order, from the index's row cache where possible. */
export class RowScan {
  /** The key where the next step starts; undefined at the end of the range. */
  next: KeyText | undefined;
  /** Number of rows found so far. */
  rows = 0;
  /** Approximate total size of these rows, encoded as fields of a RangeResponse. */
  bytes = 0;
  /** Number of rows that were not in the cache. */
  fetched = 0;
  readonly #state: MvccState;
  readonly #cache: RowCache;
  readonly #end: KeyText | undefined;
  readonly #atRevision: number;
  readonly #rows: RowFetcher;
  readonly #sink: RowSink;
  readonly #uncached: FetchedRows;
  readonly #found = new VisibleRevision();
  /** The leaf that is being read, if no scan has read it before. */
  #newLeaf: TreeLeaf<KeyRecord> | undefined;
  /** Start and end of the current run in the cache. A run is passed to the sink as a whole. */
  #runStart = 0;
  #runEnd = 0;
  #runRows = 0;
  /** Number of runs in this step. */
  #runs = 0;
  /** The first key of this step, and the values of `rows` and `fetched` when the step began. */
  #firstKey: KeyText = '';
  #firstRow = 0;
  #firstFetched = 0;
  #lastRow = 0;
  #lastByte = 0;
  #lastFetched = 0;
  /** Whether the newest row of every key is visible, unless a write transaction is changing it. */
  #isCurrent = false;

  constructor(
    state: MvccState,
    start: KeyText,
    rangeEnd: RangeEnd,
    atRevision: number,
    rows: RowFetcher,
    sink: RowSink,
  ) {
    this.next = start;
    this.#state = state;
    this.#cache = state.index.rows;
    this.#end = rangeEnd === ONE_KEY ? `${start}\0` : exclusiveEnd(rangeEnd);
    this.#atRevision = atRevision;
    this.#rows = rows;
    this.#sink = sink;
    this.#uncached = new FetchedRows((fields, count) => sink.addFields(fields, count));
  }

  /** Reads rows until one of the limits is reached. The limits apply to this step only. */
  step(limits: ScanLimits): void {
    const start = this.next;
    if (start === undefined) return;
    this.next = undefined;
    this.#runs = 0;
    this.#firstKey = start;
    this.#firstRow = this.rows;
    this.#firstFetched = this.fetched;
    this.#isCurrent = this.#atRevision >= this.#state.currentRevision;
    this.#lastRow = this.rows + limits.rows;
    this.#lastByte = this.bytes + limits.bytes;
    this.#lastFetched = this.fetched + limits.fetched;
    let left = limits.visited;
    this.#state.index.scanLeaves(start, this.#end, (leaf, from, to) => {
      const stop = Math.min(to, from + left);
      // Several steps of a scan in the same leaf count as one read.
      if (leaf !== this.#newLeaf) this.#newLeaf = leaf.wasRead ? undefined : leaf;
      leaf.wasRead = true;
      const reached = this.#readLeaf(leaf, from, stop);
      left -= reached - from;
      if (reached === to) return true;
      this.next = leaf.keys[reached];
      return false;
    });
    this.#uncached.endRun();
    this.#endRun();
  }

  /**
   * Moves the rows of the last step next to each other if they are scattered in the cache, so that
   * the next scan of these keys can read them as one run.
   */
  gather(): void {
    const rows = this.rows - this.#firstRow;
    if (rows < MIN_MOVED_ROWS || this.#runs * MIN_RUN_ROWS < rows) return;
    // Do not move the rows if more than half of them were not in the cache.
    if (2 * (this.fetched - this.#firstFetched) > rows) return;
    const cache = this.#cache;
    this.#state.index.scanLeaves(this.#firstKey, this.next ?? this.#end, (leaf, from, to) => {
      for (let entry = from; entry < to; entry++) {
        const position = leaf.notes?.[entry] ?? 0;
        if (cache.holds(position)) leaf.setNote(entry, cache.move(position));
      }
      return true;
    });
  }

  /** Reads the entries from `from` to `to`. Returns the position of the first unread entry. */
  #readLeaf(leaf: TreeLeaf<KeyRecord>, from: number, to: number): number {
    for (let entry = from; entry < to;) {
      if (this.#isFull()) return entry;
      const position = this.#cachedAt(leaf, entry);
      if (position === 0) {
        entry = this.#load(leaf, entry, to);
      } else {
        this.#addCached(position);
        entry++;
      }
    }
    return to;
  }

  /** Returns the position of an entry's visible row in the cache; 0 if the cache lacks it. */
  #cachedAt(leaf: TreeLeaf<KeyRecord>, entry: number): number {
    // A leaf's note for a key is the position of its cached row. The note becomes 0 as soon as a
    // write transaction changes the key.
    const position = leaf.notes?.[entry] ?? 0;
    const isCached = this.#cache.holds(position);
    return isCached && (this.#isCurrent || this.#isNewest(leaf, entry)) ? position : 0;
  }

  #addCached(position: number): void {
    const end = this.#cache.endOf(position);
    if (position !== this.#runEnd) {
      this.#uncached.endRun();
      this.#endRun();
      this.#runStart = position;
    }
    this.#runEnd = end;
    this.#runRows++;
    this.rows++;
    this.bytes += end - position;
  }

  /** Reads consecutive entries that the cache lacks. Returns the first unread entry. */
  #load(leaf: TreeLeaf<KeyRecord>, from: number, to: number): number {
    let entry = from;
    const keyValues = this.#state.backend.readTogether(() => this.#fetch(leaf, from, to));
    for (const end = from + keyValues.length; entry < end && !this.#isFull(); entry++) {
      const keyValue = keyValues[entry - from];
      if (keyValue !== undefined) this.#addFetched(leaf, entry, keyValue, end - entry);
    }
    return entry;
  }

  /**
   * Returns the row of each entry up to the next cached one or to a limit of the step, and undefined
   * for a key that does not exist at the revision.
   */
  #fetch(leaf: TreeLeaf<KeyRecord>, from: number, to: number): (Buffer | undefined)[] {
    const keyValues: (Buffer | undefined)[] = [];
    let rows = Math.min(this.#lastRow - this.rows, this.#lastFetched - this.fetched);
    let bytes = this.#lastByte - this.bytes;
    for (let entry = from; entry < to && rows > 0 && bytes > 0; entry++) {
      if (this.#cachedAt(leaf, entry) !== 0) break;
      const exists = lookUp(leaf.values[entry] as KeyRecord, this.#atRevision, this.#found);
      const keyValue = exists ? this.#rows.fetch(this.#found) : undefined;
      keyValues.push(keyValue);
      if (keyValue === undefined) continue;
      rows--;
      bytes -= keyValue.length;
    }
    return keyValues;
  }

  #addFetched(leaf: TreeLeaf<KeyRecord>, entry: number, keyValue: Buffer, left: number): void {
    this.fetched++;
    // As with single keys, rows are cached only when their leaf is read for the second time.
    const mayAdd = leaf !== this.#newLeaf && this.#isNewest(leaf, entry);
    const position = mayAdd ? this.#cache.add(keyValue) : 0;
    if (position !== 0) {
      leaf.setNote(entry, position);
      this.#addCached(position);
      return;
    }
    this.#endRun();
    if (keyValue.length <= MAX_BORROWED_BYTES) {
      this.#uncached.add(keyValue, left);
    } else {
      this.#uncached.endRun();
      this.#sink.addKeyValue(keyValue);
    }
    this.rows++;
    this.bytes += keyValue.length;
  }

  /** Whether one of the limits of this step is reached. */
  #isFull(): boolean {
    return (
      this.rows >= this.#lastRow ||
      this.bytes >= this.#lastByte ||
      this.fetched >= this.#lastFetched
    );
  }

  #isNewest(leaf: TreeLeaf<KeyRecord>, entry: number): boolean {
    return isNewestVisible(leaf.values[entry] as KeyRecord, this.#atRevision);
  }

  #endRun(): void {
    if (this.#runRows === 0) return;
    this.#runs++;
    this.#cache.countHits(this.#runRows);
    this.#sink.addFields(this.#cache.view(this.#runStart, this.#runEnd), this.#runRows);
    this.#runStart = 0;
    this.#runEnd = 0;
    this.#runRows = 0;
  }
}

/**
 * Encodes short rows that are not cached as fields of a RangeResponse, next to each other. A long
 * response then refers to these runs, as it does to those of the cache, instead of copying them.
 */
class FetchedRows {
  readonly #onRun: (fields: Buffer, count: number) => void;
  #buffer = EMPTY_BYTES;
  /** The current run is `#buffer[#start, #end)`. */
  #start = 0;
  #end = 0;
  #count = 0;

  /** @param onRun may keep the fields */
  constructor(onRun: (fields: Buffer, count: number) => void) {
    this.#onRun = onRun;
  }

  /**
   * Copies an encoded KeyValue.
   * @param expected the number of rows that are known to come, including this one
   */
  add(keyValue: Buffer, expected: number): void {
    const size = rangeKeyValueSize(keyValue.length);
    if (this.#end + size > this.#buffer.length) {
      this.endRun();
      const wanted = Math.max(expected * size, GROWTH * this.#buffer.length);
      this.#buffer = Buffer.allocUnsafe(Math.max(size, Math.min(wanted, MAX_BUFFER_BYTES)));
      this.#start = 0;
      this.#end = 0;
    }
    this.#end = writeRangeKeyValue(this.#buffer, this.#end, keyValue);
    this.#count++;
  }

  endRun(): void {
    if (this.#count === 0) return;
    this.#onRun(this.#buffer.subarray(this.#start, this.#end), this.#count);
    this.#start = this.#end;
    this.#count = 0;
  }
}
