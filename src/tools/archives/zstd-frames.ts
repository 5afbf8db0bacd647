import { BackupDamage } from './damage.js';
import { UnpackRefusal } from './refusal.js';

/*
 * Splits a zstd file into parts that `zstd.ts` can decompress with bounded memory. A file consists
 * of *frames*, which are independent of each other, and a frame of a header and *blocks* (RFC
 * 8878).
 */

const MAGIC = 0xfd2fb528;
/** The magic numbers of skippable frames differ in their lowest four bits. */
const SKIPPABLE_MAGIC = 0x184d2a50;
/** The offset in a frame of the byte that declares its window: how far back content may refer. */
const WINDOW_AT = 5;
const MIN_WINDOW_BITS = 10;
/** The decoders refuse larger windows, as the program `zstd` does without `--long`. */
const MAX_WINDOW_BITS = 27;
const BLOCK_HEADER_BYTES = 3;
const MAX_BLOCK_BYTES = 128 * 1024;
const RLE_BLOCK = 1;
const CHECKSUM_BYTES = 4;
/** A frame of up to this many blocks stays in one part. It has at most 8 MiB of content. */
const WHOLE_FRAME_BLOCKS = 64;
/** Number of blocks in the further parts of a longer frame. */
const PART_BLOCKS = 8;

/** A frame, or some blocks of one. */
export interface FramePart {
  readonly bytes: Buffer;
  readonly isFirst: boolean;
  readonly isLast: boolean;
}

/**
 * Cuts a zstd file into parts whose content has a limited size, without decompressing them. The
 * frames are found here so that several threads can work on them, and an early end is named.
 * @throws BackupDamage, and the errors of `chunks`
 */
export async function* frameParts(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<FramePart> {
  const input = new Input(chunks[Symbol.asyncIterator]());
  try {
    while (await input.hasMore()) {
      const magic = await input.number(4);
      if (magic === MAGIC) yield* partsOfFrame(input);
      else if (magic >>> 4 === SKIPPABLE_MAGIC >>> 4) await input.drop(await input.number(4));
      else throw damage('it has bytes that belong to no frame');
    }
  } finally {
    await input.close();
  }
}

async function* partsOfFrame(input: Input): AsyncGenerator<FramePart> {
  const descriptor = await input.number(1);
  const isSingleSegment = (descriptor & 0x20) !== 0;
  const dictionaryBytes = [0, 1, 2, 4][descriptor & 3] ?? 0;
  const sizeBytes = [isSingleSegment ? 1 : 0, 2, 4, 8][descriptor >> 6] ?? 0;
  const window = isSingleSegment ? undefined : await input.number(1);
  await input.pass(dictionaryBytes);
  const size = await input.number(sizeBytes);
  const windowBits = Math.ceil(
    window === undefined ? Math.log2(size) : MIN_WINDOW_BITS + window / 8,
  );
  const isLong = windowBits > MAX_WINDOW_BITS;
  if (isLong && isSingleSegment) throw longWindow(windowBits);
  let blocks = 0;
  for (let isFirst = true, isLast = false; !isLast; isFirst = false) {
    for (let left = isFirst ? WHOLE_FRAME_BLOCKS : PART_BLOCKS; left > 0 && !isLast; left--) {
      const header = await input.number(BLOCK_HEADER_BYTES);
      if (header >> 3 > MAX_BLOCK_BYTES) throw damage('a block is too large');
      await input.pass(((header >> 1) & 3) === RLE_BLOCK ? 1 : header >> 3);
      if (isLong && ++blocks * MAX_BLOCK_BYTES > 2 ** MAX_WINDOW_BITS) throw longWindow(windowBits);
      isLast = (header & 1) !== 0;
    }
    if (isLast && (descriptor & 4) !== 0) await input.pass(CHECKSUM_BYTES);
    const bytes = input.take();
    // `zstd --long` declares a large window even for a small file, and the decoders would refuse
    // it. Content that fits into the allowed window cannot refer to anything outside it, so the
    // header is rewritten to declare that window. Longer content is refused above.
    if (isLong && isFirst) bytes[WINDOW_AT] = (MAX_WINDOW_BITS - MIN_WINDOW_BITS) * 8;
    yield { bytes, isFirst, isLast };
  }
}

function longWindow(bits: number): UnpackRefusal {
  const message = `it was compressed with a zstd window of ${2 ** (bits - 20)} MiB, and the limit is ${2 ** (MAX_WINDOW_BITS - 20)} MiB`;
  return new UnpackRefusal(message, `unpack it with zstd -d --long=${bits}, and name the snapshot`);
}

function damage(reason: string): BackupDamage {
  return new BackupDamage(`it cannot be decompressed: ${reason}`);
}

/** Moves through chunks, and keeps the bytes that it has passed until they are taken. */
class Input {
  readonly #chunks: AsyncIterator<Uint8Array>;
  #passed: Uint8Array[] = [];
  #chunk: Uint8Array = new Uint8Array(0);
  /** The bytes of the chunk from `start` to `at` have been passed. */
  #start = 0;
  #at = 0;

  constructor(chunks: AsyncIterator<Uint8Array>) {
    this.#chunks = chunks;
  }

  async hasMore(): Promise<boolean> {
    while (this.#at === this.#chunk.length) {
      const next = await this.#chunks.next();
      if (next.done === true) return false;
      this.#passed.push(this.#chunk.subarray(this.#start));
      [this.#chunk, this.#start, this.#at] = [next.value, 0, 0];
    }
    return true;
  }

  async pass(length: number): Promise<void> {
    for (let left = length; left > 0;) {
      if (!(await this.hasMore())) throw damage('unexpected end of file');
      const step = Math.min(left, this.#chunk.length - this.#at);
      this.#at += step;
      left -= step;
    }
  }

  /** Passes a number whose lowest byte comes first. */
  async number(length: number): Promise<number> {
    let value = 0;
    for (let index = 0; index < length; index++) {
      if (this.#at < this.#chunk.length) this.#at++;
      else await this.pass(1);
      value += (this.#chunk[this.#at - 1] as number) * 256 ** index;
    }
    return value;
  }

  /** Passes bytes, and forgets all that have been passed. */
  async drop(length: number): Promise<void> {
    for (let left = length; left >= 0; left -= MAX_BLOCK_BYTES) {
      await this.pass(Math.min(left, MAX_BLOCK_BYTES));
      this.take();
    }
  }

  take(): Buffer {
    const bytes = Buffer.concat([
      ...this.#passed.splice(0),
      this.#chunk.subarray(this.#start, this.#at),
    ]);
    this.#start = this.#at;
    return bytes;
  }

  async close(): Promise<void> {
    await this.#chunks.return?.();
  }
}
