import { EMPTY_BYTES } from '../../base/bytes.js';
import { rangeKeyValueSize, writeRangeKeyValue } from '../../protocol/proto/hot/range.js';

/** Each buffer is this many times as large as the last one, up to the maximum. */
const GROWTH = 4;
const MAX_BUFFER_BYTES = 128 * 1024;

/**
 * Encodes short rows that are not cached as fields of a RangeResponse, next to each other. A long
 * response then refers to these runs, as it does to those of the cache, instead of copying them.
 */
export class FetchedRows {
  readonly #onRun: (fields: Buffer, count: number) => void;
  #buffer = EMPTY_BYTES;
  /** The current run is `#buffer[#start, #end)`. */
  #start = 0;
  #end = 0;
  #count = 0;

  /** @param onRun may keep the fields */
  constructor(onRun: (fields: Buffer, count: number) => void) {
    this.#onRun = onRun;
  }

  /**
   * Copies an encoded KeyValue.
   * @param expected the number of rows that are known to come, including this one
   */
  add(keyValue: Buffer, expected: number): void {
    const size = rangeKeyValueSize(keyValue.length);
    if (this.#end + size > this.#buffer.length) {
      this.endRun();
      const wanted = Math.max(expected * size, GROWTH * this.#buffer.length);
      this.#buffer = Buffer.allocUnsafe(Math.max(size, Math.min(wanted, MAX_BUFFER_BYTES)));
      this.#start = 0;
      this.#end = 0;
    }
    this.#end = writeRangeKeyValue(this.#buffer, this.#end, keyValue);
    this.#count++;
  }

  endRun(): void {
    if (this.#count === 0) return;
    this.#onRun(this.#buffer.subarray(this.#start, this.#end), this.#count);
    this.#start = this.#end;
    this.#count = 0;
  }
}
