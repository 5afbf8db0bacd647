import { BufferView, dataViewOf, EMPTY_BYTES, writeBytes } from '../../base/bytes.js';
import { crc32cRange } from '../../base/crc32c.js';
import { MAX_BORROWED_BYTES } from './backend.js';
import { CHECKSUM_BYTES, seedOf, ZERO_REGISTER } from './row-checksum.js';

/** Rows are copied into chunks of this many bytes. */
const CHUNK_BYTES = 128 * 1024;
/** The seed is added to the first word of the key. */
const MIN_KEY_BYTES = 4;

/**
 * Copies scattered rows of the bucket `key` next to each other, and verifies them with one CRC. The
 * method is that of `hasSoundRows`: each sound row leads from a register of zero to zero.
 */
export class RowBatch {
  #chunk: Buffer = EMPTY_BYTES;
  #memory: ArrayBufferLike = EMPTY_BYTES.buffer;
  #words = dataViewOf(EMPTY_BYTES);
  /** The rows in `#chunk[0, #end)` are not verified yet. */
  #end = 0;
  /** Whether the rows of this batch in earlier chunks were sound. */
  #wasSound = true;

  static accepts(keyBytes: number, storedBytes: number): boolean {
    const isWhole = keyBytes >= MIN_KEY_BYTES && storedBytes >= CHECKSUM_BYTES;
    return isWhole && keyBytes + storedBytes <= MAX_BORROWED_BYTES;
  }

  /** Returns a copy of the value. It must not be used unless {@link finish} returns true. */
  add(key: Uint8Array, stored: Uint8Array): Buffer {
    if (this.#end + key.length + stored.length > this.#chunk.length) this.#nextChunk();
    const words = this.#words;
    const keyAt = this.#end;
    const valueAt = writeBytes(this.#chunk, keyAt, key);
    this.#end = writeBytes(this.#chunk, valueAt, stored);
    const checksumAt = this.#end - CHECKSUM_BYTES;
    words.setInt32(keyAt, words.getInt32(keyAt, true) ^ ~seedOf('key', key.length), true);
    words.setInt32(checksumAt, ~words.getInt32(checksumAt));
    return new BufferView(this.#memory, valueAt, checksumAt - valueAt);
  }

  /** Returns whether all rows since the last call are sound. Later rows may overwrite them. */
  finish(): boolean {
    const register = crc32cRange(this.#chunk, 0, this.#end, ZERO_REGISTER, this.#words);
    const isSound = this.#wasSound && register === ZERO_REGISTER;
    this.#end = 0;
    this.#wasSound = true;
    return isSound;
  }

  #nextChunk(): void {
    this.#wasSound = this.finish();
    this.#chunk = Buffer.allocUnsafeSlow(CHUNK_BYTES);
    this.#memory = this.#chunk.buffer;
    this.#words = dataViewOf(this.#chunk);
  }
}
