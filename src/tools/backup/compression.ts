import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { promisify } from 'node:util';
import { createGunzip, gzip } from 'node:zlib';

/** Number of bytes that are compressed at once. */
const BLOCK_BYTES = 1024 * 1024;
/**
 * Maximum number of blocks that are being compressed or waiting for the consumer. The limit is low
 * because other work also needs Node's thread pool.
 */
const MAX_BLOCKS = 3;
/** Number of bytes that zlib returns at once when it decompresses. */
const CHUNK_BYTES = 256 * 1024;

const compress = promisify<Uint8Array, { readonly chunkSize: number }, Buffer>(gzip);

/**
 * Compresses blocks of the data on several threads. Each block becomes one gzip member. A gzip file
 * may have several members, so `gunzip` reads the result like any other gzip file.
 */
export async function* compressed(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const started: Promise<Buffer>[] = [];
  for await (const block of blocksOf(chunks)) {
    // Incompressible data grows a little. An output buffer with room for that lets zlib finish in
    // one call.
    const compressing = compress(block, { chunkSize: 2 * BLOCK_BYTES });
    // Avoid an unhandled rejection: if the iteration ends early, this promise is never awaited.
    compressing.catch(() => {});
    started.push(compressing);
    if (started.length === MAX_BLOCKS) yield (await started.shift()) as Buffer;
  }
  for (const compressing of started) yield await compressing;
}

/** Yields blocks of at least {@link BLOCK_BYTES}, then the rest, which may be empty. */
async function* blocksOf(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let collected: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of chunks) {
    collected.push(chunk);
    bytes += chunk.length;
    if (bytes < BLOCK_BYTES) continue;
    yield collected.length === 1 ? chunk : Buffer.concat(collected);
    collected = [];
    bytes = 0;
  }
  yield Buffer.concat(collected);
}

/** Throws an error with a `code` that starts with `Z_` if the data is damaged. */
export async function* decompressed(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const gunzip = createGunzip({ chunkSize: CHUNK_BYTES });
  const copying = pipeline(Readable.from(chunks), gunzip);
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
