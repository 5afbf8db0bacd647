import { crc32c } from '../../../base/crc32c.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { isHashedRow } from '../../../storage/mvcc/hashing.js';
import type { Database } from '../../../storage/offline/database.js';
import { readDatabase } from './database.js';

/**
 * Computes the hash that `dump-db hash` prints. It covers the names and rows of all buckets, except
 * for the rows that differ between the members of a cluster.
 * @throws any error from `readDatabase`
 */
export function fileHash(
  fs: Fs,
  path: string,
  onProgress?: (read: number, total: number) => void,
): Promise<number> {
  return readDatabase(fs, path, async (database) => {
    const visit = pageProgress(database, onProgress);
    let crc = 0;
    for await (const bucket of database.buckets({ visit })) {
      crc = crc32c(Buffer.from(bucket.name, 'latin1'), crc);
      for await (const rows of bucket.rows({ visit, reuses: true })) {
        for (const [key, value] of rows) {
          if (isHashedRow(bucket.name, key)) crc = crc32c(value, crc32c(key, crc));
        }
      }
    }
    return crc;
  });
}

/** Returns a page visitor that reports the bytes visited so far. */
export function pageProgress(
  database: Pick<Database, 'bytes' | 'pageBytes'>,
  onProgress: ((read: number, total: number) => void) | undefined,
): ((firstPage: number, count: number) => void) | undefined {
  if (onProgress === undefined) return undefined;
  let pages = 0;
  return (_firstPage, count) => {
    pages += count;
    onProgress(pages * database.pageBytes, database.bytes);
  };
}
