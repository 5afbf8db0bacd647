import { join } from 'node:path';
import { isErrno } from '../../base/platform/errno.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { DatabaseNotFoundError, databasePath } from '../files/database/database.js';
import { findLog, type LogFiles, NoLogError } from '../logs/find-log.js';
import { DatabaseSource, type DatabaseSourceOptions } from './database-source.js';
import type { KeySource } from './source.js';

export interface FileSourceOptions extends DatabaseSourceOptions {
  /** The directory of the log, if `path` is a data directory without it. */
  readonly walDirectory?: string | undefined;
  /** A revision that will be read. */
  readonly revision?: number | undefined;
}

/**
 * Opens the keys of a database file, a data directory, a WAL directory or a file of a log. Changes
 * that the database has compacted are read from the log if the log itself is named, or if
 * `revision` needs them. A named log also adds the changes that the database has not got yet.
 * @throws ToolError, NoLogError, and the errors of `openDatabase`
 */
export async function openFiles(options: FileSourceOptions): Promise<KeySource> {
  const { fs, path, walDirectory, revision = Number.POSITIVE_INFINITY } = options;
  const files =
    walDirectory === undefined ? await logAt(fs, path) : await findLog(fs, walDirectory);
  if (files === undefined) return DatabaseSource.open(options);
  const isLog = walDirectory === undefined && (!files.isWhole || files.directory === path);
  const directory = walDirectory === undefined ? files.dataDirectory : path;
  const hasKeys = directory !== undefined && (await hasDatabase(fs, directory));
  const dataDirectory = hasKeys ? directory : undefined;
  const isNamed = isLog || walDirectory !== undefined;
  let database = dataDirectory;
  if (dataDirectory !== undefined && isNamed && files.isWhole) {
    const { writeCaughtUp } = await import('../replay/examination/later-changes.js');
    const caughtUp = join(options.temporary, 'caught-up');
    if (await writeCaughtUp(fs, dataDirectory, files.directory, caughtUp)) database = caughtUp;
  }
  const stored = database && (await DatabaseSource.open({ ...options, path: database }));
  const { LogSource } = await import('./log-source.js');
  const log = walDirectory ?? path;
  const source = new LogSource({ ...options, log, dataDirectory }, stored || undefined);
  try {
    const needsLog = !stored || isNamed || revision < (await stored.revisions()).compacted;
    if (needsLog) await source.extend();
    return source;
  } catch (error) {
    await source.close();
    throw error;
  }
}

async function logAt(fs: Fs, path: string): Promise<LogFiles | undefined> {
  if ((await fs.stat(path)) === undefined) return undefined;
  try {
    return await findLog(fs, path);
  } catch (error) {
    // The database may be readable, and otherwise opening it reports the same error.
    if (error instanceof NoLogError || isErrno(error, 'EACCES')) return undefined;
    throw error;
  }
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
