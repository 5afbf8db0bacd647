import type { KeyText } from '../../base/bytes.js';
import { isLocalRow } from '../import-record.js';
import type { Row } from './backend.js';
import type { RowCursor } from './sorted-rows.js';
import type { BufferedValue, WriteBuffer } from './write-buffer.js';

/*
 * A very large batch would block the event loop if it were passed to LMDB in one turn. So its rows
 * are committed in several transactions.
 *
 * This works because rows of new revisions sort after all others in the bucket `key`. These rows
 * are committed first, and a marker in `meta` records their first key. The last transaction commits
 * the rest of the batch and removes the marker. If a crash leaves the marker behind, the rows from
 * that key on belong to an unfinished batch and are ignored.
 */

/**
 * The marker in the bucket `meta`. Its value is the first key of an unfinished batch in the bucket
 * `key`.
 */
export const WRITTEN_AHEAD_KEY = Buffer.from('etcdkitWrittenAhead');

/**
 * A batch with at most this many writes is committed in one transaction. Passing that many writes
 * to LMDB takes about 10 ms. A batch is due after 10,000 writes, but may get more in the same turn.
 */
export const MAX_WHOLE_ROWS = 12_000;
/**
 * Number of rows passed to LMDB in one turn of the event loop when a batch is split. The last
 * transaction of the batch may have more.
 */
export const MAX_FED_ROWS = 2048;

/**
 * Returns the rows of a batch that can be committed before the rest, or undefined if the batch is
 * small or has no such rows.
 *
 * @param lastKey an upper bound for the committed keys of the bucket `key`
 */
export function rowsAhead(
  batch: WriteBuffer,
  lastKey: KeyText,
): RowCursor<BufferedValue> | undefined {
  if (batch.operations <= MAX_WHOLE_ROWS) return undefined;
  const cursor = batch.tables.key.cursor(`${lastKey}\0`);
  return cursor.key === undefined ? undefined : cursor;
}

/**
 * Filters out the rows of an unfinished batch, and the rows of `meta` that are local to the file.
 *
 * @param aheadFrom value of the marker, if there is one
 */
export function committedRows(
  bucket: string,
  rows: readonly Row[],
  aheadFrom: Buffer | undefined,
): readonly Row[] {
  if (bucket !== 'meta' && aheadFrom === undefined) return rows;
  return rows.filter(([key]) => isCommittedRow(bucket, key, aheadFrom));
}

/** Whether {@link committedRows} keeps a row. */
export function isCommittedRow(
  bucket: string,
  key: Buffer,
  aheadFrom: Buffer | undefined,
): boolean {
  if (bucket === 'meta') return !key.equals(WRITTEN_AHEAD_KEY) && !isLocalRow(key);
  return bucket !== 'key' || aheadFrom === undefined || key.compare(aheadFrom) < 0;
}
