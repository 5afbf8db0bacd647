import { Slab } from '../../base/slab.js';
import { rangeKeyValueSize, writeRangeKeyValue } from '../../protocol/proto/hot/range.js';
import { KeySlots } from './key-slots.js';
import { LargeRows, MAX_LARGE_ROWS_BYTES } from './large-rows.js';

/** The default capacity, in bytes. */
export const ROW_CACHE_BYTES: number = 64 * 1024 * 1024;
/**
 * A cache grows beyond this size only as long as at least half of its bytes belong to rows that are
 * up to date. Kubernetes reads most rows just before it replaces them.
 */
export const SMALL_CACHE_BYTES: number = 4 * 1024 * 1024;
/** Rows are copied into buffers of this size. The cache allocates them as it grows. */
const SLAB_BYTES = 256 * 1024;
/** Maximum size of the table of keys, as a share of the capacity. */
const TABLE_SHARE = 1 / 16;
/**
 * Larger rows are not copied into slabs, because copying them takes longer than looking them up.
 */
export const MAX_CACHED_ROW_BYTES: number = 16 * 1024;

/** After this many misses the cache decides again whether new rows are worth copying. */
const MISSES_PER_DECISION = 4096;
/** When new rows are not worth copying, the cache adds only one row in this many. */
const RARELY = 16;

/** Result of {@link RowCache.find} for a key that was missed before. */
export const MISSED_BEFORE = -1;
/** In the table of keys, marks a key that was missed once. No row has this position. */
const MISSED_ONCE = 1;
/** In the table of keys, marks a key that was written after its row was cached. */
const OUTDATED = 2;

class RowSlab extends Slab {
  /** Total size of the slab's up-to-date rows. */
  liveBytes = 0;
}

/**
 * Copies of rows that were read recently, encoded as the field `kvs` of a RangeResponse. Only the
 * newest revision of a key is cached.
 *
 * A row is identified by its position, a number above 0 that is never reused. When the cache is
 * full, new rows replace the oldest ones. Rows that were added one after another lie next to each
 * other, so that a response can take many of them at once. The bytes of a row never change, so a
 * response may refer to them until it is sent.
 *
 * If the keys that are read do not fit into the cache, most new rows would be replaced before they
 * are read again. A full cache with more misses than hits therefore adds only a few of the new
 * rows.
 */
export class RowCache {
  /** Caches rows longer than {@link MAX_CACHED_ROW_BYTES} for single-key reads. */
  readonly large = new LargeRows();
  /** The slabs from number `#firstSlab` on. */
  readonly #slabs: RowSlab[] = [];
  #firstSlab = 1;
  #capacity = 0;
  /** Total size of the up-to-date rows in the cache. */
  #liveBytes = 0;
  /** Whether the newest slab has replaced another one. */
  #isFull = false;
  readonly #slots = new KeySlots();
  /** The slab that is being filled. The first slab has number 1. */
  #slab = 0;
  /** Where the next row is written. */
  #end = SLAB_BYTES;
  /** Rows before this position are no longer found. */
  #oldest = SLAB_BYTES;
  /** Number of hits, and of rows passed to {@link add}, since the last decision on adding rows. */
  #hits = 0;
  #misses = 0;
  #addsRarely = false;

  constructor(capacity: number = ROW_CACHE_BYTES) {
    this.setCapacity(capacity);
  }

  /** Sets the maximum size of all rows, in bytes. The cache always has room for 256 KiB. */
  setCapacity(capacity: number): void {
    this.#capacity = capacity;
    this.#slots.maxBytes = capacity * TABLE_SHARE;
    this.large.capacity = Math.min(capacity / 4, MAX_LARGE_ROWS_BYTES);
  }

  /** Memory for the rows that the cache holds, in bytes. */
  get bytes(): number {
    return (this.#slab + 1) * SLAB_BYTES - this.#oldest;
  }

  /**
   * Adds the newest row of a key after a cache miss, and returns the row's position. Returns 0 if
   * the row is too large, or if the cache does not help at the moment.
   * @param keyValue an encoded KeyValue that begins with its key
   */
  add(keyValue: Uint8Array): number {
    if (keyValue.length > MAX_CACHED_ROW_BYTES || !this.#isWorthAdding()) return 0;
    const size = rangeKeyValueSize(keyValue.length);
    const position = this.#reserve(size);
    writeRangeKeyValue(this.#slabAt(position).bytes, offsetOf(position), keyValue);
    return position;
  }

  /** Counts rows that the caller found without {@link find}. */
  countHits(rows: number): void {
    this.#hits += rows;
  }

  #isWorthAdding(): boolean {
    if (++this.#misses >= MISSES_PER_DECISION) {
      this.#addsRarely = this.#isFull && this.#hits < this.#misses;
      this.#hits = 0;
      this.#misses = 0;
    }
    return !this.#addsRarely || this.#misses % RARELY === 0;
  }

  /**
   * Moves the row at `position` so that it directly follows the most recently added row. The cache
   * must hold the row. Returns its new position.
   */
  move(position: number): number {
    const row = this.view(position, this.endOf(position));
    const target = this.#reserve(row.length);
    this.#slabAt(target).bytes.set(row, offsetOf(target));
    this.#retire(position, target);
    return target;
  }

  /** Whether the cache still has the row at a position. False for 0. */
  holds(position: number): boolean {
    return position >= this.#oldest;
  }

  /** Must be called when the key of a cached row is written or deleted. */
  outdate(position: number): void {
    this.#retire(position, OUTDATED);
  }

  /**
   * Counts a row as unused, and replaces its position in the table of keys. A large cache then frees
   * its oldest slabs if none of their rows is in use.
   */
  #retire(position: number, replacement: number): void {
    if (!this.holds(position)) return;
    const slab = this.#slabAt(position);
    const { bytes } = slab;
    const size = fieldSize(bytes, offsetOf(position));
    slab.liveBytes -= size;
    this.#liveBytes -= size;
    const field = contentStart(bytes, offsetOf(position));
    const hash = KeySlots.hash(bytes, contentStart(bytes, field), field + fieldSize(bytes, field));
    this.#slots.replace(hash, position, replacement);
    while (this.bytes > SMALL_CACHE_BYTES && this.#slabAt(this.#oldest).liveBytes === 0) {
      this.#oldest += SLAB_BYTES;
      this.#freeEvicted();
    }
  }

  #freeEvicted(): void {
    const first = this.#oldest / SLAB_BYTES;
    this.#slabs.splice(0, first - this.#firstSlab);
    this.#firstSlab = first;
  }

