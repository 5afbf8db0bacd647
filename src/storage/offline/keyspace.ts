import { DecodeError } from '../../protocol/proto/decode-error.js';
import { keyOfChecked } from '../../protocol/proto/hot/key-value.js';
import type { Row } from '../backend/backend.js';
import { isRevisionKey, mainRevisionOf } from '../mvcc/revision-key.js';
import { type Database, type DatabaseBucket, findBucket } from './database.js';
import { DatabaseRowError } from './row-error.js';

/*
 * The starting point for tools that read the users' keys from a database file. etcd stores each
 * change of a key as a row of the bucket `key`. The key of that row is the revision, and the user's
 * key is inside its value.
 */

const FINISHED = Buffer.from('finishedCompactRev');
const SCHEDULED = Buffer.from('scheduledCompactRev');
const NEVER_COMPACTED = -1;

/**
 * Returns the user key stored in a row of the bucket `key`.
 * @throws DatabaseRowError
 */
export type UserKeyOf = (row: Row) => Buffer;

/** The bucket `key` of a database and its revisions. */
export interface Keyspace {
  /** Undefined if the bucket is missing, which means that there are no keys. */
  readonly bucket: DatabaseBucket | undefined;
  readonly userKeyOf: UserKeyOf;
  /** Revision of the last change; 1 for an empty store. */
  readonly currentRevision: number;
  /** Revision of the last compaction, even an unfinished one; -1 if there was none. */
  readonly compactRevision: number;
  /** Revision of the last compaction that has removed all its rows; -1 if there was none. */
  readonly finishedCompactRevision: number;
}

/** @throws DatabaseDamage, DatabaseRowError */
export async function openKeyspace(database: Database): Promise<Keyspace> {
  const meta = await findBucket(database, 'meta');
  const bucket = await findBucket(database, 'key');
  // A compaction can remove the newest row, if that is a deletion. The compaction's revision is
  // then higher than that of the last row, so it counts towards the current revision too.
  const finished = compactionRevision(await meta?.get(FINISHED), database, FINISHED);
  const scheduled = compactionRevision(await meta?.get(SCHEDULED), database, SCHEDULED);
  const last = bucket === undefined ? 0 : await lastRevision(database, bucket);
  return {
    bucket,
    userKeyOf: (row) => userKeyOf(database.path, row),
    currentRevision: Math.max(1, last, finished, scheduled),
    compactRevision: Math.max(finished, scheduled),
    finishedCompactRevision: finished,
  };
}

function userKeyOf(file: string, [key, value]: Row): Buffer {
  if (!isRevisionKey(key))
    throw new DatabaseRowError(file, 'key', key, 'the key is not a revision');
  try {
    return keyOfChecked(value);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw new DatabaseRowError(file, 'key', key, `its value is not a KeyValue: ${error.message}`);
  }
}

async function lastRevision(database: Database, bucket: DatabaseBucket): Promise<number> {
  for await (const rows of bucket.rows({ reverse: true })) {
    const [first] = rows;
    if (first === undefined) continue;
    if (!isRevisionKey(first[0])) {
      throw new DatabaseRowError(database.path, 'key', first[0], 'the key is not a revision');
    }
    return mainRevisionOf(first[0]);
  }
  return 0;
}

function compactionRevision(value: Buffer | undefined, database: Database, key: Buffer): number {
  if (value === undefined) return NEVER_COMPACTED;
  if (isRevisionKey(value)) return mainRevisionOf(value);
  throw new DatabaseRowError(database.path, 'meta', key, 'its value is not a revision');
}
