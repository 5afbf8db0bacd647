import type { Fs } from '../../../base/platform/files/fs.js';
import { withWholeFile } from '../../../base/platform/files/whole-file.js';
import type { BboltFile } from '../../../storage/bbolt/bbolt-file.js';
import { type StreamedBucket, streamBboltFile } from '../../../storage/bbolt/stream-file.js';
import { DatabaseChangedError } from '../../../storage/offline/database.js';

/**
 * Writes a copy of a file without its free pages, for `bbolt compact`. Returns the size of the
 * copy. If an error occurs, no copy is left behind.
 * @throws DatabaseChangedError if a server changed the file meanwhile
 */
export async function copyCompacted(fs: Fs, file: BboltFile, path: string): Promise<number> {
  return withWholeFile(fs, path, { isNew: true }, async ({ partPath }) => {
    const bytes = await streamBboltFile(fs, partPath, bucketsOf(file));
    if (await file.isChanged()) throw new DatabaseChangedError(file.path);
    return bytes;
  });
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
