import { LMDB_PAGE_BYTES, PAGE_HEADER_BYTES } from './lmdb-page.js';

/** Bytes that a row takes in a leaf page besides its key and value: header (8) and offset (2). */
const ROW_BYTES = 10;
/** If a key and its value are longer than this together, the value gets pages of its own. */
const LONGEST_IN_LEAF = 2026;
/** Length of the reference to those pages. */
const REFERENCE_BYTES = 24;

/** Whether LMDB stores a value on pages of its own. */
export function hasOwnPages(keyBytes: number, valueBytes: number): boolean {
  return keyBytes + valueBytes > LONGEST_IN_LEAF;
}

/** Follows how appended rows fill the last leaf page of an LMDB table. */
export class LastLeaf {
  #room: number;

  /** @param room the unused bytes of the page */
  constructor(room: number) {
    this.#room = room;
  }

  /** Whether the row needs a new page. */
  isFullFor(keyBytes: number, valueBytes: number): boolean {
    return rowBytes(keyBytes, valueBytes) > this.#room;
  }

  /** Returns the bytes of leaf pages that the row uses up, including the rest of a full page. */
  add(keyBytes: number, valueBytes: number): number {
    const bytes = rowBytes(keyBytes, valueBytes);
    let skipped = 0;
    if (bytes > this.#room) {
      skipped = this.#room + PAGE_HEADER_BYTES;
      this.#room = LMDB_PAGE_BYTES - PAGE_HEADER_BYTES;
    }
    this.#room -= bytes;
    return skipped + bytes;
  }
}

function rowBytes(keyBytes: number, valueBytes: number): number {
  const stored = hasOwnPages(keyBytes, valueBytes) ? REFERENCE_BYTES : valueBytes;
  // Rows begin at even offsets.
  return (ROW_BYTES + keyBytes + stored + 1) & ~1;
}