  /** Returns the position after the row at `position`. The cache must hold that row. */
  endOf(position: number): number {
    return position + fieldSize(this.#slabAt(position).bytes, offsetOf(position));
  }

  /**
   * Returns rows that lie next to each other. The cache must either hold them now or have held them
   * just before the last call of {@link add}. The caller may keep the bytes.
   */
  view(start: number, end: number): Buffer {
    return this.#slabAt(start).view(offsetOf(start), end - start);
  }

  /**
   * Returns the position of the row whose key is `bytes[start, end)`, if the row was passed to
   * {@link remember} and is still cached. Returns {@link MISSED_BEFORE} if {@link rememberMiss} was
   * called for the key (or for a key with the same hash) and the table still records that.
   * Otherwise returns 0.
   */
  find(bytes: Buffer, start: number, end: number): number {
    const slot = this.#slots.find(KeySlots.hash(bytes, start, end));
    if (slot === -1) return 0;
    const position = this.#slots.position(slot);
    if (this.holds(position) && this.#hasKey(position, bytes, start, end)) {
      this.#hits++;
      return position;
    }
    return position === MISSED_ONCE ? MISSED_BEFORE : 0;
  }

  /**
   * Notes that a key was read for the first time. Its row is worth caching if it is read again.
   */
  rememberMiss(bytes: Buffer, start: number, end: number): void {
    this.#slots.set(KeySlots.hash(bytes, start, end), MISSED_ONCE);
  }

  /** Lets {@link find} return the row of a key. */
  remember(bytes: Buffer, start: number, end: number, position: number): void {
    this.#slots.set(KeySlots.hash(bytes, start, end), position);
  }

  #hasKey(position: number, bytes: Buffer, start: number, end: number): boolean {
    const slab = this.#slabAt(position).bytes;
    const field = contentStart(slab, offsetOf(position));
    let at = contentStart(slab, field);
    if (field + fieldSize(slab, field) - at !== end - start) return false;
    for (let from = start; from < end; from++, at++) {
      if (slab[at] !== bytes[from]) return false;
    }
    return true;
  }

  /** Returns the position of the next row. */
  #reserve(size: number): number {
    // Keep a gap between slabs: rows on both sides of it are not next to each other.
    if (this.#end + size >= (this.#slab + 1) * SLAB_BYTES) this.#beginSlab();
    const position = this.#end;
    this.#end = position + size;
    this.#slabAt(position).liveBytes += size;
    this.#liveBytes += size;
    return position;
  }

  #beginSlab(): void {
    // Free the slabs that the previous call evicted. They were kept until now for `view`.
    this.#freeEvicted();
    this.#isFull = !this.#hasRoom();
    // Evicting two slabs for one new one lets a cache with many outdated rows shrink.
    for (let evicted = 0; evicted < 2 && !this.#hasRoom(); evicted++) {
      this.#liveBytes -= this.#slabAt(this.#oldest).liveBytes;
      this.#oldest += SLAB_BYTES;
    }
    this.#slabs.push(new RowSlab(SLAB_BYTES));
    this.#slab++;
    this.#end = this.#slab * SLAB_BYTES;
  }

  /** Whether the cache may grow by one slab. */
  #hasRoom(): boolean {
    const useful = Math.max(SMALL_CACHE_BYTES, 2 * this.#liveBytes);
    return this.bytes === 0 || this.bytes + SLAB_BYTES <= Math.min(this.#capacity, useful);
  }

  #slabAt(position: number): RowSlab {
    return this.#slabs[Math.floor(position / SLAB_BYTES) - this.#firstSlab] as RowSlab;
  }
}

/** Returns the offset of a position in its slab. The size of a slab is a power of two. */
function offsetOf(position: number): number {
  return position & (SLAB_BYTES - 1);
}

/** Returns the offset after the tag and the length of the field at `at`. */
function contentStart(bytes: Buffer, at: number): number {
  let last = at + 1;
  while ((bytes[last] as number) >= 0x80) last++;
  return last + 1;
}

/** Returns the size of a length-delimited field of at most {@link MAX_CACHED_ROW_BYTES} bytes. */
function fieldSize(bytes: Buffer, at: number): number {
  const first = bytes[at + 1] as number;
  if (first < 0x80) return 2 + first;
  const second = bytes[at + 2] as number;
  const length = (first & 0x7f) | ((second & 0x7f) << 7);
  return second < 0x80 ? 3 + length : 4 + (length | ((bytes[at + 3] as number) << 14));
}
