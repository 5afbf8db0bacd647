import { EMPTY_BYTES } from '../../../base/bytes.js';
import { compareAcross } from '../../../base/compare-ranges.js';
import { NumberTable } from '../../../base/number-table.js';
import { valueBytesOf, withoutValue } from '../../../protocol/proto/hot/key-value.js';

/** Small rows are copied into blocks of this size. */
const BLOCK_BYTES = 256 * 1024;
/** Rows of at least this size are not copied. The row itself becomes a block. */
const REFERENCE_BYTES = 16 * 1024;

const BLOCK = 0;
const START = 1;
const END = 2;
const VALUE_START = 3;
const VALUE_END = 4;

/**
 * Encoded KeyValues to be sorted by value. They are stored in large blocks, without an object for
 * each row.
 */
export class RowTable {
  readonly #places = new NumberTable(5);
  readonly #blocks: Buffer[] = [];
  #bytes = 0;
  /** The block to which small rows are appended. */
  #open: Buffer = EMPTY_BYTES;
  #openNumber = 0;
  #end = 0;

  get length(): number {
    return this.#places.length;
  }

  /** Memory used by the table, in bytes. */
  get heldBytes(): number {
    return this.#bytes + this.#places.heldBytes;
  }

  /** Average memory per row in bytes, rounded up. */
  get averageBytes(): number {
    return Math.ceil(this.#bytes / Math.max(1, this.length));
  }

  /** Adds a row. The caller must not change the buffer afterwards. */
  push(row: Buffer): void {
    const value = valueBytesOf(row);
    const valueAt = value.length === 0 ? 0 : value.byteOffset - row.byteOffset;
    let number: number;
    let start = 0;
    if (row.length >= REFERENCE_BYTES) {
      number = this.#blocks.push(row) - 1;
      this.#bytes += row.length;
    } else {
      if (this.#open.length - this.#end < row.length) this.#renewBlock();
      number = this.#openNumber;
      start = this.#end;
      this.#open.set(row, start);
      this.#end += row.length;
    }
    const valueStart = start + valueAt;
    this.#places.push(number, start, start + row.length, valueStart, valueStart + value.length);
  }

  get(row: number): Buffer {
    const places = this.#places;
    return this.#blockOf(row).subarray(places.get(row, START), places.get(row, END));
  }

  /** Returns the row without its value, as in the response to a request with `keysOnly`. */
  withoutValue(row: number): Buffer {
    return withoutValue(this.get(row));
  }

  /** Compares the values of two rows as bytes. */
  compareValues(a: number, b: number): number {
    const places = this.#places;
    return compareAcross(
      this.#blockOf(a),
      places.get(a, VALUE_START),
      places.get(a, VALUE_END),
      this.#blockOf(b),
      places.get(b, VALUE_START),
      places.get(b, VALUE_END),
    );
  }

  #blockOf(row: number): Buffer {
    return this.#blocks[this.#places.get(row, BLOCK)] as Buffer;
  }

  #renewBlock(): void {
    this.#open = Buffer.allocUnsafeSlow(BLOCK_BYTES);
    this.#openNumber = this.#blocks.push(this.#open) - 1;
    this.#bytes += BLOCK_BYTES;
    this.#end = 0;
  }
}
