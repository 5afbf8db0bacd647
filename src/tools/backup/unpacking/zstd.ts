import { Decompress } from 'fzstd';
import { errorMessage } from '../../../base/errors.js';
import { BackupDamage } from '../damage.js';

/**
 * Number of bytes that are decompressed at once. Four bytes can stand for a block of 128 KiB, so
 * one step yields at most 32 MiB.
 */
const STEP_BYTES = 1024;

/**
 * Decompresses Zstandard as a stream. Node.js has a decoder of its own only since release 22.15.
 * @throws BackupDamage, and the errors of `chunks`
 */
export async function* unzstd(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const blocks: Uint8Array[] = [];
  const decoder = new Decompress((block) => blocks.push(block));
  const decode = (input: Uint8Array, isLast: boolean): readonly Uint8Array[] => {
    try {
      decoder.push(input, isLast);
    } catch (error) {
      throw new BackupDamage(`it cannot be decompressed: ${errorMessage(error)}`, { cause: error });
    }
    return blocks.splice(0);
  };
  for await (const chunk of chunks) {
    for (let at = 0; at < chunk.length; at += STEP_BYTES) {
      for (const block of decode(chunk.subarray(at, at + STEP_BYTES), false)) yield block;
    }
  }
  yield* decode(new Uint8Array(0), true);
}
