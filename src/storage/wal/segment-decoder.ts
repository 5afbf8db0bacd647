import { EMPTY_BYTES } from '../../base/bytes.js';
import type { FileHandle } from '../../base/platform/files/fs.js';
import { isEndMark, LENGTH_FIELD_BYTES, padBytesAt, recordBytesAt } from './frame.js';
import { WalError } from './wal-error.js';

/** Segments are read in chunks of this many bytes. A longer record is read in one piece. */
const CHUNK_BYTES = 1024 * 1024;

/** Splits a segment into frames. It checks lengths but not contents. */
export class SegmentDecoder {
  readonly #handle: FileHandle;
  readonly #name: string;
  /** Length of the file in bytes. Corrected if the file turns out to be shorter. */
  #size: number;
  #chunk: Buffer = EMPTY_BYTES;
  /** Offset of the chunk in the file. */
  #chunkStart: number;
  #offset: number;
  #recordBytes = 0;
  #padBytes = 0;
  readonly #reusesMemory: boolean;

  /**
   * @param size length of the file
   * @param offset offset of the first frame
   * @param reusesMemory whether records are needed only until the next {@link fill}
   */
  constructor(handle: FileHandle, name: string, size: number, offset = 0, reusesMemory = false) {
    this.#handle = handle;
    this.#name = name;
    this.#size = size;
    this.#offset = offset;
    this.#chunkStart = offset;
    this.#reusesMemory = reusesMemory;
  }

  /** Offset of the current frame, which is where the last accepted frame ends. */
  get offset(): number {
    return this.#offset;
  }

  /**
   * Examines the next frame without waiting for the disk, so that one read serves many frames.
   * Returns `frame` if it is complete in memory, `more` if {@link fill} must be called first, and
   * `end` at the end of the used space.
   *
   * @throws {WalError} unexpected-eof if the file ends within the frame
   */
  next(): 'frame' | 'more' | 'end' {
    const left = this.#size - this.#offset;
    if (left === 0) return 'end';
    if (left < LENGTH_FIELD_BYTES) throw this.#unexpectedEof('unexpected EOF');
    const at = this.#offset - this.#chunkStart;
    if (this.#chunk.length - at < LENGTH_FIELD_BYTES) {
      this.#recordBytes = 0;
      this.#padBytes = 0;
      return 'more';
    }
    if (isEndMark(this.#chunk, at)) return 'end';
    this.#recordBytes = recordBytesAt(this.#chunk, at);
    this.#padBytes = padBytesAt(this.#chunk, at);
    this.#checkLength(left);
    return this.#chunk.length - at < this.#frameBytes() ? 'more' : 'frame';
  }

  /**
   * Reads a chunk that starts with the current frame. The chunk contains the whole frame if the
   * frame's length is already known; otherwise {@link next} may return `more` again.
   *
   * A running member truncates the unused end of a segment when it starts the next one. If the file
   * is shorter than before, `#size` is corrected, and {@link next} decides whether the frame is
   * still complete.
   */
  async fill(): Promise<void> {
    const want = Math.max(CHUNK_BYTES, this.#frameBytes());
    const length = Math.min(want, this.#size - this.#offset);
    const canReuse = this.#reusesMemory && length <= this.#chunk.length;
    const memory = canReuse ? this.#chunk : undefined;
    this.#chunk = await this.#handle.read(this.#offset, length, memory);
    this.#chunkStart = this.#offset;
    if (this.#chunk.length < length) this.#size = this.#offset + this.#chunk.length;
  }

  /**
   * Returns the record of the current frame as a view of the chunk. The chunk's memory is reused
   * only if `reusesMemory` is set.
   */
  record(): Buffer {
    const start = this.#offset - this.#chunkStart + LENGTH_FIELD_BYTES;
    return this.#chunk.subarray(start, start + this.#recordBytes);
  }

  /** Returns the record of the current frame with its padding. */
  recordAndPadding(): Buffer {
    const start = this.#offset - this.#chunkStart + LENGTH_FIELD_BYTES;
    return this.#chunk.subarray(start, start + this.#recordBytes + this.#padBytes);
  }

  /** Accepts the current frame and moves to the next one. */
  accept(): void {
    this.#offset += this.#frameBytes();
  }

  #frameBytes(): number {
    return LENGTH_FIELD_BYTES + this.#recordBytes + this.#padBytes;
  }

  #checkLength(left: number): void {
    const limit = left - this.#padBytes;
    if (this.#recordBytes > limit) {
      throw this.#unexpectedEof(
        `unexpected EOF: [wal] max entry size limit exceeded when reading "${this.#name}", ` +
          `recBytes: ${this.#recordBytes}, fileSize(${this.#size}) - offset(${this.#offset}) - ` +
          `padBytes(${this.#padBytes}) = entryLimit(${limit})`,
      );
    }
    if (this.#frameBytes() > left) throw this.#unexpectedEof('unexpected EOF');
  }

  #unexpectedEof(message: string): WalError {
    return new WalError('unexpected-eof', message, { file: this.#name, offset: this.#offset });
  }
}
