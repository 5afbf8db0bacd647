import type { KeyText } from '../../base/bytes.js';
import type { LmdbTable } from './lmdb-view.js';

/**
 * Makes LMDB put a row that does not fit into the last page on a new page alone. Without it, LMDB
 * also moves the row before it, so rows of 1.5 KB would take a page each. LMDB silently drops a row
 * that does not sort after all others. lmdb-js creates a promise for each such write.
 */
export const APPEND = { append: true };

/** @param value null removes the row */
export function feedRow(table: LmdbTable, key: KeyText, value: Buffer | null): void {
  leaveToBatch(value ? table.put(key, value) : table.remove(key));
}

/**
 * The promise of the most recent write. lmdb-js returns the same promise for all writes of a batch,
 * so one rejection handler is enough.
 */
let leftToBatch: Promise<boolean> | undefined;

/**
 * Marks the promise of a single write as handled. When a commit fails, lmdb-js rejects the promises
 * of its writes as well as the promise of the batch, and an unhandled rejection would end the
 * process before the failure is reported.
 */
export function leaveToBatch(write: Promise<boolean>): void {
  if (write === leftToBatch) return;
  leftToBatch = write;
  write.catch(() => {});
}
