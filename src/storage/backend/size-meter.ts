import type { BackendSize } from './backend.js';
import { LMDB_PAGE_BYTES, PAGE_HEADER_BYTES } from './lmdb-page.js';

/** LMDB stores a value longer than this many bytes on pages of its own. */
const LONGEST_IN_LEAF = 2009;
/**
 * Bytes that the row of such a large value takes in its leaf page: node header (8), key (17),
 * reference to the pages (24), padding (1), node offset (2).
 */
const LEAF_ENTRY_BYTES = 52;
/**
 * Additional bytes that a value of the bucket `key` takes in bbolt: the key, the row header and
 * half a page header.
 */
const BBOLT_EXTRA_BYTES = 17 + 16 + 8;
/** bbolt packs two large rows into neighbouring pages, so each takes a multiple of half a page. */
const HALF_PAGE_BYTES = LMDB_PAGE_BYTES / 2;
/** Approximate maximum of the extra bytes that LMDB needs over bbolt, per page of a large value. */
const MAX_EXCESS_OF_PAGE = HALF_PAGE_BYTES / 2;

/**
 * Converts the size of an LMDB file into the size that a bbolt file with the same rows would have,
 * which is what the quota counts. LMDB rounds each large value up to whole pages, so a value
 * slightly larger than a page takes a third more space than in bbolt. This excess is subtracted, so
 * that a quota holds as many keys as in etcd.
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

  /** Counts a value that is written to the bucket `key`. */
  add(bytes: number): void {
    if (bytes <= LONGEST_IN_LEAF) return;
    const pages = Math.ceil((bytes + PAGE_HEADER_BYTES) / LMDB_PAGE_BYTES);
    const inBbolt = Math.ceil((bytes + BBOLT_EXTRA_BYTES) / HALF_PAGE_BYTES) * HALF_PAGE_BYTES;
    this.#addedPages += pages;
    this.#addedExcess += Math.max(0, pages * LMDB_PAGE_BYTES + LEAF_ENTRY_BYTES - inBbolt);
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
    this.#excess = this.#excess * Math.min(1, Math.max(0, kept)) + this.#addedExcess;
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
