import type { Fs } from '../../../base/platform/files/fs.js';
import { BboltFile } from '../../../storage/bbolt/bbolt-file.js';

export { BboltError } from '../../../storage/bbolt/bbolt-error.js';
export type { BboltBucket, BboltFile } from '../../../storage/bbolt/bbolt-file.js';

/**
 * Opens a bbolt file (etcd's database or a snapshot) for reading, passes it to `work`, and closes
 * it afterwards.
 * @throws BboltError, ErrnoException
 */
export async function readBboltFile<Result>(
  fs: Fs,
  path: string,
  work: (file: BboltFile) => Promise<Result>,
): Promise<Result> {
  const file = await BboltFile.open(fs, path);
  try {
    return await work(file);
  } finally {
    await file.close();
  }
}
