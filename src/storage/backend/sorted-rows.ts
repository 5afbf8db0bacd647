import type { KeyText } from '../../base/bytes.js';
import { lowerBound } from '../../base/sorted-keys.js';

/** Number of rows in a full chunk. Copying a chunk before a write takes about a microsecond. */
const CHUNK_ROWS = 256;

/** Rows in the order of their keys. */
export interface Rows<V> {
  readonly keys: KeyText[];
  readonly values: V[];
}

/** Rows that take little memory because they are created only when they are needed. */
export interface DeferredRows<V> {
  /** Number of rows, at least one. */
  readonly length: number;
  readonly firstKey: KeyText;
  readonly lastKey: KeyText;
  /** Creates the rows. Each call returns new arrays with equal rows. */
  createRows(): Rows<V>;
}

interface Chunk<V> extends Rows<V> {
  /**
   * Only the map whose `#owner` is this object may write to the chunk in place. Every other map
   * copies the chunk first.
   */
  readonly owner: object;
  /** If this is set, `keys` contains only the first key, and `values` is empty. */
  readonly deferred: DeferredRows<V> | undefined;
}

/**
 * A sorted map, stored as chunks of arrays. Appending at the end is cheap, which suits revisions. A
 * clone shares the chunks, and each side copies a chunk before it writes to it, so cloning a map of
 * a million rows copies only a few thousand pointers.
 */
export class SortedRows<V> {
  #chunks: Chunk<V>[];
  #owner: object = {};
  #size: number;
  #changes = 0;

  constructor() {
    this.#chunks = [];
    this.#size = 0;
  }

  get size(): number {
    return this.#size;
  }

  get lastKey(): KeyText | undefined {
    const last = this.#chunks.at(-1);
    return last && lastKeyOf(last);
  }

  /**
   * A counter that grows when a key is added or deleted, or when a chunk is replaced by its copy. A
   * cursor then looks up its position again.
   */
  get changes(): number {
    return this.#changes;
  }

  /** Returns an independent map with the same rows. */
  clone(): SortedRows<V> {
    const copy = new SortedRows<V>();
    copy.#chunks = this.#chunks.slice();
    copy.#size = this.#size;
    this.#owner = {};
    return copy;
  }

  get(key: KeyText): V | undefined {
    // Most reads of revisions are for older ones than a write buffer holds.
    if (key < (this.#chunks[0]?.keys[0] ?? '')) return undefined;
    const rows = this.chunkAt(this.#chunkIndex(key));
    if (rows === undefined) return undefined;
    const index = lowerBound(rows.keys, key);
    return rows.keys[index] === key ? rows.values[index] : undefined;
  }

  /** Returns the previous value, if any. */
  set(key: KeyText, value: V): V | undefined {
    const { lastKey } = this;
    if (lastKey !== undefined && lastKey < key) {
      this.#append(this.#chunks.length - 1, key, value);
      return undefined;
    }
    const position = this.#chunkIndex(key);
    if (position < 0) {
      this.#insertFirst(key, value);
      return undefined;
    }
    const chunk = this.#writable(position);
    const index = lowerBound(chunk.keys, key);
    if (chunk.keys[index] === key) {
      const before = chunk.values[index];
      chunk.values[index] = value;
      return before;
    }
    chunk.keys.splice(index, 0, key);
    chunk.values.splice(index, 0, value);
    this.#size++;
    this.#changes++;
    if (chunk.keys.length > CHUNK_ROWS) {
      this.#split(position, chunk);
    }
    return undefined;
  }

  /**
   * Adds rows after the last one.
   * @throws RangeError if the map already contains a key >= the first new key
   */
  append(deferred: DeferredRows<V>): void {
    const { firstKey, length } = deferred;
    const { lastKey } = this;
    if (lastKey !== undefined && lastKey >= firstKey) {
      throw new RangeError('appended rows must follow all others');
    }
    this.#chunks.push({ owner: this.#owner, keys: [firstKey], values: [], deferred });
    this.#size += length;
    this.#changes++;
  }

  /** Returns the deleted value, if any. */
  delete(key: KeyText): V | undefined {
    const position = this.#chunkIndex(key);
    const shared = this.chunkAt(position);
    if (shared === undefined) return undefined;
    const index = lowerBound(shared.keys, key);
    if (shared.keys[index] !== key) return undefined;
    const chunk = this.#writable(position);
    const before = chunk.values[index];
    chunk.keys.splice(index, 1);
    chunk.values.splice(index, 1);
    this.#size--;
    this.#changes++;
    if (chunk.keys.length === 0) {
      this.#chunks.splice(position, 1);
    } else {
      this.#mergeWithNext(position, chunk);
    }
    return before;
  }

  /** Returns a cursor at the first row with a key >= `start`. */
  cursor(start: KeyText): RowCursor<V> {
    return new RowCursor(this, start);
  }

  /** Returns the position of the first row with a key >= `key`. Used by cursors. */
  locate(key: KeyText): { chunk: number; index: number } {
    const position = Math.max(this.#chunkIndex(key), 0);
    const rows = this.chunkAt(position);
    if (rows === undefined) return { chunk: position, index: 0 };
    const index = lowerBound(rows.keys, key);
    return index < rows.keys.length
      ? { chunk: position, index }
      : { chunk: position + 1, index: 0 };
  }

  /** Returns the rows of the chunk at a position from {@link locate}. Used by cursors. */
  chunkAt(position: number): Rows<V> | undefined {
    const chunk = this.#chunks[position];
    return chunk?.deferred === undefined ? chunk : chunk.deferred.createRows();
  }

  /** Returns the index of the last chunk whose first key is <= `key`, or -1 if there is none. */
  #chunkIndex(key: KeyText): number {
    const chunks = this.#chunks;
    let low = 0;
    let high = chunks.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (((chunks[middle] as Chunk<V>).keys[0] as KeyText) <= key) {
        low = middle + 1;
      } else {
        high = middle;
      }
    }
    return low - 1;
  }

  #insertFirst(key: KeyText, value: V): void {
    this.#size++;
    this.#changes++;
    if (this.#chunks.length === 0) {
      this.#chunks.push(this.#newChunk([key], [value]));
      return;
    }
    const chunk = this.#writable(0);
    chunk.keys.unshift(key);
    chunk.values.unshift(value);
    if (chunk.keys.length > CHUNK_ROWS) {
      this.#split(0, chunk);
    }
  }

  /**
   * Appends a row at the end. A full last chunk is not split, because no row will be inserted into
   * it later.
   */
  #append(position: number, key: KeyText, value: V): void {
    this.#size++;
    this.#changes++;
    const { keys, deferred } = this.#chunks[position] as Chunk<V>;
    if (deferred !== undefined || keys.length >= CHUNK_ROWS) {
      this.#chunks.push(this.#newChunk([key], [value]));
      return;
    }
    const chunk = this.#writable(position);
    chunk.keys.push(key);
    chunk.values.push(value);
  }

