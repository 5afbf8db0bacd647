import { EMPTY_BYTES, setUint32Be } from '../../base/bytes.js';

/** Frames share buffers of this size. A larger frame gets its own buffer. */
const SLAB_BYTES = 64 * 1024;
const TWO_POW_32 = 0x1_0000_0000;

/**
 * Packs frames that are written together into as few buffers as possible. Memory returned by
 * {@link take} is never overwritten.
 */
export class FrameBatch {
  /** The current buffer. {@link claim} returns offsets into this buffer. */
  buffer = EMPTY_BYTES;
  #start = 0;
  #end = 0;
  #bytes = 0;
  #parts: Buffer[] = [];

  /** Bytes claimed since the last {@link take}. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Reserves `count` bytes and returns their offset in {@link buffer}. The caller must write all of
   * them.
   */
  claim(count: number): number {
    if (this.buffer.length - this.#end < count) {
      this.#closePart();
      this.buffer = Buffer.allocUnsafeSlow(Math.max(count, SLAB_BYTES));
      this.#start = 0;
      this.#end = 0;
    }
    const offset = this.#end;
    this.#end += count;
    this.#bytes += count;
    return offset;
  }

  /** Returns everything written since the last call. */
  take(): Buffer[] {
    this.#closePart();
    const parts = this.#parts;
    this.#parts = [];
    this.#bytes = 0;
    return parts;
  }

  #closePart(): void {
    if (this.#end > this.#start) this.#parts.push(this.buffer.subarray(this.#start, this.#end));
    this.#start = this.#end;
  }
}

/** Writes a big-endian 64-bit number and returns the offset after it. */
export function writeNumber(buffer: Buffer, offset: number, value: number): number {
  setUint32Be(buffer, offset, Math.floor(value / TWO_POW_32));
  setUint32Be(buffer, offset + 4, value);
  return offset + 8;
}
