import { asBuffer, EMPTY_BYTES } from '../../base/bytes.js';
import { writeLengthPrefix } from './fields.js';

/** Copied data goes into blocks of this many bytes. */
const BLOCK_BYTES = 256 * 1024;
/** Data of at least this many bytes is referenced instead of copied. */
const REFERENCE_BYTES = 16 * 1024;
/** Maximum number of bytes of a field's tag and length prefix. */
const MAX_PREFIX_BYTES = 6;

/**
 * An encoded message that is too large for a single Buffer or for one turn of the event loop. It
 * consists of pieces that are sent one after another.
 */
export class MessagePieces {
  readonly #pieces: Buffer[] = [];
  #length = 0;
  #fields = 0;
  #heldBytes = 0;
  #block: Buffer = EMPTY_BYTES;
  #from = 0;
  #end = 0;

  /** Length of the message so far. */
  get length(): number {
    return this.#length;
  }

  /** Number of appended fields, not counting fields that were passed to {@link append}. */
  get fields(): number {
    return this.#fields;
  }

  /** Memory that the message occupies, in bytes, including the unused part of its blocks. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** Ends the current piece and returns all pieces. */
  take(): readonly Buffer[] {
    this.endPiece();
    return this.#pieces;
  }

  /** Ends the current piece, so that later data goes into a new piece. */
  endPiece(): void {
    if (this.#end === this.#from) return;
    this.#pieces.push(this.#block.subarray(this.#from, this.#end));
    this.#from = this.#end;
  }

  /** Appends encoded fields. The caller must not change the bytes afterwards. */
  append(bytes: Uint8Array): void {
    const { length } = bytes;
    if (length >= REFERENCE_BYTES) {
      this.endPiece();
      this.#pieces.push(asBuffer(bytes));
      this.#heldBytes += length;
    } else {
      this.#reserve(length);
      this.#block.set(bytes, this.#end);
      this.#end += length;
    }
    this.#length += length;
  }

  /** Appends a copy of `count` encoded fields. */
  appendCopy(fields: Uint8Array, count: number): void {
    const { length } = fields;
    for (let start = 0; start < length; ) {
      this.#reserve(1);
      const part = fields.subarray(start, start + this.#block.length - this.#end);
      this.#block.set(part, this.#end);
      this.#end += part.length;
      start += part.length;
    }
    this.#length += length;
    this.#fields += count;
  }

  /**
   * Appends a length-delimited field, even if it is empty. The caller must not change the contents
   * afterwards.
   */
  appendField(field: number, content: Uint8Array): void {
    this.appendPrefix(field, content.length);
    this.append(content);
  }

  /** Appends the tag and the length of a field. The caller appends its contents next. */
  appendPrefix(field: number, length: number): void {
    this.#fields++;
    this.#reserve(MAX_PREFIX_BYTES);
    const end = writeLengthPrefix(this.#block, this.#end, field, length);
    this.#length += end - this.#end;
    this.#end = end;
  }

  /**
   * Appends `message`, which also consists of pieces, as a field. Nothing may be appended to
   * `message` afterwards.
   */
  appendMessage(field: number, message: MessagePieces): void {
    this.appendPrefix(field, message.length);
    this.endPiece();
    for (const piece of message.take()) this.#pieces.push(piece);
    this.#length += message.length;
    this.#heldBytes += message.heldBytes;
  }

  #reserve(bytes: number): void {
    if (this.#block.length - this.#end >= bytes) return;
    this.endPiece();
    this.#block = Buffer.allocUnsafeSlow(BLOCK_BYTES);
    this.#heldBytes += BLOCK_BYTES;
    this.#from = 0;
    this.#end = 0;
  }
}
