import { crc32c } from '../../../base/crc32c.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { META } from '../../../storage/mvcc/meta-rows.js';
import { isTombstoneKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import type { DatabaseBucket } from '../../../storage/offline/database.js';
import { openKeyspace, type UserKeyOf } from '../../../storage/offline/keyspace.js';
import { readDatabase } from '../database/database.js';
import { pageProgress } from '../database/file-hash.js';
import { LiveKeyCount } from '../keys/live-key-count.js';
import type { SnapshotStatus, SnapshotStatusOptions } from './snapshot-summary.js';

/**
 * Computes the status of a member's LMDB file. Except for the size, the result equals the status of
 * a snapshot with the same rows.
 * @throws DatabaseRowError, and any error from `readDatabase`
 */
export function memberStatus(
  fs: Fs,
  path: string,
  { onProgress, liveKeyLimits }: SnapshotStatusOptions,
): Promise<SnapshotStatus> {
  return readDatabase(fs, path, async (database) => {
    const visit = pageProgress(database, onProgress);
    const { userKeyOf } = await openKeyspace(database);
    const keys = new LiveKeyCount(liveKeyLimits);
    let hash = 0;
    let revision = 0;
    let totalPairs = 0;
    let version = '';
    let keyBucket: DatabaseBucket | undefined;
    for await (const bucket of database.buckets()) {
      hash = crc32c(Buffer.from(bucket.name, 'latin1'), hash);
      if (bucket.name === 'key') keyBucket = bucket;
      if (bucket.name === 'meta')
        version = (await bucket.get(META.storageVersion.key))?.toString() ?? '';
      for await (const rows of bucket.rows({ visit, reuses: true })) {
        for (const row of rows) {
          hash = crc32c(row[1], crc32c(row[0], hash));
          if (bucket.name !== 'key') continue;
          countKey(row, keys, userKeyOf);
          revision = mainRevisionOf(row[0]);
        }
        totalPairs += rows.length;
      }
    }
    let totalKey = keys.endPass();
    while (totalKey === undefined) {
      for await (const rows of keyBucket?.rows({ reuses: true }) ?? []) {
        for (const row of rows) countKey(row, keys, userKeyOf);
      }
      totalKey = keys.endPass();
    }
    return { hash, revision, totalKey, totalPairs, totalSize: database.bytes, version };
  });
}

function countKey(row: Parameters<UserKeyOf>[0], keys: LiveKeyCount, userKeyOf: UserKeyOf): void {
  if (isTombstoneKey(row[0])) keys.delete(userKeyOf(row));
  else keys.put(userKeyOf(row));
}
