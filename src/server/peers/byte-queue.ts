import { uint32BeAt } from '../../base/bytes.js';

const TWO_POW_32 = 0x1_0000_0000;
const WORD_BYTES = 8;

/**
 * A queue of received bytes. The caller can take any number of bytes at a time, regardless of chunk
 * boundaries. Bytes are copied only if they span several chunks.
 */
export class ByteQueue {
  readonly #chunks: Buffer[] = [];
  /** Number of bytes already taken from the first chunk. */
  #offset = 0;
  #length = 0;
  #taken = 0;

  /** Number of bytes in the queue. */
  get length(): number {
    return this.#length;
  }

  /** Total number of bytes taken since the queue was created. */
  get taken(): number {
    return this.#taken;
  }

  push(chunk: Buffer): void {
    if (chunk.length === 0) return;
    this.#chunks.push(chunk);
    this.#length += chunk.length;
  }

  /** Takes the next byte; returns undefined if the queue is empty. */
  takeByte(): number | undefined {
    const byte = this.#chunks[0]?.[this.#offset];
    if (byte !== undefined) this.#skip(1);
    return byte;
  }

  /**
   * Takes a big-endian 64-bit number; returns undefined if fewer than 8 bytes are available.
   * Numbers beyond 2^53 are rounded.
   */
  takeNumber(): number | undefined {
    const first = this.#chunks[0];
    if (first === undefined || this.#length < WORD_BYTES) return undefined;
    const start = this.#offset;
    if (first.length - start >= WORD_BYTES) {
      this.#skip(WORD_BYTES);
      return numberAt(first, start);
    }
    const joined = this.take(WORD_BYTES);
    return joined === undefined ? undefined : numberAt(joined, 0);
  }

  /**
   * Takes the next `count` bytes; returns undefined if there are fewer. If they all lie in one
   * chunk, the result shares memory with that chunk.
   */
  take(count: number): Buffer | undefined {
    if (count > this.#length) return undefined;
    const first = this.#chunks[0];
    if (first !== undefined && first.length - this.#offset >= count) {
      const bytes = first.subarray(this.#offset, this.#offset + count);
      this.#skip(count);
      return bytes;
    }
    const joined = Buffer.allocUnsafe(count);
    let filled = 0;
    while (filled < count) filled += this.#copyFirst(joined, filled);
    return joined;
  }

  /** Takes all remaining bytes, keeping the original chunk boundaries. */
  takeAll(): Buffer[] {
    const rest = this.#chunks.splice(0);
    if (rest[0] !== undefined) rest[0] = rest[0].subarray(this.#offset);
    this.#taken += this.#length;
    this.#length = 0;
    this.#offset = 0;
    return rest;
  }

  #copyFirst(target: Buffer, at: number): number {
    const first = this.#chunks[0];
    if (first === undefined) throw new RangeError('fewer bytes than were counted');
    const copied = first.copy(target, at, this.#offset);
    this.#skip(copied);
    return copied;
  }

  /** Removes `count` bytes from the first chunk. */
  #skip(count: number): void {
    this.#offset += count;
    this.#length -= count;
    this.#taken += count;
    if (this.#offset === this.#chunks[0]?.length) {
      this.#chunks.shift();
      this.#offset = 0;
    }
  }
}

function numberAt(bytes: Buffer, offset: number): number {
  return uint32BeAt(bytes, offset) * TWO_POW_32 + uint32BeAt(bytes, offset + 4);
}
