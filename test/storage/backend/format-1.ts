import { join } from 'node:path';
import { open } from 'lmdb';
import { BUCKETS, type Bucket } from '../../../src/storage/backend/backend.js';
import { LMDB_FILE_NAME } from '../../../src/storage/backend/lmdb.js';

export type StoredRow = readonly [bucket: Bucket, key: Buffer, stored: Buffer | undefined];

/**
 * Writes or removes rows with LMDB alone, so that they get no checksums and change no digests. In
 * an empty directory, the result is a database of format 1.
 */
export async function writeStoredRows(directory: string, rows: Iterable<StoredRow>): Promise<void> {
  const binary = { encoding: 'binary', keyEncoding: 'binary' } as const;
  const path = join(directory, LMDB_FILE_NAME);
  const root = open(path, { ...binary, noSubdir: true, noSync: true, pageSize: 4096, maxDbs: 32 });
  const tables = new Map(BUCKETS.map((bucket) => [bucket, root.openDB(bucket, binary)]));
  root.transactionSync(() => {
    for (const [bucket, key, stored] of rows) {
      if (stored === undefined) tables.get(bucket)?.removeSync(key);
      else tables.get(bucket)?.putSync(key, stored);
    }
  });
  await root.close();
}
