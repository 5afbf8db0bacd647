import { dirname } from 'node:path';
import type { Fs } from '../../../base/platform/files/fs.js';
import type { BboltFile } from '../../../storage/bbolt/bbolt-file.js';
import { type StreamedBucket, streamBboltFile } from '../../../storage/bbolt/stream-file.js';
import { DatabaseChangedError } from '../database/database.js';

/**
 * Writes a copy of a file without its free pages. Returns the size of the copy. If an error occurs,
 * no copy is left behind.
 * @throws DatabaseChangedError if a server changed the file meanwhile
 */
export async function copyCompacted(fs: Fs, file: BboltFile, path: string): Promise<number> {
  try {
    const bytes = await streamBboltFile(fs, path, bucketsOf(file));
    if (await file.isChanged()) throw new DatabaseChangedError(file.path);
    await fs.syncDirectory(dirname(path));
    return bytes;
  } catch (error) {
    if ((await fs.stat(path)) !== undefined) await fs.remove(path);
    throw error;
  }
}

async function* bucketsOf(file: BboltFile): AsyncGenerator<StreamedBucket> {
  for await (const bucket of file.buckets()) {
    const rows = async function* () {
      for await (const elements of file.rows(bucket)) {
        yield elements.map(({ key, value }) => [key, value] as const);
      }
    };
    yield { name: bucket.name.toString('latin1'), rows };
  }
}
