import { join } from 'node:path';
import { isErrno } from '../../base/platform/errno.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { findLog, type LogFiles, NoLogError } from '../../storage/offline/find-log.js';
import {
  DatabaseNotFoundError,
  databasePath,
  UndecidedDatabaseError,
} from '../files/database/database.js';
import { lagWarning, writeCaughtUp } from '../replay/examination/later-changes.js';
import { DatabaseSource, type DatabaseSourceOptions } from './database-source.js';
import { LogSource } from './log-source.js';
import type { KeySource } from './source.js';

export interface FileSourceOptions extends DatabaseSourceOptions {
  /**
   * The directory of the write-ahead log, if `path` is a data directory that keeps its log
   * elsewhere.
   */
  readonly walDirectory?: string | undefined;
  /**
   * A revision that the caller will read. If the database has compacted it, the log is read too.
   */
  readonly revision?: number | undefined;
  /** Gets a warning if a stopped member's WAL has later changes than the source. */
  readonly onLag?: ((warning: string) => void) | undefined;
}

/**
 * Opens a member's files as a source: a database file, a data directory, a WAL directory or one
 * file of a log.
 *
 * Reading a log is slow, so it is read at once only if there is no database, if the database has
 * compacted `revision`, or if the user has named the log (as `path` or as `walDirectory`). The log
 * then supplies the changes that the database has compacted. The whole WAL of a stopped member
 * always supplies the newest changes, which the member had not yet written to its database.
 * @throws ToolError, NoLogError, and the errors of `openDatabase`
 */
export async function openFiles(options: FileSourceOptions): Promise<KeySource> {
  const { fs, path, walDirectory, revision = Number.POSITIVE_INFINITY } = options;
  const files =
    walDirectory === undefined ? await logAt(fs, path) : await findLog(fs, walDirectory);
  if (files === undefined) {
    await warnOfLag(options);
    return DatabaseSource.open(options);
  }
  const pathIsLog = walDirectory === undefined && (!files.isWhole || files.directory === path);
  const isLogNamed = pathIsLog || walDirectory !== undefined;
  const directory = walDirectory === undefined ? files.dataDirectory : path;
  const file = directory === undefined ? undefined : await databaseIn(fs, directory, walDirectory);
  const dataDirectory = file === undefined ? undefined : directory;
  const caughtUp =
    dataDirectory === undefined
      ? undefined
      : await caughtUpDatabase(options, dataDirectory, files, isLogNamed);
  // Only the WAL decides between two databases, and the directory may not have it.
  const database = caughtUp ?? (walDirectory === undefined ? dataDirectory : file);
  const stored = database && (await DatabaseSource.open({ ...options, path: database }));
  const log = walDirectory ?? path;
  const source = new LogSource({ ...options, log, dataDirectory }, stored || undefined);
  try {
    const needsLog = !stored || isLogNamed || revision < (await stored.revisions()).compacted;
    if (needsLog) await source.extend();
    return source;
  } catch (error) {
    await source.close();
    throw error;
  }
}

/**
 * A member's database may lag behind its log. Returns the path of a temporary copy with the missing
 * changes, or undefined if no copy was written.
 */
async function caughtUpDatabase(
  options: FileSourceOptions,
  dataDirectory: string,
  { isWhole, directory }: LogFiles,
  isLogNamed: boolean,
): Promise<string | undefined> {
  const { fs, temporary, onLag } = options;
  const copy = join(temporary, 'caught-up');
  const caughtUp = isWhole
    ? await writeCaughtUp(fs, { dataDirectory, walDirectory: directory }, copy, isLogNamed)
    : undefined;
  if (caughtUp === undefined) await warnOfLag(options);
  else if (caughtUp.warning !== undefined) onLag?.(caughtUp.warning);
  return caughtUp?.path;
}

async function warnOfLag({ fs, path, walDirectory, onLag }: FileSourceOptions): Promise<void> {
  if (onLag === undefined) return;
  const warning = await lagWarning(fs, path, walDirectory);
  if (warning !== undefined) onLag(warning);
}

/** Returns the log that a path is or contains; undefined if there is none that can be read. */
export async function logAt(fs: Fs, path: string): Promise<LogFiles | undefined> {
  if ((await fs.stat(path)) === undefined) return undefined;
  try {
    return await findLog(fs, path);
  } catch (error) {
    // Without permission to read the log, the database may still be readable. If it is not, opening
    // the database reports the missing permission.
    if (error instanceof NoLogError || isErrno(error, 'EACCES')) return undefined;
    throw error;
  }
}

/** Returns the path of a directory's database; undefined if it has none. */
export async function databaseIn(
  fs: Fs,
  path: string,
  walDirectory?: string,
): Promise<string | undefined> {
  try {
    return await databasePath(fs, path, walDirectory);
  } catch (error) {
    const isMissing =
      error instanceof DatabaseNotFoundError && !(error instanceof UndecidedDatabaseError);
    if (isMissing) return undefined;
    throw error;
  }
}
