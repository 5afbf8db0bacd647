import type { KeyText } from '../../base/bytes.js';
import { errorMessage } from '../../base/errors.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { BackendDamageError, damageIn } from './backend.js';
import { diskRefusal } from './disk-refusal.js';
import type { LmdbTable, LmdbValue } from './lmdb-view.js';

/**
 * Makes LMDB put a row that does not fit into the last page on a new page alone. Without it, LMDB
 * also moves the row before it, so rows of 1.5 KB would take a page each. LMDB silently drops a row
 * that does not sort after all others. lmdb-js creates a promise for each such write.
 */
export const APPEND = { append: true };

/** @param value null removes the row */
export function feedRow(table: LmdbTable, key: KeyText, value: LmdbValue | null): void {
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

/** LMDB's codes for a missing page, a page of the wrong type, and a tree that contradicts itself. */
const DAMAGE_CODES: ReadonlySet<unknown> = new Set([-30797, -30796, -30779]);

/** LMDB's code for a transaction in which an earlier write has failed, for whatever reason. */
const BAD_TRANSACTION = -30782;

/** Adds the disk's reason to the error of a commit. If the disk has none, it may be damage. */
export async function explainCommit(fs: Fs, path: string, error: unknown): Promise<unknown> {
  if (damageIn(error) !== undefined) return error;
  const cause = await diskRefusal(fs, path);
  if (cause !== undefined) return new Error(`commit failed: ${cause.message}`, { cause });
  const isBad = (error as { cause?: { code?: unknown } }).cause?.code === BAD_TRANSACTION;
  return isBad
    ? new BackendDamageError(`${path}: ${errorMessage(error)}`, { cause: error })
    : error;
}

/** Explains the error with which lmdb-js rejects a commit. */
export async function commitFailure(path: string, error: unknown): Promise<Error> {
  // That error is generic. Its `commitError` is a promise that rejects with the real cause.
  const { commitError } = error as { commitError?: Promise<never> };
  const cause = await commitError?.catch((reason: Error & { code?: unknown }) => reason);
  const message = `commit failed: ${cause?.message ?? String(error)}`;
  return DAMAGE_CODES.has(cause?.code)
    ? new BackendDamageError(`${path}: ${message}`, { cause })
    : new Error(message, { cause: cause ?? error });
}
