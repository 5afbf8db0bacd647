import { writeBytes } from '../../base/bytes.js';
import { Slab } from '../../base/slab.js';
import { uint16At } from './lmdb-page.js';
import { CHECKSUM_BYTES, writeChecksum } from './row-checksum.js';
import { StoredValue } from './stored-value.js';

/** Values are copied into buffers of this size. */
const SLAB_BYTES = 256 * 1024;
/** Each value is preceded by a two-byte length, and followed by room for its checksum. */
const LENGTH_BYTES = 2;
/** Maximum number of unused buffers that are kept for later batches. */
const MAX_SPARE_SLABS = 32;

/** Maximum length of a value in a {@link ValueArena}. */
export const MAX_ARENA_VALUE_BYTES: number = 8 * 1024;

export class ArenaSlab extends Slab {
  readonly stored: StoredValue = new StoredValue(this.bytes);
}

/**
 * Holds the small values of one batch in a few buffers, which later batches reuse. A batch lives
 * long enough for the garbage collector to move its objects to the old generation. With a Buffer
 * for each value, that would cause frequent full collections.
 */
export class ValueArena {
  readonly #spare: ArenaSlab[];
  #slabs: ArenaSlab[] = [];
  /** Number of bytes used in the last buffer. */
  #used = SLAB_BYTES;

  /** @param spare unused buffers; all arenas of a backend share this list */
  constructor(spare: ArenaSlab[]) {
    this.#spare = spare;
  }

  /** Copies a value of at most {@link MAX_ARENA_VALUE_BYTES} and returns its position. */
  add(value: Uint8Array): number {
    const { length } = value;
    if (this.#used + LENGTH_BYTES + length + CHECKSUM_BYTES > SLAB_BYTES) {
      this.#slabs.push(this.#spare.pop() ?? new ArenaSlab(SLAB_BYTES));
      this.#used = 0;
    }
    const number = this.#slabs.length - 1;
    const { bytes } = this.#slabs[number] as ArenaSlab;
    const at = this.#used;
    bytes[at] = length & 0xff;
    bytes[at + 1] = length >>> 8;
    this.#used = writeBytes(bytes, at + LENGTH_BYTES, value) + CHECKSUM_BYTES;
    return number * SLAB_BYTES + at;
  }

  /** Returns the value at a position without copying it. The view is valid until {@link release}. */
  view(position: number): Buffer {
    const slab = this.#slabAt(position);
    const at = position % SLAB_BYTES;
    return slab.view(at + LENGTH_BYTES, uint16At(slab.bytes, at));
  }

  /**
   * Returns the value at a position, followed by the checksum that continues the CRC `seed`. The
   * next call reuses the object; the bytes are valid until {@link release}.
   */
  withChecksum(position: number, seed: number): StoredValue {
    const { bytes, words, stored } = this.#slabAt(position);
    const at = position % SLAB_BYTES;
    const start = at + LENGTH_BYTES;
    const end = start + uint16At(bytes, at);
    writeChecksum(bytes, start, end, seed, words);
    stored.start = start;
    stored.end = end + CHECKSUM_BYTES;
    return stored;
  }

  #slabAt(position: number): ArenaSlab {
    const slab = this.#slabs[Math.floor(position / SLAB_BYTES)];
    if (slab === undefined) throw new Error('the values of a committed batch were released');
    return slab;
  }

  /** Lets other arenas reuse the buffers. Do not use this arena afterwards. */
  release(): void {
    this.#spare.push(...this.#slabs.slice(0, MAX_SPARE_SLABS - this.#spare.length));
    this.#slabs = [];
  }
}
