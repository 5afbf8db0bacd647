import type { Fs } from '../../../base/platform/files/fs.js';
import { findBucket } from '../../../storage/offline/database.js';
import { withDatabase } from './database.js';

const CONSISTENT_INDEX = Buffer.from('consistent_index');

/**
 * Returns the index of the last log entry that was applied to a database, which etcd stores as
 * `consistent_index`, or 0 if none is stored.
 */
export async function appliedIndexOf(fs: Fs, path: string): Promise<bigint> {
  return withDatabase(fs, path, async (database) => {
    const value = await (await findBucket(database, 'meta'))?.get(CONSISTENT_INDEX);
    return value?.length === 8 ? value.readBigUInt64BE() : 0n;
  });
}
