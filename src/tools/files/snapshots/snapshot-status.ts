import { ByteBatch } from '../../../base/byte-batch.js';
import { crc32c } from '../../../base/crc32c.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { BboltError } from '../../../storage/bbolt/bbolt-error.js';
import { BboltFile } from '../../../storage/bbolt/bbolt-file.js';
import { elementsOf, type StoredElement } from '../../../storage/bbolt/leaf.js';
import { META } from '../../../storage/mvcc/meta-rows.js';
import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { isLmdbFile } from '../../../storage/offline/database.js';
import { SnapshotChecksumError, startHashCheck } from '../../../storage/snap/snapshot-checksum.js';
import { databasePath } from '../database/database.js';
import { LiveKeyCount } from '../keys/live-key-count.js';
import { memberStatus } from './member-status.js';
import { scanSnapshot } from './scan-snapshot.js';
import type { SnapshotStatus, SnapshotStatusOptions, SnapshotSummary } from './snapshot-summary.js';

export type { SnapshotStatusOptions, SnapshotSummary };
export { BboltError, SnapshotChecksumError };

/** Converts a status to the form that etcd releases before 3.6 print. */
export function summaryBefore36(status: SnapshotStatus): SnapshotSummary {
  const { hash, revision, totalPairs, totalSize } = status;
  return { hash, revision, totalKey: totalPairs, totalSize, version: undefined };
}

/**
 * Reads every page of a snapshot or of a member's `db` or `db.lmdb`, checks the tree like bbolt's
 * own check, and computes the status. Unlike etcd, this function also checks the hash at the end of
 * the file.
 * @throws BboltError if the file is damaged
 * @throws SnapshotChecksumError if the hash is wrong
 * @throws LmdbFileError, DatabaseRowError, DatabaseChangedError for a `db.lmdb`
 * @throws DatabaseNotFoundError if the path is a directory without a database
 * @throws ErrnoException if the file cannot be read
 */
export async function snapshotStatus(
  fs: Fs,
  name: string,
  options: SnapshotStatusOptions = {},
): Promise<SnapshotStatus> {
  const path = await databasePath(fs, name);
  if (await isLmdbFile(fs, path)) return memberStatus(fs, path, options);
  const file = await BboltFile.open(fs, path);
  const ended = new AbortController();
  try {
    const checkHash = startHashCheck(fs, file, ended.signal);
    const status = await sumUp(file, options);
    // Check the hash last, because an error in the tree is more useful: it locates the damage.
    await checkHash();
    return status;
  } finally {
    ended.abort();
    await file.close();
  }
}

async function sumUp(
  file: BboltFile,
  { onProgress, liveKeyLimits }: SnapshotStatusOptions,
): Promise<SnapshotStatus> {
  let hash = 0;
  let version = '';
  let revision = 0;
  let read = 0;
  let totalPairs = 0;
  const hashed = new ByteBatch((bytes) => {
    hash = crc32c(bytes, hash);
    read += bytes.length;
    onProgress?.(read, file.bytes);
  });
  const totalKey = await scanSnapshot(file, new LiveKeyCount(liveKeyLimits), (name) => {
    hashed.add(Buffer.from(name, 'latin1'));
    const [isKeys, isMeta] = [name === 'key', name === 'meta'];
    return (leaf) => {
      const { bytes, count, places } = leaf;
      // Keys and values are stored in the order in which they are hashed.
      hashed.add(bytes, places[0], places[2 * count]);
      totalPairs += count;
      if (isKeys) revision = mainRevisionOf(bytes, places[2 * count - 2]);
      if (isMeta) version = elementsOf(leaf).find(isVersion)?.value.toString() ?? version;
    };
  });
  hashed.flush();
  return { hash, revision, totalKey, totalPairs, totalSize: file.bytes, version };
}

function isVersion({ key }: StoredElement): boolean {
  return key.equals(META.storageVersion.key);
}
