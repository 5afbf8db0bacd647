import { basename, dirname, join } from 'node:path';
import { errnoError } from '../../../base/platform/errno.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import {
  type Database,
  openDatabaseFile,
  readDatabaseFile,
} from '../../../storage/offline/database.js';

/* Finds and opens the database that a user means by a path. */

/** Paths at which a directory may contain a member's database. */
const PLACES = ['member/snap/db.lmdb', 'member/snap/db', 'db.lmdb', 'db'];

/** There is no database at a path. */
export class DatabaseNotFoundError extends Error {
  override readonly name = 'DatabaseNotFoundError';
}

/** A directory has the databases of both etcd and etcdkit, and its WAL does not decide between them. */
export class UndecidedDatabaseError extends DatabaseNotFoundError {}

/**
 * Returns the database file that a path refers to. The path may name the file itself, a data
 * directory or a snap directory. If the path names a file `db` that does not exist, returns the
 * `db.lmdb` beside it, which etcdkit uses instead. Of two databases in a directory, returns the one
 * that a server would use.
 * @param walDirectory the member's `--wal-dir`, if it has one
 * @throws DatabaseNotFoundError, or an ErrnoException ENOENT if the path does not exist
 */
export async function databasePath(fs: Fs, path: string, walDirectory?: string): Promise<string> {
  const stat = await fs.stat(path);
  if (stat === undefined) {
    const own = `${path}.lmdb`;
    if (basename(path) === 'db' && (await fs.stat(own)) !== undefined) return own;
    throw errnoError('ENOENT', 'stat', path);
  }
  if (!stat.isDirectory) return path;
  for (const place of PLACES) {
    const candidate = join(path, place);
    const found = await fs.stat(candidate);
    if (found === undefined || found.isDirectory) continue;
    return basename(candidate) === 'db' ? candidate : chosenDatabase(fs, candidate, walDirectory);
  }
  throw new DatabaseNotFoundError(
    `${path}: no database in this directory (looked for ${PLACES.join(', ')})`,
  );
}

/** Returns the path of etcdkit's database, unless one of etcd lies beside it and belongs to the WAL. */
async function chosenDatabase(fs: Fs, own: string, walDirectory?: string): Promise<string> {
  const snap = dirname(own);
  const other = join(snap, 'db');
  if ((await fs.stat(other)) === undefined) return own;
  const { chooseDatabase, UNDECIDED_REMEDY } = await import(
    '../../../member/database-choice/choose-database.js'
  );
  const choice = await chooseDatabase(fs, { snap, wal: walDirectory || join(snap, '..', 'wal') });
  if (choice !== undefined && choice.program === undefined) {
    throw new UndecidedDatabaseError(`${choice.reason}. ${UNDECIDED_REMEDY}`);
  }
  return choice?.program === 'etcd' ? other : own;
}

/**
 * Opens a database file, a snapshot, or the database of a data directory.
 * @throws DatabaseDamage, DatabaseNotFoundError, ErrnoException
 */
export async function openDatabase(fs: Fs, path: string): Promise<Database> {
  return openDatabaseFile(fs, await databasePath(fs, path));
}

/**
 * Opens a database for the time of `work`. Unlike {@link readDatabase}, it checks neither the hash
 * of a snapshot nor whether the file changes meanwhile.
 */
export async function withDatabase<T>(
  fs: Fs,
  path: string,
  work: (database: Database) => Promise<T>,
): Promise<T> {
  const database = await openDatabase(fs, path);
  try {
    return await work(database);
  } finally {
    await database.close();
  }
}

/** Like {@link readDatabaseFile}, for any path that {@link databasePath} takes. */
export async function readDatabase<T>(
  fs: Fs,
  path: string,
  work: (database: Database) => Promise<T>,
): Promise<T> {
  return readDatabaseFile(fs, await databasePath(fs, path), work);
}
