import { keyBytes } from '../../base/bytes.js';
import type { RangeBounds } from '../../base/range-bounds.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import { keyOfChecked } from '../../protocol/proto/hot/key-value.js';
import type { Row } from '../backend/backend.js';
import { META } from '../mvcc/meta-rows.js';
import {
  encodeRevisionKey,
  isRevisionKey,
  isRevisionKeyAt,
  isTombstoneKey,
  mainRevisionOf,
  subRevisionOf,
} from '../mvcc/revision-key.js';
import type { PlacedRow } from '../placed-row.js';
import { type Database, type DatabaseBucket, findBucket, type PageVisit } from './database.js';
import { openMeta } from './meta-reader.js';
import { DatabaseRowError } from './row-error.js';
import { StoredChange } from './stored-change.js';

/*
 * The starting point for tools that read the users' keys from a database file. etcd stores each
 * change of a key as a row of the bucket `key`. The key of that row is the revision, and the user's
 * key is inside its value.
 */

const NEVER_COMPACTED = -1;

/**
 * Returns the user key stored in a row of the bucket `key`.
 * @throws DatabaseRowError
 */
export type UserKeyOf = (row: Row) => Buffer;

/** Which changes a scan passes on. */
export interface ChangeScan {
  /** Default: all. */
  readonly keys?: RangeBounds | undefined;
  /** The first and the last revision. Little more than these is read. Default: all. */
  readonly from?: number | undefined;
  readonly to?: number | undefined;
  readonly visit?: PageVisit | undefined;
}

/** The bucket `key` of a database and its revisions. */
export interface Keyspace {
  /** Undefined if the bucket is missing, which means that there are no keys. */
  readonly bucket: DatabaseBucket | undefined;
  readonly userKeyOf: UserKeyOf;
  /**
   * Passes changes to `take` in the order of their revisions. Yields now and then, so that the caller
   * can pause or stop.
   * @throws DatabaseDamage, DatabaseRowError
   */
  scan(wanted: ChangeScan, take: (change: StoredChange) => void): AsyncGenerator<void>;
  /** Revision of the last change; 1 for an empty store. */
  readonly currentRevision: number;
  /** Revision of the last compaction, even an unfinished one; -1 if there was none. */
  readonly compactRevision: number;
  /** Revision of the last compaction that has removed all its rows; -1 if there was none. */
  readonly finishedCompactRevision: number;
}

/** @throws DatabaseDamage, DatabaseRowError */
export async function openKeyspace(database: Database): Promise<Keyspace> {
  const meta = await openMeta(database);
  const bucket = await findBucket(database, 'key');
  // A compaction can remove the newest row, if that is a deletion. The compaction's revision is
  // then higher than that of the last row, so it counts towards the current revision too.
  const finished = (await meta.get(META.finishedCompaction)) ?? NEVER_COMPACTED;
  const scheduled = (await meta.get(META.scheduledCompaction)) ?? NEVER_COMPACTED;
  const last = bucket === undefined ? 0 : await lastRevision(database, bucket);
  return {
    bucket,
    userKeyOf: (row) => userKeyOf(database.path, row),
    scan: (wanted, take) => scanChanges(database.path, bucket, wanted, take),
    currentRevision: Math.max(1, last, finished, scheduled),
    compactRevision: Math.max(finished, scheduled),
    finishedCompactRevision: finished,
  };
}

async function* scanChanges(
  file: string,
  bucket: DatabaseBucket | undefined,
  { keys, from = 0, to = Number.POSITIVE_INFINITY, visit }: ChangeScan,
  take: (change: StoredChange) => void,
): AsyncGenerator<void> {
  const change = new StoredChange();
  const start = keyBytes(keys?.start ?? '');
  const below = keys?.end === undefined ? undefined : keyBytes(keys.end);
  const takeRow = (row: PlacedRow): void => {
    locateChange(file, row, change);
    if (change.revision >= from && change.revision <= to && change.isWithin(start, below))
      take(change);
  };
  // Revision 1 is the empty store. A scan from the start also checks the totals of the file.
  const first = from > 2 ? encodeRevisionKey(from, 0) : undefined;
  for await (const _ of bucket?.scan({ visit, from: first }, takeRow) ?? []) {
    if (change.revision > to) return;
    yield;
  }
}

function locateChange(file: string, row: PlacedRow, change: StoredChange): void {
  const { keyBytes: bytes, keyStart, keyEnd } = row;
  if (!isRevisionKeyAt(bytes, keyStart, keyEnd))
    throw notARevision(file, bytes.subarray(keyStart, keyEnd));
  change.revision = mainRevisionOf(bytes, keyStart);
  change.sub = subRevisionOf(bytes, keyStart);
  change.isDelete = isTombstoneKey(bytes, keyStart, keyEnd);
  change.position = row.position;
  try {
    change.locate(row.bytes, row.start, row.end);
  } catch (error) {
    throw notAKeyValue(file, bytes.subarray(keyStart, keyEnd), error);
  }
}

function userKeyOf(file: string, [key, value]: Row): Buffer {
  if (!isRevisionKey(key)) throw notARevision(file, key);
  try {
    return keyOfChecked(value);
  } catch (error) {
    throw notAKeyValue(file, key, error);
  }
}

function notARevision(file: string, key: Buffer): DatabaseRowError {
  return new DatabaseRowError(file, 'key', key, 'the key is not a revision');
}

/** Returns the error for a row whose decoding has thrown. */
export function notAKeyValue(file: string, key: Buffer, error: unknown): unknown {
  if (!(error instanceof DecodeError)) return error;
  return new DatabaseRowError(file, 'key', key, `its value is not a KeyValue: ${error.message}`);
}

async function lastRevision(database: Database, bucket: DatabaseBucket): Promise<number> {
  for await (const rows of bucket.rows({ reverse: true })) {
    const [first] = rows;
    if (first === undefined) continue;
    if (!isRevisionKey(first[0])) throw notARevision(database.path, first[0]);
    return mainRevisionOf(first[0]);
  }
  return 0;
}
