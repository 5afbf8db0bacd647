import { BufferView, compareBytes, dataViewOf, writeBytes } from '../../base/bytes.js';
import {
  boundsOf,
  decodeOverflow,
  LMDB_PAGE_BYTES,
  type LmdbPage,
  lmdbError,
  NODE_HEADER_BYTES,
  OVERFLOW_RECORD_BYTES,
  type OverflowValue,
  PAGE_HEADER_BYTES,
  uint16At,
  uint32At,
} from './lmdb-page.js';
import type { KeyBounds } from './lmdb-walk.js';

/** The page whose order is being checked. Copying it takes less time than creating a DataView. */
const pageCopy = new Uint8Array(LMDB_PAGE_BYTES);
const words = dataViewOf(pageCopy);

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
  /** Whether any row's value has pages of its own. */
  hasLarge = false;
  /** Whether the rows with values in this page match their checksums; undefined until known. */
  isSound: boolean | undefined = undefined;
  /** The memory that contains the page once it is detached, and the page's offset in it. */
  #copy: ArrayBufferLike | undefined;
  #copyAt = 0;

  /**
   * @param checksRows false leaves out the checks of the page as a whole, and {@link hasLarge}
   * @throws LmdbFileError
   */
  constructor(page: LmdbPage, bounds: KeyBounds, checksRows = true) {
    const { lower, upper } = boundsOf(page);
    this.page = page;
    this.rows = lower >> 1;
    this.isLast = bounds.below === undefined;
    if (this.rows === 0) throw lmdbError(page, 0, `leaf ${page.number} is empty`);
    if (checksRows) this.#checkRows(upper, bounds);
  }

  /**
   * Checks that the rows fill the page, and that their keys ascend within the bounds. No row is
   * then hidden or listed twice.
   */
  #checkRows(upper: number, { from, below }: KeyBounds): void {
    const { page } = this;
    writeBytes(pageCopy, 0, page.bytes);
    let unused = LMDB_PAGE_BYTES - PAGE_HEADER_BYTES - upper;
    for (let row = 0; row < this.rows; row++) {
      const { keyAt, valueAt } = this;
      this.moveTo(row);
      if (this.keyAt < PAGE_HEADER_BYTES + upper + NODE_HEADER_BYTES) {
        throw lmdbError(
          page,
          PAGE_HEADER_BYTES + 2 * row,
          `page ${page.number} refers to a row in its free space`,
        );
      }
      if (row > 0 && !follows(this.keyAt, this.valueAt, keyAt, valueAt)) {
        throw lmdbError(page, this.keyAt, `page ${page.number} has rows out of order`);
      }
      if (this.large !== undefined) this.hasLarge = true;
      // Rows begin at even offsets.
      unused -= (NODE_HEADER_BYTES + this.end - this.keyAt + 1) & ~1;
    }
    if (unused !== 0) throw lmdbError(page, 20, `the rows of page ${page.number} do not fill it`);
    const isHigh = below !== undefined && this.compareKey(below) >= 0;
    this.moveTo(0);
    if (isHigh || (from !== undefined && this.compareKey(from) < 0)) {
      throw lmdbError(page, 0, `page ${page.number} has keys of another subtree`);
    }
  }

  /** @throws LmdbFileError */
  moveTo(row: number): void {
    const { page } = this;
    const { bytes } = page;
    const pointer = PAGE_HEADER_BYTES + 2 * row;
    const offset = PAGE_HEADER_BYTES + uint16At(bytes, pointer);
    if (offset + NODE_HEADER_BYTES > LMDB_PAGE_BYTES) {
      throw lmdbError(page, pointer, `page ${page.number} refers to a row outside of the page`);
    }
    this.keyAt = offset + NODE_HEADER_BYTES;
    this.valueAt = this.keyAt + uint16At(bytes, offset + 6);
    const flags = uint16At(bytes, offset + 4);
    if (flags > 1) throw lmdbError(page, offset, `a row has unknown flags ${flags}`);
    if (flags === 1) {
      this.large = decodeOverflow(page, offset);
      this.end = this.valueAt + OVERFLOW_RECORD_BYTES;
      return;
    }
    this.large = undefined;
    this.end = this.valueAt + uint32At(bytes, offset);
    if (this.end > LMDB_PAGE_BYTES) throw lmdbError(page, offset, 'a row reaches beyond its page');
  }

  key(): Buffer {
    return this.page.bytes.subarray(this.keyAt, this.valueAt);
  }

  /** Continues on a copy of the page. */
  detach(): void {
    if (this.#copy !== undefined) return;
    const { file, number, bytes } = this.page;
    // Node's pool of buffers holds many pages. Memory of its own would cost more than the copy.
    const copy = Buffer.allocUnsafe(LMDB_PAGE_BYTES);
    writeBytes(copy, 0, bytes);
    this.page = { file, number, bytes: copy };
    this.#copy = copy.buffer;
    this.#copyAt = copy.byteOffset;
  }

  /** Returns a view of a detached page. */
  slice(start: number, end: number): Buffer {
    if (this.#copy === undefined) throw new Error('the leaf is not detached');
    return new BufferView(this.#copy, this.#copyAt + start, end - start);
  }

  /** Returns the number of the rows whose keys are below `key`. Moves the cursor. */
  rowsBelow(key: Uint8Array): number {
    let low = 0;
    for (let high = this.rows; low < high;) {
      const middle = (low + high) >> 1;
      this.moveTo(middle);
      if (this.compareKey(key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Moves the cursor to a row, and returns whether that row exists and has the key. */
  hasKeyAt(row: number, key: Uint8Array): boolean {
    if (row >= this.rows) return false;
    this.moveTo(row);
    return this.compareKey(key) === 0;
  }

  /** Whether first key <= `key` <= last key. Moves the cursor. */
  spans(key: Uint8Array): boolean {
    this.moveTo(this.rows - 1);
    if (this.compareKey(key) < 0) return false;
    this.moveTo(0);
    return this.compareKey(key) <= 0;
  }

  compareKey(other: Uint8Array): number {
    return compareBytes(this.page.bytes, this.keyAt, this.valueAt, other, 0, other.length);
  }
}

/** Whether one key of {@link pageCopy} sorts after another. Neighbours share most of their bytes. */
function follows(start: number, end: number, otherStart: number, otherEnd: number): boolean {
  const shared = Math.min(end - start, otherEnd - otherStart);
  let at = 0;
  for (; at + 4 <= shared; at += 4) {
    const one = words.getUint32(start + at);
    const other = words.getUint32(otherStart + at);
    if (one !== other) return one > other;
  }
  for (; at < shared; at++) {
    const difference = words.getUint8(start + at) - words.getUint8(otherStart + at);
    if (difference !== 0) return difference > 0;
  }
  return end - start > otherEnd - otherStart;
}
