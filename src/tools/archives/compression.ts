import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { promisify } from 'node:util';
import { createGunzip, gunzip, gzip, type ZlibOptions } from 'node:zlib';
import { inParallel } from '../../base/chunks.js';
import { isErrno } from '../../base/platform/errno.js';
import { noteBufferGarbage } from '../../base/platform/process/buffer-garbage.js';
import { parallelTasks } from '../../base/platform/process/thread-pool.js';
import type { Compression } from './compression-kind.js';
import { BackupDamage } from './damage.js';
import { compressFrame, decompressFrame } from './zstd-library.js';

/* Compresses with gzip or zstd, and decompresses gzip. `zstd.ts` decompresses zstd. */

/** Number of bytes that are compressed at once. */
export const BLOCK_BYTES = 1024 * 1024;
/** Number of bytes that zlib returns at once when it decompresses. */
const CHUNK_BYTES = 1024 * 1024;

/** zlib's default, 6, takes 40% more time for a file that is 2% smaller. */
const GZIP_LEVEL = 5;

type Compress = (block: Uint8Array) => Promise<Uint8Array>;

const compress = promisify<Uint8Array, ZlibOptions, Buffer>(gzip);

/**
 * Compresses one block. The output buffer is a little larger than the block, because incompressible
 * data grows. zlib can then always finish in one call.
 */
const gzipBlock: Compress = (block) =>
  compress(block, { level: GZIP_LEVEL, chunkSize: block.length + 4096 });

const gunzipBlock: Compress = (member) => promisify(gunzip)(member, { chunkSize: BLOCK_BYTES });

const CODECS: Readonly<Record<Compression, { compress: Compress; decompress: Compress }>> = {
  gzip: { compress: gzipBlock, decompress: gunzipBlock },
  zstd: { compress: compressFrame, decompress: decompressFrame },
};

/**
 * Compresses blocks of the data on several threads. Each block becomes a gzip member or a zstd
 * frame. A file may have several of these, so `gunzip` and `zstd` read the result like any other.
 * @param chunks each is copied before the next is requested, so they may share their memory
 * @param isChecked whether each block is decompressed again, and compared
 */
export async function* compressed(
  chunks: AsyncIterable<Uint8Array>,
  compression: Compression,
  isChecked = false,
): AsyncGenerator<Uint8Array> {
  const codec = CODECS[compression];
  // The buffers of finished blocks are reused. Allocating a new one for each block would make V8
  // run a full garbage collection again and again.
  const unused: Buffer[] = [];
  const memory = (): Buffer => unused.pop() ?? Buffer.allocUnsafeSlow(BLOCK_BYTES);
  yield* inParallel(blocksOf(chunks, memory), parallelTasks(), async (block) => {
    const result = await codec.compress(block);
    if (isChecked && !block.equals(await codec.decompress(result)))
      throw new Error(`${compression} has changed the data; check this machine's memory`);
    if (block.length === BLOCK_BYTES) unused.push(block);
    return result;
  });
}

/** Yields blocks of {@link BLOCK_BYTES}, then the rest, which may be empty. */
async function* blocksOf(
  chunks: AsyncIterable<Uint8Array>,
  memory: () => Buffer,
): AsyncGenerator<Buffer> {
  let block = memory();
  let filled = 0;
  for await (const chunk of chunks) {
    for (let at = 0; at < chunk.length;) {
      const part = chunk.subarray(at, at + BLOCK_BYTES - filled);
      block.set(part, filled);
      at += part.length;
      filled += part.length;
      if (filled < BLOCK_BYTES) continue;
      noteBufferGarbage(filled);
      yield block;
      block = memory();
      filled = 0;
    }
  }
  yield block.subarray(0, filled);
}

/**
 * Passes over zeros at the end, with which `dd` and tapes fill their last block.
 * @throws BackupDamage, or an error with a `code` that starts with `Z_`, if the data is damaged
 */
export async function* decompressed(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let bytesBeforePadding = 0;
  async function* measured(): AsyncGenerator<Uint8Array> {
    let offset = 0;
    for await (const chunk of chunks) {
      const last = chunk.findLastIndex((byte) => byte !== 0);
      if (last >= 0) bytesBeforePadding = offset + last + 1;
      offset += chunk.length;
      yield chunk;
    }
  }
  const gunzip = createGunzip({ chunkSize: CHUNK_BYTES });
  const copying = pipeline(Readable.from(measured(), { highWaterMark: 1 }), gunzip);
  // Ignore the rejection here: the iteration below fails too, and reports the error.
  copying.catch(() => {});
  try {
    // zlib ends its output at a zero after a member, whatever follows. The rest must still be read.
    yield* gunzip.iterator({ destroyOnReturn: false });
    await copying;
    if (gunzip.bytesWritten < bytesBeforePadding) throw dataAfterZeros();
  } catch (error) {
    // That is how zlib fails if a later chunk happens to begin with a member.
    throw isErrno(error, 'ERR_STREAM_PUSH_AFTER_EOF') ? dataAfterZeros() : error;
  } finally {
    gunzip.destroy();
    await copying.catch(() => {});
  }
}

function dataAfterZeros(): BackupDamage {
  return new BackupDamage('it cannot be decompressed: it has zeros between its parts');
}
