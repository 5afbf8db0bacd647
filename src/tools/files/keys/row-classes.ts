import type { Row } from '../../../storage/backend/backend.js';
import { isTombstoneKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import type { UserKeyOf } from '../../../storage/offline/keyspace.js';

/*
 * A row of the bucket `key` does not say whether it still is the current value of its key: that
 * depends on the rows after it. This file works that out for every row of a database, in limited
 * memory. `data du` needs it to tell live data from history, and `hashkv` to skip what a compaction
 * removes.
 */

/** The state of a row in the bucket `key` at a given revision. */
export const RowClass = {
  /** Written after the revision. */
  later: 0,
  /** Visible to a read at the revision. */
  live: 1,
  /** Replaced by a later put. */
  superseded: 2,
  /** The last value of a deleted key, or a tombstone. */
  deleted: 3,
} as const;

export type RowClass = (typeof RowClass)[keyof typeof RowClass];

const FIRST_CAPACITY = 1024;
/**
 * Maximum number of slots in the table of keys. A slot takes 12 bytes, so a full-size table takes
 * about 50 MiB.
 */
const MAX_CAPACITY = 2 ** 22;
/** Maximum fraction of the slots that may be in use. */
const MAX_LOAD = 0.7;
const ROWS_PER_BYTE = 4;

/** Stores the class of every row in row order, using 2 bits per row. */
class RowClasses {
  #bits = new Uint8Array(1024);
  /** Number of rows up to the revision. */
  count = 0;

  /** @param ordinal index of the row in the bucket, starting at 0 */
  of(ordinal: number): RowClass {
    const byte = this.#bits[Math.floor(ordinal / ROWS_PER_BYTE)] ?? 0;
    return ((byte >> ((ordinal % ROWS_PER_BYTE) * 2)) & 3) as RowClass;
  }

  set(ordinal: number, rowClass: RowClass): void {
    const at = Math.floor(ordinal / ROWS_PER_BYTE);
    if (at >= this.#bits.length) {
      const bits = new Uint8Array(Math.max(at + 1, this.#bits.length * 2));
      bits.set(this.#bits);
      this.#bits = bits;
    }
    const shift = (ordinal % ROWS_PER_BYTE) * 2;
    const byte = this.#bits[at] ?? 0;
    this.#bits[at] = (byte & ~(3 << shift)) | (rowClass << shift);
  }

  get hasLive(): boolean {
    for (let ordinal = 0; ordinal < this.count; ordinal++) {
      if (this.of(ordinal) === RowClass.live) return true;
    }
    return false;
  }
}

/** The subset of keys that one pass handles: those whose hash modulo `modulus` is `remainder`. */
interface Share {
  readonly modulus: number;
  readonly remainder: number;
}

/**
 * Determines the class of each row with a main revision of at most `revision`. Memory is limited to
 * 2 bits per row and about 50 MiB for a table of keys (twice that while the table is copied). If
 * the keys do not fit into the table, the remaining keys are handled in further passes over the
 * rows.
 * @param readRows reads all rows of the bucket `key` in order; called once per pass
 */
export async function classifyRows(
  readRows: () => AsyncIterable<readonly Row[]>,
  userKeyOf: UserKeyOf,
  revision: number,
  maxCapacity: number = MAX_CAPACITY,
): Promise<RowClasses> {
  const classes = new RowClasses();
  const shares: Share[] = [{ modulus: 1, remainder: 0 }];
  for (let share = shares.pop(); share !== undefined; share = shares.pop()) {
    const pass = new Pass(classes, share, maxCapacity, (left) => shares.push(left));
    let ordinal = 0;
    reading: for await (const rows of readRows()) {
      for (const row of rows) {
        if (mainRevisionOf(row[0]) > revision) break reading;
        pass.take(ordinal++, isTombstoneKey(row[0]), userKeyOf(row));
      }
    }
    classes.count = ordinal;
  }
  return classes;
}

/** One pass over all rows. */
class Pass {
  readonly #classes: RowClasses;
  readonly #hash = new KeyHash();
  readonly #maxCapacity: number;
  readonly #leaveForLater: (share: Share) => void;
  #share: Share;
  #latest = new LatestRows(FIRST_CAPACITY);

  constructor(
    classes: RowClasses,
    share: Share,
    maxCapacity: number,
    leaveForLater: (share: Share) => void,
  ) {
    this.#classes = classes;
    this.#share = share;
    this.#maxCapacity = maxCapacity;
    this.#leaveForLater = leaveForLater;
  }

  take(ordinal: number, isTombstone: boolean, key: Uint8Array): void {
    this.#hash.update(key);
    const { high, low } = this.#hash;
    if (low % this.#share.modulus !== this.#share.remainder) return;
    const before = this.#latest.replace(high, low, ordinal);
    if (before !== undefined && this.#classes.of(before) === RowClass.live) {
      this.#classes.set(before, isTombstone ? RowClass.deleted : RowClass.superseded);
    }
    this.#classes.set(ordinal, isTombstone ? RowClass.deleted : RowClass.live);
    if (this.#latest.isFull) this.#makeRoom();
  }

  /**
   * Enlarges the table, or leaves half of the keys for a later pass. The later pass classifies the
   * rows of those keys again.
   */
  #makeRoom(): void {
    if (this.#latest.capacity < this.#maxCapacity) {
      this.#latest = this.#latest.copy(this.#latest.capacity * 2, () => true);
      return;
    }
    const { modulus, remainder } = this.#share;
    this.#share = { modulus: modulus * 2, remainder };
    this.#leaveForLater({ modulus: modulus * 2, remainder: remainder + modulus });
    this.#latest = this.#latest.copy(
      this.#latest.capacity,
      (low) => low % this.#share.modulus === remainder,
    );
  }
}

/** The newest row of each key. */
class LatestRows {
  readonly capacity: number;
  readonly #high: Uint32Array;
  readonly #low: Uint32Array;
  /** Each slot holds the ordinal of a row plus 1, or 0 if the slot is empty. */
  readonly #rows: Uint32Array;
  #used = 0;

  constructor(capacity: number) {
    this.capacity = capacity;
    this.#high = new Uint32Array(capacity);
    this.#low = new Uint32Array(capacity);
    this.#rows = new Uint32Array(capacity);
  }

  get isFull(): boolean {
    return this.#used > this.capacity * MAX_LOAD;
  }

  /** Sets the newest row of a key and returns the row that it replaces. */
  replace(high: number, low: number, ordinal: number): number | undefined {
    const mask = this.capacity - 1;
    // Use the high half of the hash, because the low bits are the same for all keys of a share.
    let slot = high & mask;
    while (this.#rows[slot] !== 0 && (this.#high[slot] !== high || this.#low[slot] !== low)) {
      slot = (slot + 1) & mask;
    }
    const before = this.#rows[slot] as number;
    this.#rows[slot] = ordinal + 1;
    if (before !== 0) return before - 1;
    this.#high[slot] = high;
    this.#low[slot] = low;
    this.#used++;
    return undefined;
  }

  copy(capacity: number, isKept: (low: number) => boolean): LatestRows {
    const copy = new LatestRows(capacity);
    for (let slot = 0; slot < this.capacity; slot++) {
      const row = this.#rows[slot] as number;
      const low = this.#low[slot] as number;
      if (row !== 0 && isKept(low)) copy.replace(this.#high[slot] as number, low, row - 1);
    }
    return copy;
  }
}

/**
 * A 64-bit hash of a key. The probability that any two of n keys have the same hash is about n² /
 * 2^65: 1 in 3,700 for 100 million keys, 1 in 370,000 for 10 million.
 */
class KeyHash {
  high = 0;
  low = 0;

  /** Hashes a key and stores the two unsigned halves of the hash in `high` and `low`. */
  update(key: Uint8Array): void {
    let high = 0xdeadbeef;
    let low = 0x41c6ce57;
    for (let index = 0; index < key.length; index++) {
      const byte = key[index] as number;
      high = Math.imul(high ^ byte, 0x9e3779b1);
      high ^= high >>> 15;
      low = Math.imul(low ^ byte, 0x5f356495);
      low ^= low >>> 13;
    }
    high = Math.imul(high ^ (high >>> 16), 0x85ebca6b) ^ Math.imul(low ^ (low >>> 13), 0xc2b2ae35);
    low = Math.imul(low ^ (low >>> 16), 0x85ebca6b) ^ Math.imul(high ^ (high >>> 13), 0xc2b2ae35);
    this.high = high >>> 0;
    this.low = low >>> 0;
  }
}
