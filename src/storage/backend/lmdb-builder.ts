import { dirname } from 'node:path';
import { errorMessage } from '../../base/errors.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { SyncFile } from '../../base/platform/files/sync-file.js';
import { withOpenFile } from '../../base/platform/files/whole-file.js';
import { Writeback } from '../../base/platform/files/writeback.js';
import { BackendOpenError, type RowBatch, type RowSource } from './backend.js';
import { removeCleanStop } from './clean-stop.js';
import { LmdbEnvironment } from './lmdb-environment.js';
import { LMDB_PAGE_BYTES, LOCK_SUFFIX } from './lmdb-page.js';
import { LmdbTrees } from './lmdb-trees.js';
import { RowOrderCheck, snapshotRows } from './row-source.js';

const BUILDING_SUFFIX = '.new';

/**
 * Returns the path at which a new LMDB file is built before it replaces the file at `path`. Such a
 * file is left over only after a crash.
 */
export function buildingPath(path: string): string {
  return path + BUILDING_SUFFIX;
}

/** A transaction is committed after this many bytes or rows. */
const TRANSACTION_BYTES = 4 * 1024 * 1024;
const TRANSACTION_ROWS = 10_000;

/**
 * Creates an LMDB file from `source`. The file is built under a temporary name and renamed when it
 * is complete and synced. A crash can leave only the temporary file behind. The next call or the
 * next start removes that file.
 *
 * @throws BackendOpenError if `path` exists
 * @throws any error of `source`
 */
export async function createLmdbDatabase(fs: Fs, path: string, source: RowSource): Promise<void> {
  if ((await fs.stat(path)) !== undefined) throw new BackendOpenError(path, 'it exists already');
  const building = buildingPath(path);
  try {
    await buildLmdbFile(fs, building, source);
    await removeLmdbLock(fs, building);
    await fs.rename(building, path);
  } catch (error) {
    await removeLmdbFile(fs, building);
    throw error;
  }
  await fs.syncDirectory(dirname(path));
}

/** Removes a member's database and its clean-stop record. The database must not be open. */
export async function removeLmdbDatabase(fs: Fs, path: string): Promise<void> {
  await removeLmdbFile(fs, path);
  await removeCleanStop(fs, path);
}

/**
 * Writes all rows of `source` to a new file, replacing any existing one, and syncs it. LMDB writes
 * in its own thread, so the event loop is blocked only while the rows of one transaction are passed
 * to LMDB.
 */
export async function buildLmdbFile(fs: Fs, path: string, source: RowSource): Promise<void> {
  await removeLmdbFile(fs, path);
  // An unfinished file is useless after a crash, so its commits need no syncs of their own.
  const environment = await LmdbEnvironment.open(path, { noSync: true });
  try {
    const file = await fs.open(path, { read: true, write: true });
    const writeback = new Writeback(file);
    try {
      await appendAll(environment, writeback, source);
      await writeback.finish();
    } finally {
      await writeback.settled();
      await file.close();
    }
  } catch (error) {
    await requireSpace(fs, path);
    throw error;
  } finally {
    await environment.close();
  }
}

/**
 * Copies the newest commit to a new file without free pages, and syncs it. LMDB refuses that if its
 * list of free pages does not match the file, and it would copy wrong statistics. The rows may still
 * be sound, so they are then read, which verifies them, and written anew.
 */
export async function compactLmdbFile(
  fs: Fs,
  source: LmdbEnvironment,
  path: string,
): Promise<void> {
  let isCopied = false;
  try {
    await source.copyCompacted(path);
    isCopied = !source.hasChecksums || hasRightPageCounts(path);
  } catch (error) {
    if (!source.hasChecksums || !errorMessage(error).startsWith('MDB_')) throw error;
  }
  if (!isCopied) {
    const snapshot = source.snapshot();
    await buildLmdbFile(fs, path, snapshotRows(snapshot)).finally(() => snapshot.close());
    await removeLmdbLock(fs, path);
  }
  await syncFile(fs, path);
}

/** Whether the statistics of a file without free pages add up to its size. */
export function hasRightPageCounts(path: string): boolean {
  const file = SyncFile.open(path);
  try {
    const trees = new LmdbTrees(file);
    return trees.countedPages * LMDB_PAGE_BYTES === trees.size().allocated;
  } finally {
    file.close();
  }
}

/**
 * Checks whether the disk is full by making a test write at the end of the file. LMDB itself
 * reports a full disk as an I/O error, because the write was only partial.
 *
 * @throws ErrnoException ENOSPC if the disk is full
 */
async function requireSpace(fs: Fs, path: string): Promise<void> {
  await withOpenFile(fs, path, { write: true }, async (file) => {
    await file.write([Buffer.alloc(TRANSACTION_BYTES)], await file.size());
  });
}

/** Reads the rows of the next transaction while LMDB's thread commits the previous one. */
async function appendAll(
  environment: LmdbEnvironment,
  writeback: Writeback,
  source: RowSource,
): Promise<void> {
  const order = new RowOrderCheck();
  let waiting: RowBatch[] = [];
  let rows = 0;
  let bytes = 0;
  let committing = Promise.resolve();
  try {
    for await (const batch of source) {
      order.check(batch);
      waiting.push(batch);
      rows += batch.rows.length;
      for (const [key, value] of batch.rows) bytes += key.length + value.length;
      if (rows < TRANSACTION_ROWS && bytes < TRANSACTION_BYTES) continue;
      await committing;
      committing = environment.append(waiting);
      // A failure is thrown where the commit is awaited. Until then it must not count as unhandled.
      committing.catch(() => {});
      await writeback.wrote(bytes);
      waiting = [];
      rows = 0;
      bytes = 0;
    }
  } finally {
    await committing;
  }
  await environment.append(waiting);
}

/** Removes a file that is not open, together with its reader table. */
export async function removeLmdbFile(fs: Fs, path: string): Promise<void> {
  if ((await fs.stat(path)) !== undefined) await fs.remove(path);
  await removeLmdbLock(fs, path);
}

export async function removeLmdbLock(fs: Fs, path: string): Promise<void> {
  const lock = path + LOCK_SUFFIX;
  if ((await fs.stat(lock)) !== undefined) await fs.remove(lock);
}

export async function syncFile(fs: Fs, path: string): Promise<void> {
  await withOpenFile(fs, path, { read: true, write: true }, (file) => file.sync());
}
