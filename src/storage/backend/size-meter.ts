import type { BackendSize } from './backend.js';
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

/**
 * Converts the size of an LMDB file into the size that a bbolt file with the same rows would have,
 * which is what the quota counts. LMDB rounds each large value up to whole pages, whereas bbolt lets
 * it share its pages with a neighbour. The meter divides the rows into leaves as bbolt would. For
 * each leaf with a large value, it subtracts the excess that LMDB needs for the same rows. Small
 * values take no more space in LMDB than in bbolt.
 *
 * For deleted values only the number of pages is known; they are assumed to have had the average
 * excess. The excess of the freed pages continues to be subtracted until the file is rewritten, so
 * that deleting keys never makes the reported size grow.
 */
export class SizeMeter {
  /** Number of pages of large values at the last commit, and their total excess in bytes. */
  #pages = 0;
  #excess = 0;
  /** The total that is subtracted, including the excess of free pages, in bytes. */
  #subtracted = 0;
  #addedPages = 0;
  #addedExcess = 0;
  /** The leaf that bbolt would be filling: its rows, its length, and the rows' length in LMDB. */
  #leafRows = 0;
  #leafBytes = BBOLT_LEAF_HEADER_BYTES;
  #leafBytesInLmdb = 0;
  #leafHasLarge = false;
  readonly #inLmdb = new LastLeaf(0);

  /** Counts a value that is appended to the bucket `key`. */
  add(bytes: number): void {
    const row = bytes + BBOLT_ROW_BYTES;
    const isFull = this.#leafBytes + row > BBOLT_FILLED_BYTES;
    if (isFull && this.#leafRows >= BBOLT_LEAST_ROWS) this.#endLeaf();
    this.#leafRows++;
    this.#leafBytes += row;
    this.#leafBytesInLmdb += this.#inLmdb.add(KEY_BYTES, bytes);
    if (!hasOwnPages(KEY_BYTES, bytes)) return;
    const pages = Math.ceil((bytes + PAGE_HEADER_BYTES) / LMDB_PAGE_BYTES);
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

  /**
   * Whether a file has so many pages of large values that the lengths of its values must be
   * measured.
   */
  static isNeeded(pages: number, allocated: number): boolean {
    return pages * MAX_EXCESS_OF_PAGE > allocated / 100;
  }

  /** Returns the converted size after a commit. */
  measure(pages: number, { allocated, inUse }: BackendSize): BackendSize {
    const isFirst = this.#pages === 0 && this.#subtracted === 0;
    const kept = this.#pages === 0 ? 0 : (pages - this.#addedPages) / this.#pages;
    this.#excess = Math.max(0, this.#excess * Math.min(1, Math.max(0, kept)) + this.#addedExcess);
    this.#pages = pages;
    this.#addedPages = 0;
    this.#addedExcess = 0;
    // Assume that the free pages of a newly opened file held the same kind of values.
    const ofFreePages = isFirst ? this.#excess * (allocated / inUse - 1) : 0;
    const most = this.#excess + allocated - inUse;
    this.#subtracted = Math.min(most, Math.max(this.#subtracted, this.#excess + ofFreePages));
    return {
      allocated: Math.round(allocated - this.#subtracted),
      inUse: Math.round(inUse - this.#excess),
    };
  }
}
