import { humanizeBytes } from '../../../base/go-format.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import type { Row } from '../../../storage/backend/backend.js';
import { type StreamedBucket, streamBboltFile } from '../../../storage/bbolt/stream-file.js';
import { META } from '../../../storage/mvcc/meta-rows.js';
import { encodeRevisionKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import type { DatabaseBucket } from '../../../storage/offline/database.js';
import { appendHash } from '../../../storage/snap/snapshot-checksum.js';
import { readBboltFile } from '../../files/bbolt/read-bbolt.js';
import { openDatabase } from '../../files/database/database.js';
import { LiveKeyCount } from '../../files/keys/live-key-count.js';
import { scanSnapshot } from '../../files/snapshots/scan-snapshot.js';
import type { Manifest } from '../manifest.js';
import { RowSet } from '../snapshot-facts.js';
import type { RecoveredSnapshot } from './recovered-snapshot.js';

/*
 * Keeps a restored database below its quota. A cluster compacts its history all the time, but the
 * stored changes have every revision. A full backup with a day of changes added can therefore be
 * much larger than the cluster's database ever was, and the restored cluster would at once refuse
 * writes with NOSPACE. In that case the history is dropped from the restored file.
 */

/**
 * A restored database may fill this share of the quota. The rest is room for the writes until the
 * cluster's next compaction.
 */
const QUOTA_SHARE = 0.75;
const DEFAULT_QUOTA_BYTES = 2 * 1024 ** 3;
/**
 * If the quota is unknown, the restored database may be larger than the snapshot by this factor.
 */
const UNKNOWN_GROWTH = 1.25;
/** A database up to this size is assumed to fit any quota. */
const SMALL_BYTES = 4 * 1024 * 1024;
/** The rows of the bucket `meta` that record the revision of the last compaction. */
const COMPACTION_MARKS = [META.finishedCompaction.name, META.scheduledCompaction.name];

/** Returns the size up to which a database with stored changes keeps its earlier revisions. */
export function sizeLimit({
  snapshotBytes,
  quota_bytes: quota,
}: Pick<Manifest, 'snapshotBytes' | 'quota_bytes'>): number {
  if (quota !== undefined) return quota < 0 ? Number.POSITIVE_INFINITY : QUOTA_SHARE * quota;
  const grown = Math.min(UNKNOWN_GROWTH * snapshotBytes, QUOTA_SHARE * DEFAULT_QUOTA_BYTES);
  return Math.max(SMALL_BYTES, snapshotBytes, grown);
}

/**
 * If stored changes have made a database too large, compacts its file at the restored revision, and
 * returns a notice for the user.
 * @throws ErrnoException
 */
export async function fitQuota(
  fs: Fs,
  { path, manifest, revision = 0 }: RecoveredSnapshot,
): Promise<string | undefined> {
  if (manifest === undefined || revision <= manifest.revision) return undefined;
  const before = (await fs.stat(path))?.size ?? 0;
  if (before <= sizeLimit(manifest)) return undefined;
  const compacted = `${path}.compacted`;
  const after = await streamBboltFile(fs, compacted, compactedBuckets(fs, path, revision));
  await appendHash(fs, compacted);
  await fs.rename(compacted, path);
  return `The database was compacted at revision ${revision}, from ${humanizeBytes(before)} to ${humanizeBytes(after)}, so that it fits its quota. The backups still have the earlier states.`;
}

/** Yields the buckets of a database as they would be after a compaction at `revision`. */
async function* compactedBuckets(
  fs: Fs,
  path: string,
  revision: number,
): AsyncGenerator<StreamedBucket> {
  const live = await liveRows(fs, path);
  async function* keys(bucket: DatabaseBucket): AsyncGenerator<readonly Row[]> {
    let row = 0;
    // As in etcd, deletions at the compacted revision itself stay, so that the database still has
    // a row with its current revision.
    for await (const rows of bucket.rows()) {
      yield rows.filter(([key]) => live.has(row++) || mainRevisionOf(key) === revision);
    }
  }
  async function* meta(bucket: DatabaseBucket): AsyncGenerator<readonly Row[]> {
    const all = COMPACTION_MARKS.map(
      (key): Row => [Buffer.from(key), encodeRevisionKey(revision, 0)],
    );
    for await (const rows of bucket.rows()) {
      all.push(...rows.filter(([key]) => !COMPACTION_MARKS.includes(key.toString())));
    }
    yield all.sort(([a], [b]) => a.compare(b));
  }
  const database = await openDatabase(fs, path);
  try {
    for await (const bucket of database.buckets()) {
      const { name } = bucket;
      if (name === 'key') yield { name, rows: () => keys(bucket) };
      else yield { name, rows: () => (name === 'meta' ? meta(bucket) : bucket.rows()) };
    }
  } finally {
    await database.close();
  }
}

/** Returns the rows that a compaction keeps: the newest row of each key that is not deleted. */
async function liveRows(fs: Fs, path: string): Promise<RowSet> {
  return readBboltFile(fs, path, async (file) => {
    const live = new RowSet(file.bytes);
    await scanSnapshot(file, new LiveKeyCount(undefined, live.add), () => () => {});
    return live;
  });
}
