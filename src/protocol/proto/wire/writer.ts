import { EMPTY_BYTES } from '../../../base/bytes.js';
import { writeBigintVarint, writeVarint } from './varint.js';

/** Minimum size of the buffer after it has grown, in bytes. */
const INITIAL_CAPACITY = 128;
const MAX_VARINT_BYTES = 10;
const DOUBLE_BYTES = 8;

/**
 * Writes protobuf into a growing buffer. One byte is reserved for the length of each submessage. If
 * the length needs more bytes, the submessage is moved to make room.
 */
export class BinaryWriter {
  #buffer: Buffer = EMPTY_BYTES;
  #pos = 0;
  readonly #forks: number[] = [];

  /**
   * @param capacity maximum length of the result plus 10 bytes, if known; avoids copying the buffer
   */
  constructor(capacity = 0) {
    if (capacity > 0) this.#buffer = Buffer.allocUnsafe(capacity);
  }

  /**
   * Returns the written bytes. They share the writer's memory, so do not use the writer afterwards.
   */
  finish(): Buffer {
    return this.#buffer.subarray(0, this.#pos);
  }

  /** Starts a length-prefixed submessage. {@link join} ends it. */
  fork(): this {
    this.#reserve(1);
    this.#pos += 1;
    this.#forks.push(this.#pos);
    return this;
  }

  /** Ends the submessage that was started last. */
  join(): this {
    const start = this.#forks.pop();
    if (start === undefined) throw new RangeError('join without fork');
    const length = this.#pos - start;
    if (length < 0x80) {
      this.#buffer[start - 1] = length;
      return this;
    }
    this.#reserve(MAX_VARINT_BYTES);
    const prefix = Buffer.allocUnsafe(MAX_VARINT_BYTES);
    const prefixBytes = writeVarint(prefix, 0, length);
    this.#buffer.copyWithin(start - 1 + prefixBytes, start, this.#pos);
    prefix.copy(this.#buffer, start - 1, 0, prefixBytes);
    this.#pos += prefixBytes - 1;
    return this;
  }

  /** Writes a tag or an unsigned 32-bit number. */
  uint32(value: number): this {
    return this.#number(value);
  }

  int32(value: number): this {
    return this.#number(value);
  }

  bool(value: boolean): this {
    return this.#number(value ? 1 : 0);
  }

  /** @throws RangeError if the value does not fit */
  int64(value: number | bigint): this {
    if (typeof value === 'number') return this.#number(value);
    if (BigInt.asIntN(64, value) !== value) throw new RangeError(`not an int64: ${value}`);
    return this.#bigint(value);
  }

  /** @throws RangeError if the value does not fit */
  uint64(value: number | bigint): this {
    if (value < 0) throw new RangeError(`not a uint64: ${value}`);
    return typeof value === 'number' ? this.#number(value) : this.#bigint(value);
  }

  /** Writes a 64-bit floating-point number. */
  double(value: number): this {
    this.#reserve(DOUBLE_BYTES);
    this.#pos = this.#buffer.writeDoubleLE(value, this.#pos);
    return this;
  }

  /**
   * Writes a bytes field. Callers without type checks may pass a string, which is written as UTF-8.
   * @throws TypeError if the value is neither bytes nor a string
   */
  bytes(value: Uint8Array | string): this {
    if (typeof value === 'string') return this.string(value);
    if (value.length === undefined) throw new TypeError(`not bytes: ${typeof value}`);
    this.#number(value.length);
    this.#reserve(value.length);
    this.#buffer.set(value, this.#pos);
    this.#pos += value.length;
    return this;
  }

  string(value: string): this {
    const length = Buffer.byteLength(value, 'utf8');
    this.#number(length);
    this.#reserve(length);
    this.#buffer.write(value, this.#pos, 'utf8');
    this.#pos += length;
    return this;
  }

  #number(value: number): this {
    this.#reserve(MAX_VARINT_BYTES);
    this.#pos = writeVarint(this.#buffer, this.#pos, value);
    return this;
  }

  #bigint(value: bigint): this {
    this.#reserve(MAX_VARINT_BYTES);
    this.#pos = writeBigintVarint(this.#buffer, this.#pos, value);
    return this;
  }

  #reserve(bytes: number): void {
    const needed = this.#pos + bytes;
    if (needed <= this.#buffer.length) return;
    const grown = Buffer.allocUnsafe(Math.max(needed, this.#buffer.length * 2, INITIAL_CAPACITY));
    this.#buffer.copy(grown, 0, 0, this.#pos);
    this.#buffer = grown;
  }
}
