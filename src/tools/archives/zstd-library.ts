import { promisify } from 'node:util';
import { constants, createZstdDecompress, zstdCompress, zstdDecompress } from 'node:zlib';

/* Calls the zstd of Node.js, which works on the thread pool. */

/** The fastest of the usual levels. Level 3 takes a third more time. */
const LEVEL = 1;
/** A block of a backup fits into this window. With a smaller one, zstd takes a slower path. */
const WINDOW_BITS = 20;
const OUTPUT_BYTES = 1024 * 1024;

/** Compresses a block to a frame that ends with a checksum. */
export async function compressFrame(block: Uint8Array): Promise<Uint8Array> {
  const params = {
    [constants.ZSTD_c_compressionLevel]: LEVEL,
    [constants.ZSTD_c_checksumFlag]: 1,
    [constants.ZSTD_c_windowLog]: WINDOW_BITS,
  };
  // A frame that states its size is decompressed straight into the output, without a window.
  const options = { params, pledgedSrcSize: block.length, chunkSize: OUTPUT_BYTES / 4 };
  return released(await promisify(zstdCompress)(block, options), options.chunkSize);
}

/** @throws Error if the frame is damaged */
export async function decompressFrame(frame: Uint8Array): Promise<Uint8Array> {
  const chunkSize = OUTPUT_BYTES + 1024;
  return released(await promisify(zstdDecompress)(frame, { chunkSize }), chunkSize);
}

/**
 * Takes the memory of a result away from the stream that has made it, without a copy. Only a
 * collection of the whole heap frees a stream, and with a megabyte in each, V8 would spend a third of
 * the CPU time on those.
 */
function released(result: Buffer, chunkSize: number): Buffer {
  const { buffer, byteOffset, length } = result;
  if (!(buffer instanceof ArrayBuffer) || buffer.byteLength !== chunkSize) return result;
  return Buffer.from(buffer.transfer(), byteOffset, length);
}

/** Decompresses one frame in parts. Wait for each call before the next. */
export interface StreamDecompressor {
  /** @throws Error if the frame is damaged */
  push(bytes: Uint8Array, isLast: boolean): Promise<Uint8Array[]>;
  close(): void;
}

export function streamDecompressor(): StreamDecompressor {
  const stream = createZstdDecompress({ chunkSize: OUTPUT_BYTES });
  const output: Uint8Array[] = [];
  stream.on('data', (chunk: Buffer) => output.push(chunk));
  let fail: (error: Error) => void = () => {};
  stream.on('error', (error) => fail(error));
  return {
    push: (bytes, isLast) =>
      new Promise((resolve, reject) => {
        fail = reject;
        const done = (error?: Error | null) => (error ? reject(error) : resolve(output.splice(0)));
        if (stream.errored) reject(stream.errored);
        else if (isLast) stream.once('end', done).end(bytes);
        else stream.write(bytes, done);
      }),
    close: () => stream.destroy(),
  };
}
