import { crc32c, crc32cRange } from '../../../base/crc32c.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { BboltError } from '../../../storage/bbolt/bbolt-error.js';
import { BboltFile } from '../../../storage/bbolt/bbolt-file.js';
import { elementsOf, type StoredElement } from '../../../storage/bbolt/leaf.js';
import { PageUse } from '../../../storage/bbolt/page-use.js';
import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { SnapshotChecksumError, startHashCheck } from '../../../storage/snap/snapshot-checksum.js';
import { databasePath, isLmdbFile } from '../database/database.js';
import { countUserKeys } from '../keys/key-rows.js';
import { LiveKeyCount } from '../keys/live-key-count.js';
import { memberStatus } from './member-status.js';
import type { SnapshotStatus, SnapshotStatusOptions, SnapshotSummary } from './snapshot-summary.js';

export type { SnapshotStatus, SnapshotStatusOptions, SnapshotSummary };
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
    const checkHash = options.skipsHash ? undefined : startHashCheck(fs, file, ended.signal);
    const status = await sumUp(file, options);
    // Check the hash last, because an error in the tree is more useful: it locates the damage.
    await checkHash?.();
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
  const use = new PageUse(file.pageCount);
  const keys = new LiveKeyCount(liveKeyLimits);
  let hash = 0;
  let version = '';
  let revision = 0;
  let read = 0;
  let totalPairs = 0;
  for await (const bucket of file.buckets(use.visit)) {
    hash = crc32c(bucket.name, hash);
    const name = bucket.name.toString('latin1');
    await file.eachLeaf(bucket, use.visit, (leaf) => {
      const { bytes, count, places } = leaf;
      if (count === 0) return;
      const start = places[0] ?? 0;
      const end = places[2 * count] ?? start;
      // Keys and values are stored in the order in which they are hashed.
      hash = crc32cRange(bytes, start, end, hash);
      read += end - start;
      totalPairs += count;
      if (name === 'key') {
        countUserKeys(leaf, keys, file.path);
        revision = mainRevisionOf(bytes.subarray(places[2 * count - 2]));
      } else if (name === 'meta') {
        version = elementsOf(leaf).find(isVersion)?.value.toString() ?? version;
      }
      onProgress?.(read, file.bytes);
    });
  }
  await use.checkFreelist(file);
  const totalKey = keys.endPass() ?? (await countTheRest(file, keys));
  return { hash, revision, totalKey, totalPairs, totalSize: file.bytes, version };
}

const VERSION_KEY = Buffer.from('storageVersion');

function isVersion({ key }: StoredElement): boolean {
  return key.equals(VERSION_KEY);
}

/** Counts the remaining keys in further passes, if not all keys fit into memory at once. */
async function countTheRest(file: BboltFile, keys: LiveKeyCount): Promise<number> {
  const bucket = await file.bucket('key');
  for (;;) {
    if (bucket !== undefined) {
      await file.eachLeaf(bucket, undefined, (leaf) => countUserKeys(leaf, keys, file.path));
    }
    const counted = keys.endPass();
    if (counted !== undefined) return counted;
  }
}
