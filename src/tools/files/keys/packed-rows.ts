import type { KeyText } from '../../../base/bytes.js';
import { type KeyRow, recordBytes, writeRecord } from './key-row.js';

const FIRST_BYTES = 256 * 1024;
/** Estimated memory overhead per row in bytes, excluding its record and its key's characters. */
const ROW_BYTES = 50;

/**
 * A batch of rows that waits to be sorted (see `key-runs.ts`). The rows are already encoded in one
 * buffer, as they will be written to the temporary file. Only their keys are separate strings. With
 * one object per row, the garbage collector would have to scan all of them again and again.
 */
export class PackedRows {
  readonly #keys: KeyText[] = [];
  /** Start offset of each row's record. */
  readonly #starts: number[] = [];
  #records: Buffer = Buffer.allocUnsafe(FIRST_BYTES);
  #end = 0;
  #longestRecord = 0;

  /** Estimated memory use of the rows. */
  get memoryBytes(): number {
    return 2 * this.#end + ROW_BYTES * this.#keys.length;
  }

  /** Length of the longest record. */
  get longestRecord(): number {
    return this.#longestRecord;
  }

  add(row: KeyRow): void {
    const bytes = recordBytes(row);
    if (this.#end + bytes > this.#records.length) this.#grow(bytes);
    this.#keys.push(row.key);
    this.#starts.push(this.#end);
    this.#end = writeRecord(this.#records, this.#end, row);
    this.#longestRecord = Math.max(this.#longestRecord, bytes);
  }

  #grow(bytes: number): void {
    const records = Buffer.allocUnsafe(2 * this.#records.length + bytes);
    this.#records.copy(records, 0, 0, this.#end);
    this.#records = records;
  }

  /** Returns the row indexes, sorted by key. Rows with the same key keep their order. */
  order(): Uint32Array {
    const keys = this.#keys;
    return Uint32Array.from(keys.keys()).sort((a, b) => {
      const [left, right] = [keys[a] as KeyText, keys[b] as KeyText];
      if (left === right) return a - b;
      return left < right ? -1 : 1;
    });
  }

  keyOf(row: number): KeyText {
    return this.#keys[row] ?? '';
  }

  /** Returns the length of a record. */
  lengthOf(row: number): number {
    return (this.#starts[row + 1] ?? this.#end) - (this.#starts[row] ?? 0);
  }

  /** Copies a row's record into `target` at `position`. */
  copyTo(target: Buffer, position: number, row: number): void {
    const start = this.#starts[row] ?? 0;
    this.#records.copy(target, position, start, start + this.lengthOf(row));
  }
}
