import type { Fs } from '../../../base/platform/files/fs.js';
import { type Database, isDatabaseDamage, isLmdbFile } from '../../../storage/offline/database.js';
import { DatabaseNotFoundError, withDatabase } from './database.js';

/**
 * Refuses an etcdkit database that has no rows at all. If a member's database is lost, its next
 * start creates such a file before it fails, and the tools must not present that as a cluster
 * without keys. The database of a real cluster without keys still has rows, such as those of its
 * members.
 * @param name the user's name for the file
 * @throws DatabaseNotFoundError, ErrnoException
 */
export async function refuseUnusedDatabase(
  fs: Fs,
  file: string,
  name: string = file,
): Promise<void> {
  try {
    if (!(await isLmdbFile(fs, file))) return;
    if (await withDatabase(fs, file, hasRows)) return;
  } catch (error) {
    // The caller reads the file next, and reports the damage with its own advice.
    if (isDatabaseDamage(error)) return;
    throw error;
  }
  throw new DatabaseNotFoundError(
    `${name} holds no state: no member has written to it. A member creates such a file at startup if its database was lost`,
  );
}

async function hasRows(database: Database): Promise<boolean> {
  for await (const bucket of database.buckets()) {
    for await (const rows of bucket.rows()) if (rows.length > 0) return true;
  }
  return false;
}
