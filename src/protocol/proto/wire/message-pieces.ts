import { asBuffer, EMPTY_BYTES } from '../../../base/bytes.js';
import { writeLengthPrefix } from './fields.js';

/** Data of at least this many bytes is referenced instead of copied. */
const REFERENCE_BYTES = 16 * 1024;
/** Copied data goes into blocks. Each new block is twice as large, up to the maximum size. */
const FIRST_BLOCK_BYTES = REFERENCE_BYTES;
const MAX_BLOCK_BYTES = 256 * 1024;
/**
 * A reference to part of a buffer keeps the whole buffer in memory. Fields are copied instead if
 * the message would otherwise hold more than this many bytes that it does not use.
 */
export const MAX_UNUSED_BYTES: number = 16 * 1024 * 1024;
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
  /** The last buffer that {@link appendFields} referred to. `#heldBytes` already includes it. */
  #shared: ArrayBufferLike | undefined;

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

  /**
   * Appends `count` encoded fields, which may be part of a larger buffer. The caller must not
   * change the bytes afterwards.
   */
  appendFields(fields: Buffer, count: number): void {
    if (fields.length < REFERENCE_BYTES || !this.#tryToShare(fields)) this.#copy(fields);
    this.#length += fields.length;
    this.#fields += count;
  }

  /** Adds `fields` as a piece without copying, unless that would hold too much unused memory. */
  #tryToShare(fields: Buffer): boolean {
    const { buffer } = fields;
    const heldBytes = this.#heldBytes + (buffer === this.#shared ? 0 : buffer.byteLength);
    if (heldBytes - (this.#length + fields.length) > MAX_UNUSED_BYTES) return false;
    this.endPiece();
    this.#pieces.push(fields);
    this.#heldBytes = heldBytes;
    this.#shared = buffer;
    return true;
  }

  #copy(bytes: Buffer): void {
    for (let start = 0; start < bytes.length;) {
      this.#reserve(1);
      const part = bytes.subarray(start, start + this.#block.length - this.#end);
      this.#block.set(part, this.#end);
      this.#end += part.length;
      start += part.length;
    }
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
    const size = Math.min(2 * this.#block.length || FIRST_BLOCK_BYTES, MAX_BLOCK_BYTES);
    this.#block = Buffer.allocUnsafeSlow(size);
    this.#heldBytes += size;
    this.#from = 0;
    this.#end = 0;
  }
}
