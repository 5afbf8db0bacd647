import type { Fs } from '../../../base/platform/files/fs.js';
import { META } from '../../../storage/mvcc/meta-rows.js';
import { openMeta } from '../../../storage/offline/meta-reader.js';
import { withDatabase } from './database.js';

/**
 * Returns the index of the last log entry that was applied to a database, which etcd stores as
 * `consistent_index`, or 0 if none is stored.
 */
export async function appliedIndexOf(fs: Fs, path: string): Promise<number> {
  return withDatabase(fs, path, async (database) => {
    const meta = await openMeta(database);
    return (await meta.getIfSound(META.appliedIndex)) ?? 0;
  });
}
