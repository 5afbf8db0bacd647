import { join } from 'node:path';
import type { Fs } from '../../base/platform/files/fs.js';
import { DatabaseNotFoundError, databasePath } from '../offline/database/database.js';
import { walDirectoryOf } from '../offline/logs/log-directory.js';

/**
 * Returns where the keys of a file or directory are. For a log without a database, first builds a
 * database in `temporary`.
 * @throws the errors of `replayLog`
 */
export async function databaseAt(fs: Fs, location: string, temporary: string): Promise<string> {
  const path = (await databaseOfLog(fs, location)) ?? location;
  const isOnlyLog =
    (await isLog(fs, path)) ||
    ((await isLog(fs, walDirectoryOf(path))) && !(await hasDatabase(fs, path)));
  if (!isOnlyLog) return path;
  const { replayLog } = await import('./replay-log.js');
  const directory = join(temporary, 'replay');
  await fs.makeDirectory(directory, { mode: 0o700 });
  return replayLog(fs, path, directory);
}

/**
 * Returns the data directory that contains the WAL directory `path`. Returns undefined if `path` is
 * not a WAL directory, or if the data directory has no database.
 */
async function databaseOfLog(fs: Fs, path: string): Promise<string | undefined> {
  if (!(await isLog(fs, path))) return undefined;
  const dataDirectory = join(path, '..', '..');
  return (await hasDatabase(fs, dataDirectory)) ? dataDirectory : undefined;
}

/** Returns whether a data directory or WAL directory comes with a database. */
export async function logHasDatabase(fs: Fs, path: string): Promise<boolean> {
  return (await isLog(fs, path))
    ? (await databaseOfLog(fs, path)) !== undefined
    : hasDatabase(fs, path);
}

async function isLog(fs: Fs, path: string): Promise<boolean> {
  if ((await fs.stat(path))?.isDirectory !== true) return false;
  return (await fs.readDirectory(path)).some((name) => name.endsWith('.wal'));
}

async function hasDatabase(fs: Fs, path: string): Promise<boolean> {
  try {
    await databasePath(fs, path);
    return true;
  } catch (error) {
    if (error instanceof DatabaseNotFoundError) return false;
    throw error;
  }
}
