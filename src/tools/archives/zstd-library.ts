import { promisify } from 'node:util';
import { constants, createZstdDecompress, zstdCompress, zstdDecompress } from 'node:zlib';

/* Calls the zstd of Node.js, which works on the thread pool. */

/** The fastest of the usual levels. Level 3 takes a third more time. */
const LEVEL = 1;
const OUTPUT_BYTES = 1024 * 1024;

/** Compresses a block to a frame that ends with a checksum. */
export function compressFrame(block: Uint8Array): Promise<Uint8Array> {
  const params = { [constants.ZSTD_c_compressionLevel]: LEVEL, [constants.ZSTD_c_checksumFlag]: 1 };
  return promisify(zstdCompress)(block, { params, chunkSize: OUTPUT_BYTES / 4 });
}

/** @throws Error if the frame is damaged */
export function decompressFrame(frame: Uint8Array): Promise<Uint8Array> {
  return promisify(zstdDecompress)(frame, { chunkSize: OUTPUT_BYTES + 1024 });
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
