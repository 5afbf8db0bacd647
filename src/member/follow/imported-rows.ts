import { FollowState, FollowState_Phase } from '../../protocol/proto/gen/etcdkitpb/follow.js';
import type { RowBatch } from '../../storage/backend/backend.js';
import type { BboltFile } from '../../storage/bbolt/bbolt-file.js';
import { databaseRows } from '../../storage/bbolt/database-rows.js';
import { isWrittenByBbolt } from '../../storage/bbolt/image.js';
import { FOLLOW_STATE_KEY, isFollowRow } from '../../storage/follow-rows.js';
import { withImportRecord } from '../../storage/mvcc/imported-rows.js';

/**
 * Returns the rows of the database in a leader's snapshot. etcd sends its own file, whereas etcdkit
 * sends a new image. Neither says whether anything has confirmed its rows.
 * @param index of the snapshot
 */
export function snapshotRows(file: BboltFile, index: number): AsyncIterable<RowBatch> {
  const rows = databaseRows(file);
  return withImportRecord(isWrittenByBbolt(file) ? withoutFollowing(rows, index) : rows);
}

/**
 * Passes on the rows of etcd's database, without those that would make the member follow a source.
 * etcd cannot be a member of a following cluster, so such rows come from a snapshot that `etcdutl`
 * has restored, and that gives an independent cluster. The exported member of a promoted cluster
 * keeps its state, which names an entry of its own log.
 * @param consistentIndex of the database
 */
export async function* withoutFollowing(
  batches: AsyncIterable<RowBatch>,
  consistentIndex: number,
): AsyncGenerator<RowBatch> {
  const isKept = (key: Buffer, value: Buffer): boolean => {
    if (!key.equals(FOLLOW_STATE_KEY)) return !isFollowRow(key);
    const { phase, lastIndex } = FollowState.decode(value);
    return phase === FollowState_Phase.PROMOTED && lastIndex <= consistentIndex;
  };
  for await (const batch of batches) {
    if (batch.bucket !== 'meta') yield batch;
    else yield { ...batch, rows: batch.rows.filter(([key, value]) => isKept(key, value)) };
  }
}
