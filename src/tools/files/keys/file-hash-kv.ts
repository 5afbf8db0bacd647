import type { Fs } from '../../../base/platform/files/fs.js';
import { type KeyValueHash, KeyValueHasher } from '../../../storage/mvcc/kv-hasher.js';
import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { openKeyspace } from '../../../storage/offline/keyspace.js';
import { readDatabase } from '../database/database.js';
import { pageProgress } from '../database/file-hash.js';
import { classifyRows, RowClass } from './row-classes.js';

/** The hash of the requested revision cannot be computed. The message is the same as in etcd. */
class HashRevisionError extends Error {
  override readonly name = 'HashRevisionError';
}

export interface FileHashOptions {
  /** Called periodically with the bytes read so far and the total. */
  readonly onProgress?: ((read: number, total: number) => void) | undefined;
}

/**
 * Computes the hash that a member with this database would return for HashKV (etcd:
 * server/storage/mvcc/hash.go). The path may name a database file, a snapshot or a data directory.
 * Nothing is written, and memory use is limited. For the last ten compacted revisions, a running
 * server returns the hashes that it computed during the compaction. A file does not contain those
 * hashes, so the result may differ for such a revision.
 * @param revision 0 for the latest
 * @throws HashRevisionError, DatabaseRowError, and any error from `readDatabase`
 */
export function fileHashKv(
  fs: Fs,
  path: string,
  revision: number,
  { onProgress }: FileHashOptions = {},
): Promise<KeyValueHash> {
  return readDatabase(fs, path, async (database) => {
    const { bucket, userKeyOf, currentRevision, compactRevision } = await openKeyspace(database);
    const hashed = revisionToHash(revision, currentRevision, compactRevision);
    if (bucket === undefined) return new KeyValueHasher(compactRevision, hashed, undefined).result;
    const readRows = () => bucket.rows({ visit: pageProgress(database, onProgress), reuses: true });
    // As in etcd, a row at or below the compacted revision is hashed only if it holds the value
    // that its key has at the requested revision. All later rows are hashed. So the extra pass that
    // finds those rows (`classifyRows`) is needed only if there was a compaction.
    const classes =
      compactRevision > 0 ? await classifyRows(readRows, userKeyOf, hashed) : undefined;
    let ordinal = 0;
    const isVisible = () => classes?.of(ordinal) === RowClass.live;
    const keep = classes?.hasLive === true ? isVisible : undefined;
    const hasher = new KeyValueHasher(compactRevision, hashed, keep);
    reading: for await (const rows of readRows()) {
      for (const row of rows) {
        // This only checks the row: it throws if the row is damaged.
        userKeyOf(row);
        if (mainRevisionOf(row[0]) > hashed) break reading;
        hasher.add(row[0], row[1]);
        ordinal++;
      }
    }
    return hasher.result;
  });
}

/** @throws HashRevisionError if the database does not have the wanted revision */
function revisionToHash(wanted: number, current: number, compacted: number): number {
  if (wanted === 0) return current;
  if (wanted < 0 || wanted < compacted) {
    throw new HashRevisionError('mvcc: required revision has been compacted');
  }
  if (wanted > current) throw new HashRevisionError('mvcc: required revision is a future revision');
  return wanted;
}
