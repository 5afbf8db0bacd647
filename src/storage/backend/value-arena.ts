import { writeBytes } from '../../base/bytes.js';
import { Slab } from '../../base/slab.js';
import { CHECKSUM_BYTES, writeChecksum } from './row-checksum.js';

/** Values are copied into buffers of this size. */
const SLAB_BYTES = 256 * 1024;
/** Each value is preceded by a two-byte length, and followed by room for its checksum. */
const LENGTH_BYTES = 2;
/** Maximum number of unused buffers that are kept for later batches. */
const MAX_SPARE_SLABS = 32;

/** Maximum length of a value in a {@link ValueArena}. */
export const MAX_ARENA_VALUE_BYTES: number = 8 * 1024;

/**
 * Holds the small values of one batch in a few buffers, which later batches reuse. A batch lives
 * long enough for the garbage collector to move its objects to the old generation. With a Buffer
 * for each value, that would cause frequent full collections.
 */
export class ValueArena {
  readonly #spare: Slab[];
  #slabs: Slab[] = [];
  /** Number of bytes used in the last buffer. */
  #used = SLAB_BYTES;

  /** @param spare unused buffers; all arenas of a backend share this list */
  constructor(spare: Slab[]) {
    this.#spare = spare;
  }

  /** Copies a value of at most {@link MAX_ARENA_VALUE_BYTES} and returns its position. */
  add(value: Uint8Array): number {
    const { length } = value;
    if (this.#used + LENGTH_BYTES + length + CHECKSUM_BYTES > SLAB_BYTES) {
      this.#slabs.push(this.#spare.pop() ?? new Slab(SLAB_BYTES));
      this.#used = 0;
    }
    const number = this.#slabs.length - 1;
    const { bytes } = this.#slabs[number] as Slab;
    const at = this.#used;
    bytes[at] = length & 0xff;
    bytes[at + 1] = length >>> 8;
    this.#used = writeBytes(bytes, at + LENGTH_BYTES, value) + CHECKSUM_BYTES;
    return number * SLAB_BYTES + at;
  }

  /**
   * Returns the value at a position without copying it. The view is valid until {@link release}.
   *
   * @param seed if given, the value is followed by the checksum that continues this CRC
   */
  view(position: number, seed?: number): Buffer {
    const number = Math.floor(position / SLAB_BYTES);
    const slab = this.#slabs[number];
    if (slab === undefined) throw new Error('the values of a committed batch were released');
    const at = position - number * SLAB_BYTES;
    const length = (slab.bytes[at] as number) | ((slab.bytes[at + 1] as number) << 8);
    const start = at + LENGTH_BYTES;
    if (seed === undefined) return slab.view(start, length);
    writeChecksum(slab.bytes, start, start + length, seed, slab.words);
    return slab.view(start, length + CHECKSUM_BYTES);
  }

  /** Lets other arenas reuse the buffers. Do not use this arena afterwards. */
  release(): void {
    this.#spare.push(...this.#slabs.slice(0, MAX_SPARE_SLABS - this.#spare.length));
    this.#slabs = [];
  }
}
