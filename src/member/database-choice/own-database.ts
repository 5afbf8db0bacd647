import { dirname, join } from 'node:path';
import type { Fs } from '../../base/platform/files/fs.js';
import {
  decodeImportRecord,
  IMPORT_RECORD_KEY,
  type ImportRecord,
} from '../../storage/import-record.js';
import {
  type Directories,
  FOREIGN_DATABASE,
  IMPORTED_DATABASE,
  OWN_DATABASE,
} from './choose-database.js';
import {
  type DatabaseFile,
  isDamage,
  lastRevisionOf,
  openMemberDatabase,
} from './database-file.js';
import { fingerprintConflictIn } from './fingerprint-check.js';

/**
 * Makes the check of a start for a `db.lmdb` that is the only database.
 * @returns a phrase about the database, or undefined if its fingerprint does not contradict the WAL
 * @throws ErrnoException
 */
export async function ownDatabaseConflict(
  fs: Fs,
  { snap, wal }: Directories,
): Promise<string | undefined> {
  try {
    const database = await openMemberDatabase(fs, join(snap, OWN_DATABASE), 'lmdb');
    await database.close();
    return await fingerprintConflictIn(fs, wal, database.fingerprint);
  } catch (error) {
    // The caller reads the file itself, and tells damage from the writes of a running server.
    if (isDamage(error)) return undefined;
    throw error;
  }
}

/**
 * Returns what is known about the imported rows of an LMDB database; undefined if nothing shows that
 * it has any.
 * @throws an error for which {@link isDamage} is true; ErrnoException
 */
export async function readImportRecord(fs: Fs, path: string): Promise<ImportRecord | undefined> {
  const database = await openMemberDatabase(fs, path, 'lmdb');
  try {
    const stored = decodeImportRecord(await database.meta(IMPORT_RECORD_KEY));
    return stored ?? (await unrecordedImport(fs, database));
  } finally {
    await database.close();
  }
}

/**
 * Finds an import that has left no record, because an earlier release has made it or because it was
 * interrupted. Its only trace is etcd's file beside the database, so any row may be imported.
 */
export async function unrecordedImport(
  fs: Fs,
  own: DatabaseFile,
): Promise<ImportRecord | undefined> {
  for (const name of [IMPORTED_DATABASE, FOREIGN_DATABASE]) {
    const path = join(dirname(own.path), name);
    if ((await fs.stat(path)) !== undefined) return { provedAfter: await lastRevisionOf(own) };
  }
  return undefined;
}
