import { inParallel } from '../../base/chunks.js';
import { errorMessage } from '../../base/errors.js';
import { parallelTasks } from '../../base/platform/process/thread-pool.js';
import { BackupDamage } from './damage.js';
import { type FramePart, frameParts } from './zstd-frames.js';
import { decompressFrame, type StreamDecompressor, streamDecompressor } from './zstd-library.js';

/**
 * Decompresses Zstandard as a stream. A file consists of independent *frames*. Short frames, as in
 * the backups of etcdkit, are decompressed on several threads. The one long frame that the program
 * `zstd` writes can only be read from front to back.
 * @throws BackupDamage, and the errors of `chunks`
 */
export async function* unzstd(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let stream: StreamDecompressor | undefined;
  let streamed: Promise<Uint8Array[]> = Promise.resolve([]);
  const decode = async ({ bytes, isFirst, isLast }: FramePart): Promise<Uint8Array[]> => {
    if (isFirst && isLast) return [await decompressFrame(bytes)];
    streamed = streamed.then(() => {
      if (isFirst || stream === undefined) stream = streamDecompressor();
      return stream.push(bytes, isLast);
    });
    return streamed;
  };
  const damaged = (cause: unknown): never => {
    throw new BackupDamage(`it cannot be decompressed: ${errorMessage(cause)}`, { cause });
  };
  try {
    const work = (part: FramePart) => decode(part).catch(damaged);
    for await (const output of inParallel(frameParts(chunks), parallelTasks(), work)) yield* output;
  } finally {
    stream?.close();
  }
}
