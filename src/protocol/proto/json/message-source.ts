import { EMPTY_BYTES } from '../../../base/bytes.js';

/** Reads an encoded message that consists of several pieces. */
export class MessageSource {
  /** Number of bytes read so far. */
  position = 0;
  readonly #pieces: readonly Buffer[];
  /** Index of the piece after the current one. */
  #next = 0;
  #piece: Buffer = EMPTY_BYTES;
  #offset = 0;

  constructor(pieces: readonly Buffer[]) {
    this.#pieces = pieces;
  }

  /** Reads a tag, a length, or another number below 2^53. */
  number(): number {
    let value = 0;
    for (let scale = 1; ; scale *= 0x80) {
      const byte = this.#byte();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
    }
  }

  /** Reads the bytes of a varint. */
  varint(): Buffer {
    const bytes: number[] = [];
    do bytes.push(this.#byte());
    while ((bytes.at(-1) ?? 0) >= 0x80);
    return Buffer.from(bytes);
  }

  /** Reads `length` bytes, and copies them only if they lie in several pieces. */
  take(length: number): Buffer {
    this.#advance();
    const offset = this.#offset;
    const first = this.#piece.subarray(offset, offset + length);
    this.#offset += first.length;
    this.position += first.length;
    if (first.length === length || this.#isAtEnd()) return first;
    return Buffer.concat([first, this.take(length - first.length)]);
  }

  #isAtEnd(): boolean {
    return this.#offset === this.#piece.length && this.#next === this.#pieces.length;
  }

  #byte(): number {
    this.#advance();
    this.position++;
    return this.#piece[this.#offset++] ?? 0;
  }

  /** Moves to the next piece if the current piece has been read completely. */
  #advance(): void {
    while (this.#offset === this.#piece.length && this.#next < this.#pieces.length) {
      this.#piece = this.#pieces[this.#next++] ?? EMPTY_BYTES;
      this.#offset = 0;
    }
  }
}
