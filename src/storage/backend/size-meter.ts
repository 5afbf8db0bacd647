import { nextTurn } from '../../base/platform/time/real-timers.js';
import type { BackendSize, BackendSnapshot } from './backend.js';
import { hasOwnPages, LastLeaf } from './last-leaf.js';
import { LMDB_PAGE_BYTES, PAGE_HEADER_BYTES } from './lmdb-page.js';

/** Length of a key of the bucket `key`. */
const KEY_BYTES = 17;
/** Bytes that a row takes in bbolt besides its value: header and key. */
const BBOLT_ROW_BYTES = 16 + KEY_BYTES;
const BBOLT_LEAF_HEADER_BYTES = 16;
/** A leaf of bbolt takes this many rows, however large they are. It then spans several pages. */
const BBOLT_LEAST_ROWS = 2;
/** Further rows are added while the leaf stays within this length: etcd fills pages to 90%. */
const BBOLT_FILLED_BYTES = 0.9 * LMDB_PAGE_BYTES;
/** Approximate maximum of the extra bytes that LMDB needs over bbolt, per page of a large value. */
const MAX_EXCESS_OF_PAGE = LMDB_PAGE_BYTES / 2;
/** Number of leaf pages read in one turn of the event loop. */
const LEAVES_PER_TURN = 1000;
/** Leaves count as full if at most this share of them is gaps. */
const NEGLIGIBLE_GAPS = 0.1;

/** The numbers that LMDB keeps about the bucket `key`. */
export interface KeyTableStats {
  readonly leafPages: number;
  readonly overflowPages: number;
}

/**
 * Converts the size of an LMDB file into the size that a bbolt file with the same rows would have,
 * which is what the quota counts. LMDB rounds each large value up to whole pages, whereas bbolt lets
 * it share its pages with a neighbour. The meter divides the rows into leaves as bbolt would. For
 * each leaf with a large value, it subtracts the excess that LMDB needs for the same rows. Small
 * values take no more space in LMDB than in bbolt.
 *
 * When a file is opened, the gaps in its leaves are subtracted, too. They come from deletions and
 * from earlier releases. etcd's defragmentation closes such gaps; LMDB's copies the pages as they are.
 *
 * For deleted values only the number of pages is known; they are assumed to have had the average
 * excess. The excess of the freed pages continues to be subtracted until the file is rewritten, so
 * that deleting keys never makes the reported size grow.
 */
export class SizeMeter {
  /** Bytes that follow each value in LMDB. etcd has no checksums, so the quota omits them. */
  readonly checksumBytes: number;
  /** Number of pages of large values at the last commit, and their total excess in bytes. */
  #pages = 0;
  #excess = 0;
  /** The total that is subtracted, including the excess of free pages, in bytes. */
  #subtracted = 0;
  #addedPages = 0;
  #addedExcess = 0;
  /** Bytes of the gaps that the file had when it was opened, and certainly still has. */
  #gaps = 0;
  /** Bytes of leaf pages that the added rows take in LMDB without gaps. */
  #packedBytes = 0;
  /** The leaf that bbolt would be filling: its rows, its length, and the rows' length in LMDB. */
  #leafRows = 0;
  #leafBytes = BBOLT_LEAF_HEADER_BYTES;
  #leafBytesInLmdb = 0;
  #leafHasLarge = false;
  readonly #inLmdb = new LastLeaf(0);

  constructor(checksumBytes: number) {
    this.checksumBytes = checksumBytes;
  }

  /**
   * Creates the meter for a file that was just opened. It reads all leaves, unless the first ones
   * show that the file's own size is close enough.
   */
  static async of(
    view: BackendSnapshot,
    { overflowPages }: KeyTableStats,
    allocated: number,
    checksumBytes: number,
  ): Promise<SizeMeter> {
    const meter = new SizeMeter(checksumBytes);
    const hasManyLarge = overflowPages * MAX_EXCESS_OF_PAGE > allocated / 100;
    let leaves = 0;
    for (const _ of view.visit?.('key', (_, _keyAt, at, end) => meter.add(end - at), true) ?? []) {
      // The last page is not full yet.
      meter.#gaps = Math.max(0, leaves * LMDB_PAGE_BYTES - meter.#packedBytes);
      if (++leaves % LEAVES_PER_TURN !== 0) continue;
      const areFull = meter.#gaps <= NEGLIGIBLE_GAPS * leaves * LMDB_PAGE_BYTES;
      if (areFull && !hasManyLarge) return new SizeMeter(checksumBytes);
      await nextTurn();
    }
    return meter;
  }

  /** Counts a value that is appended to the bucket `key`. */
  add(bytes: number): void {
    const row = bytes + BBOLT_ROW_BYTES;
    const isFull = this.#leafBytes + row > BBOLT_FILLED_BYTES;
    if (isFull && this.#leafRows >= BBOLT_LEAST_ROWS) this.#endLeaf();
    this.#leafRows++;
    this.#leafBytes += row;
    const stored = bytes + this.checksumBytes;
    const packed = this.#inLmdb.add(KEY_BYTES, stored);
    this.#leafBytesInLmdb += packed;
    this.#packedBytes += packed;
    if (!hasOwnPages(KEY_BYTES, stored)) return;
    const pages = Math.ceil((stored + PAGE_HEADER_BYTES) / LMDB_PAGE_BYTES);
    this.#addedPages += pages;
    this.#leafBytesInLmdb += pages * LMDB_PAGE_BYTES;
    this.#leafHasLarge = true;
  }

  #endLeaf(): void {
    if (this.#leafHasLarge) {
      const inBbolt = Math.ceil(this.#leafBytes / LMDB_PAGE_BYTES) * LMDB_PAGE_BYTES;
      this.#addedExcess += this.#leafBytesInLmdb - inBbolt;
    }
    this.#leafRows = 0;
    this.#leafBytes = BBOLT_LEAF_HEADER_BYTES;
    this.#leafBytesInLmdb = 0;
    this.#leafHasLarge = false;
  }

  /** Returns the converted size after a commit. */
  measure(
    { overflowPages: pages, leafPages: leaves }: KeyTableStats,
    { allocated, inUse }: BackendSize,
  ): BackendSize {
    const isFirst = this.#pages === 0 && this.#subtracted === 0;
    const kept = this.#pages === 0 ? 0 : (pages - this.#addedPages) / this.#pages;
    this.#excess = Math.max(0, this.#excess * Math.min(1, Math.max(0, kept)) + this.#addedExcess);
    this.#pages = pages;
    this.#addedPages = 0;
    this.#addedExcess = 0;
    // Each leaf page that was freed may have taken a page of gaps with it.
    this.#gaps = Math.max(0, Math.min(this.#gaps, leaves * LMDB_PAGE_BYTES - this.#packedBytes));
    const excess = Math.min(this.#excess + this.#gaps, inUse);
    // Assume that the free pages of a newly opened file held the same kind of values.
    const ofFreePages = isFirst ? this.#excess * (allocated / inUse - 1) : 0;
    const most = excess + allocated - inUse;
    this.#subtracted = Math.min(most, Math.max(this.#subtracted, excess + ofFreePages));
    return {
      allocated: Math.round(allocated - this.#subtracted),
      inUse: Math.round(inUse - excess),
    };
  }
}
