import type { LeafCursor } from './lmdb-leaf.js';
import type { LmdbRowPages } from './lmdb-row-pages.js';

/* Credit is counted in the time that one row from a page saves. */
const LEAF_COST = 4;
const FIRST_CREDIT = 3 * LEAF_COST;
const MAX_CREDIT = 16 * LEAF_COST;
/** Number of reads that are left to LMDB before the next try. Each failed try doubles it. */
const MIN_PAUSE = 128;
const MAX_PAUSE = 8192;

/**
 * Serves consecutive reads of the bucket `key` from one leaf page, as long as that pays off. Keys
 * that were written together are often read together, and a search by LMDB takes twice as long.
 */
export class LmdbReadAhead {
  readonly #pages: LmdbRowPages;
  #leaf: LeafCursor | undefined;
  /** The row after the last one that was read. */
  #next = 0;
  #credit = FIRST_CREDIT;
  #pause = MIN_PAUSE;
  #skips = MIN_PAUSE;

  constructor(pages: LmdbRowPages) {
    this.#pages = pages;
  }

  /**
   * Returns a verified value, or undefined if the caller must search for it.
   * @throws LmdbFileError
   */
  get(key: Uint8Array): Buffer | undefined {
    if (this.#skips > 0) {
      this.#skips--;
      return undefined;
    }
    const leaf = this.#moveTo(key);
    // A value on pages of its own is read faster from LMDB's map.
    const isHit = leaf !== undefined && leaf.large === undefined;
    this.#note(isHit ? 1 : -1);
    return isHit ? this.#pages.valueAt('key', leaf) : undefined;
  }

  /** Returns a cursor at the row with the key; undefined if there is no such row. */
  #moveTo(key: Uint8Array): LeafCursor | undefined {
    let leaf = this.#leaf;
    if (leaf?.hasKeyAt(this.#next++, key) === true) return leaf;
    if (leaf === undefined || !leaf.spans(key)) {
      this.#credit -= LEAF_COST;
      leaf = this.#pages.leafOf('key', key);
      this.#leaf = leaf;
    }
    const row = leaf?.rowsBelow(key) ?? 0;
    this.#next = row + 1;
    return leaf?.hasKeyAt(row, key) === true ? leaf : undefined;
  }

  #note(gain: number): void {
    this.#credit = Math.min(this.#credit + gain, MAX_CREDIT);
    if (this.#credit === MAX_CREDIT) this.#pause = MIN_PAUSE;
    if (this.#credit > 0) return;
    this.#leaf = undefined;
    this.#credit = FIRST_CREDIT;
    this.#skips = this.#pause;
    this.#pause = Math.min(2 * this.#pause, MAX_PAUSE);
  }
}
