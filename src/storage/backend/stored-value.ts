import { CHECKSUM_BYTES, checksumAt } from './row-checksum.js';

/**
 * A value in the form in which lmdb-js takes a part of an encoder's buffer: the bytes from `start`
 * to `end` of `buffer`. It reads the two offsets at once and keeps the object until the commit, so
 * one object serves all values of a buffer. A Buffer for each value would survive several garbage
 * collections.
 */
export class StoredValue {
  readonly buffer: ArrayBufferLike;
  start: number;
  end: number;
  /** lmdb-js notes the address of `buffer` here. */
  address = 0;
  readonly #bytes: Uint8Array;
  readonly #offset: number;

  /** Begins as the whole of `bytes`. */
  constructor(bytes: Uint8Array) {
    this.buffer = bytes.buffer;
    this.#bytes = bytes;
    this.#offset = bytes.byteOffset;
    this.start = this.#offset;
    this.end = this.#offset + bytes.length;
  }

  get length(): number {
    return this.end - this.start;
  }

  /** The checksum with which the value ends, as a signed number. */
  get checksum(): number {
    return checksumAt(this.#bytes, this.end - this.#offset - CHECKSUM_BYTES);
  }
}
