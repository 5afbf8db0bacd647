import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { promisify } from 'node:util';
import { createGunzip, gzip } from 'node:zlib';
import { noteBufferGarbage } from '../../base/platform/process/buffer-garbage.js';
import { parallelTasks } from '../../base/platform/process/thread-pool.js';
import { inParallel } from './chunks.js';
import type { Compression } from './compression-kind.js';

/** Number of bytes that are compressed at once. */
export const BLOCK_BYTES = 1024 * 1024;
/** Number of bytes that zlib returns at once when it decompresses. */
const CHUNK_BYTES = 1024 * 1024;

type Compress = (block: Uint8Array) => Promise<Uint8Array>;

const compress = promisify<Uint8Array, { readonly chunkSize: number }, Buffer>(gzip);

/** Incompressible data grows a little. With room for that, zlib finishes in one call. */
const gzipBlock: Compress = (block) => compress(block, { chunkSize: block.length + 4096 });

/** @throws ToolError if this installation cannot compress in that way */
async function compressor(compression: Compression): Promise<Compress> {
  return compression === 'gzip' ? gzipBlock : (await import('./zstd-library.js')).zstdCompressor();
}

/**
 * Compresses blocks of the data on several threads. Each block becomes a gzip member or a zstd frame.
 * A file may have several of these, so `gunzip` and `zstd` read the result like any other.
 */
export async function* compressed(
  chunks: AsyncIterable<Uint8Array>,
  compression: Compression,
): AsyncGenerator<Uint8Array> {
  yield* inParallel(blocksOf(chunks), parallelTasks(), await compressor(compression));
}

/** Yields blocks of at least {@link BLOCK_BYTES}, then the rest, which may be empty. */
async function* blocksOf(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let collected: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of chunks) {
    collected.push(chunk);
    bytes += chunk.length;
    if (bytes < BLOCK_BYTES) continue;
    noteBufferGarbage(bytes);
    yield collected.length === 1 ? chunk : Buffer.concat(collected);
    collected = [];
    bytes = 0;
  }
  yield Buffer.concat(collected);
}

/** Throws an error with a `code` that starts with `Z_` if the data is damaged. */
export async function* decompressed(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const gunzip = createGunzip({ chunkSize: CHUNK_BYTES });
  const copying = pipeline(Readable.from(chunks, { highWaterMark: 1 }), gunzip);
  // Ignore the rejection here: the iteration below fails too, and reports the error.
  copying.catch(() => {});
  try {
    yield* gunzip;
    await copying;
  } finally {
    gunzip.destroy();
    await copying.catch(() => {});
  }
}