  #newChunk(keys: KeyText[], values: V[]): Chunk<V> {
    return { owner: this.#owner, keys, values, deferred: undefined };
  }

  #writable(position: number): Chunk<V> {
    const chunk = this.#chunks[position] as Chunk<V>;
    if (chunk.owner === this.#owner && chunk.deferred === undefined) return chunk;
    const { keys, values } = chunk.deferred?.createRows() ?? chunk;
    const copy = this.#newChunk(keys.slice(), values.slice());
    this.#chunks[position] = copy;
    this.#changes++;
    return copy;
  }

  #split(position: number, chunk: Chunk<V>): void {
    const middle = chunk.keys.length >>> 1;
    const right = this.#newChunk(chunk.keys.splice(middle), chunk.values.splice(middle));
    this.#chunks.splice(position + 1, 0, right);
  }

  #mergeWithNext(position: number, chunk: Chunk<V>): void {
    const next = this.#chunks[position + 1];
    if (next === undefined || next.deferred !== undefined) return;
    if (chunk.keys.length + next.keys.length > CHUNK_ROWS >>> 1) return;
    chunk.keys.push(...next.keys);
    chunk.values.push(...next.values);
    this.#chunks.splice(position + 1, 1);
  }
}

/**
 * Iterates over {@link SortedRows} in ascending order. The map may change in the meantime: the
 * cursor continues after its current row and returns rows that were inserted ahead of it.
 */
export class RowCursor<V> {
  /** Key of the current row, or undefined after the last one. */
  key: KeyText | undefined;
  /** Value of the current row. Valid only while `key` is defined. */
  value: V | undefined;
  readonly #rows: SortedRows<V>;
  #seenChanges: number;
  #chunk = 0;
  #index = 0;
  /** The rows of the current chunk. */
  #current: Rows<V> | undefined;

  constructor(rows: SortedRows<V>, start: KeyText) {
    this.#rows = rows;
    this.#seenChanges = rows.changes;
    this.#seek(start);
    this.#read();
  }

  /** Moves to the next row. */
  advance(): void {
    const from = this.key;
    if (from === undefined) return;
    if (this.#seenChanges === this.#rows.changes) {
      this.#index++;
    } else {
      this.#seek(from);
      if (this.#current?.keys[this.#index] === from) this.#index++;
    }
    this.#read();
  }

  #seek(key: KeyText): void {
    const place = this.#rows.locate(key);
    this.#chunk = place.chunk;
    this.#index = place.index;
    this.#current = this.#rows.chunkAt(place.chunk);
    this.#seenChanges = this.#rows.changes;
  }

  #read(): void {
    if (this.#current !== undefined && this.#index >= this.#current.keys.length) {
      this.#chunk++;
      this.#index = 0;
      this.#current = this.#rows.chunkAt(this.#chunk);
    }
    this.key = this.#current?.keys[this.#index];
    this.value = this.#current?.values[this.#index];
  }
}

function lastKeyOf<V>({ keys, deferred }: Chunk<V>): KeyText {
  return deferred === undefined ? (keys[keys.length - 1] as KeyText) : deferred.lastKey;
}
