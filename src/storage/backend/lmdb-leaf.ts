import { copyOf } from '../../base/bytes.js';
import {
  boundsOf,
  decodeLeafNode,
  LMDB_PAGE_BYTES,
  type LmdbPage,
  lmdbError,
  NODE_HEADER_BYTES,
  OVERFLOW_RECORD_BYTES,
  type OverflowValue,
  PAGE_HEADER_BYTES,
} from './lmdb-page.js';

/** The range of keys that a subtree may contain: `from` <= key < `below`. */
export interface KeyBounds {
  readonly from: Buffer | undefined;
  readonly below: Buffer | undefined;
}

/** A position in a leaf page of a bucket. Creates no objects for the rows. */
export class LeafCursor {
  page: LmdbPage;
  readonly rows: number;
  /** Whether no leaf follows. */
  readonly isLast: boolean;
  /** The key is `page.bytes[keyAt, valueAt)`. */
  keyAt = 0;
  valueAt = 0;
  /** The end of the stored value, or of the reference to its pages. */
  end = 0;
  /** Set if the value has pages of its own. */
  large: OverflowValue | undefined;

  /**
   * Checks that the rows fill the page, and that their keys ascend within the bounds. No row is
   * then hidden or listed twice.
   *
   * @throws LmdbFileError
   */
  constructor(page: LmdbPage, { from, below }: KeyBounds) {
    const { lower, upper } = boundsOf(page);
    const { bytes, number } = page;
    this.page = page;
    this.rows = lower / 2;
    this.isLast = below === undefined;
    if (this.rows === 0) throw lmdbError(page, 0, `leaf ${number} is empty`);
    let unused = LMDB_PAGE_BYTES - PAGE_HEADER_BYTES - upper;
    for (let row = 0; row < this.rows; row++) {
      const { keyAt, valueAt } = this;
      this.moveTo(row);
      if (row > 0 && this.compareKey(bytes, keyAt, valueAt) <= 0) {
        throw lmdbError(page, this.keyAt, `page ${number} has rows out of order`);
      }
      // Rows begin at even offsets.
      unused -= (NODE_HEADER_BYTES + this.end - this.keyAt + 1) & ~1;
    }
    if (unused !== 0) throw lmdbError(page, 20, `the rows of page ${number} do not fill it`);
    const isHigh = below !== undefined && this.compareKey(below) >= 0;
    this.moveTo(0);
    if (isHigh || (from !== undefined && this.compareKey(from) < 0)) {
      throw lmdbError(page, 0, `page ${number} has keys of another subtree`);
    }
  }

  /** @throws LmdbFileError */
  moveTo(row: number): void {
    const { page } = this;
    const { bytes } = page;
    const pointer = PAGE_HEADER_BYTES + 2 * row;
    const offset = PAGE_HEADER_BYTES + wordAt(bytes, pointer);
    if (offset + NODE_HEADER_BYTES > LMDB_PAGE_BYTES) {
      throw lmdbError(page, pointer, `page ${page.number} refers to a row outside of the page`);
    }
    this.keyAt = offset + NODE_HEADER_BYTES;
    this.valueAt = this.keyAt + wordAt(bytes, offset + 6);
    const flags = wordAt(bytes, offset + 4);
    if (flags > 1) throw lmdbError(page, offset, `a row has unknown flags ${flags}`);
    if (flags === 1) {
      this.large = decodeLeafNode(page, offset).value as OverflowValue;
      this.end = this.valueAt + OVERFLOW_RECORD_BYTES;
      return;
    }
    this.large = undefined;
    this.end = this.valueAt + wordAt(bytes, offset) + wordAt(bytes, offset + 2) * 2 ** 16;
    if (this.end > LMDB_PAGE_BYTES) throw lmdbError(page, offset, 'a row reaches beyond its page');
  }

  key(): Buffer {
    return this.page.bytes.subarray(this.keyAt, this.valueAt);
  }

  /** Continues on a copy of the page. */
  detach(): void {
    const { file, number, bytes } = this.page;
    this.page = { file, number, bytes: copyOf(bytes, 0, bytes.length) };
  }

  /** Returns the number of the rows whose keys are below `key`. Moves the cursor. */
  rowsBelow(key: Uint8Array): number {
    let low = 0;
    for (let high = this.rows; low < high; ) {
      const middle = (low + high) >> 1;
      this.moveTo(middle);
      if (this.compareKey(key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Compares the key with `other[start, end)`. For short keys a native call would be slower. */
  compareKey(other: Uint8Array, start = 0, end = other.length): number {
    const { bytes } = this.page;
    const { keyAt, valueAt } = this;
    const shared = Math.min(valueAt - keyAt, end - start);
    for (let at = 0; at < shared; at++) {
      const difference = (bytes[keyAt + at] as number) - (other[start + at] as number);
      if (difference !== 0) return difference;
    }
    return valueAt - keyAt - (end - start);
  }
}

/** Like `readUInt16LE`, but without its checks, which would double the time to visit a row. */
function wordAt(bytes: Buffer, at: number): number {
  return (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
}
