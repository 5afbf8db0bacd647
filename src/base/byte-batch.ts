const BATCH_BYTES = 128 * 1024;

/**
 * Joins short ranges of bytes for a native hash function, because a call of it takes longer than
 * copying a few kilobytes.
 */
export class ByteBatch {
  readonly #memory = Buffer.allocUnsafeSlow(BATCH_BYTES);
  readonly #take: (bytes: Buffer) => void;
  #length = 0;

  /** @param take gets all bytes in order; they are valid only during the call */
  constructor(take: (bytes: Buffer) => void) {
    this.#take = take;
  }

  add(bytes: Buffer, start = 0, end = bytes.length): void {
    const length = end - start;
    if (this.#length + length > BATCH_BYTES) this.flush();
    if (length > BATCH_BYTES) {
      this.#take(bytes.subarray(start, end));
      return;
    }
    this.#memory.set(bytes.subarray(start, end), this.#length);
    this.#length += length;
  }

  /** Adds a number as four bytes, the lowest first. */
  addUint32(value: number): void {
    if (this.#length + 4 > BATCH_BYTES) this.flush();
    this.#length = this.#memory.writeUInt32LE(value, this.#length);
  }

  flush(): void {
    this.#take(this.#memory.subarray(0, this.#length));
    this.#length = 0;
  }
}
