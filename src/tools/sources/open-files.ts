import { join } from 'node:path';
import { isErrno } from '../../base/platform/errno.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { boundsOf, overlap, type RangeBounds } from '../../base/range-bounds.js';
import type { Shortfall } from '../../base/shortfall.js';
import { type LoggedRequest, operationOf } from '../../member/replay/outcomes/logged-request.js';
import { forEachWrite, keysOf } from '../../protocol/proto/requests/writes.js';
import { findLog, type LogFiles, NoLogError } from '../../storage/offline/find-log.js';
import {
  DatabaseNotFoundError,
  databasePath,
  UndecidedDatabaseError,
} from '../files/database/database.js';
import { type Lag, lagText, lastingLagOf } from '../replay/examination/database-lag.js';
import { writeCaughtUp } from '../replay/examination/later-changes.js';
import { DatabaseSource, type DatabaseSourceOptions } from './database-source.js';
import { LogSource } from './log-source.js';
import { recordedTimes } from './recorded-times.js';
import { ALL_KEYS, type KeySource } from './source.js';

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
  /** The last revision that the caller will read. Default: `revision`, or else the latest one. */
  readonly lastRevision?: number | undefined;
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
  if (files === undefined) return openAsStored(options, path, await lastingLagOf(fs, path));
  const pathIsLog = walDirectory === undefined && (!files.isWhole || files.directory === path);
  const isLogNamed = pathIsLog || walDirectory !== undefined;
  const directory = walDirectory === undefined ? files.dataDirectory : path;
  const file = directory === undefined ? undefined : await databaseIn(fs, directory, walDirectory);
  const dataDirectory = file === undefined ? undefined : directory;
  // Only the WAL decides between two databases, and the directory may not have it.
  const own = walDirectory === undefined ? dataDirectory : file;
  const lag = own === undefined ? undefined : await lastingLagOf(fs, own, files.directory);
  if (own !== undefined && lag?.fault?.kind === 'foreign') return openAsStored(options, own, lag);
  const stored =
    own === undefined ? undefined : await openCaughtUp(options, { own, lag, files }, isLogNamed);
  const log = walDirectory ?? path;
  const source = new LogSource({ ...options, log, dataDirectory }, stored);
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
 * A member's database may lag behind its log. If so, a temporary copy with the missing changes is
 * opened in its place.
 */
async function openCaughtUp(
  options: FileSourceOptions,
  { own, lag, files }: { own: string; lag: Lag | undefined; files: LogFiles },
  isLogNamed: boolean,
): Promise<DatabaseSource> {
  const { fs, temporary, scope = ALL_KEYS } = options;
  const copy = join(temporary, 'caught-up');
  const canApply = lag !== undefined && lag.fault === undefined && files.isWhole;
  const matters = (logged: LoggedRequest): boolean => mayWrite(logged, boundsOf(scope));
  const caughtUp =
    canApply && (await writeCaughtUp(fs, lag, files.directory, copy, isLogNamed, matters));
  // The member's own database is then the newer one, and the copy may mix two states.
  if (await lag?.hasGoneOn?.()) return openAsStored(options, own, undefined);
  if (!caughtUp) return openAsStored(options, own, lag);
  const { path = own, leftOut } = caughtUp;
  // The user knows an archive by its own name, not by the directory into which it was unpacked.
  const text = leftOut?.replaceAll(options.path, () => options.original ?? options.path);
  const opened = { ...options, path, isCaughtUp: path === copy };
  return openUpTo(opened, text ? { kind: 'unconfirmed', text } : undefined);
}

function mayWrite(logged: LoggedRequest, keys: RangeBounds): boolean {
  // The end of a lease does not name the keys that it deletes.
  let isWritten = logged.kind === 'leaseRevoke' || logged.kind === 'unreadable';
  forEachWrite(operationOf(logged), (write) => {
    isWritten ||= overlap(keysOf(write), keys);
  });
  return isWritten;
}

/** Opens a database without the changes of a WAL. */
async function openAsStored(
  options: FileSourceOptions,
  path: string,
  lag: Lag | undefined,
): Promise<DatabaseSource> {
  if (lag === undefined) return DatabaseSource.open({ ...options, path });
  const storedTimes = () => recordedTimes(options.fs, lag.dataDirectory);
  return openUpTo({ ...options, path, storedTimes }, await lagShortfall(options, lag));
}

/** Opens a database that may lack the last changes. A state that it has is right all the same. */
async function openUpTo(
  options: FileSourceOptions,
  lag: Shortfall | undefined,
): Promise<DatabaseSource> {
  const { revision = Number.POSITIVE_INFINITY, lastRevision = revision } = options;
  const source = await DatabaseSource.open(options);
  if (lag === undefined) return source;
  try {
    const readsEnd = lastRevision === Infinity || lastRevision > (await source.revisions()).current;
    if (readsEnd) source.lag = lag;
    return source;
  } catch (error) {
    await source.close();
    throw error;
  }
}

/** Returns undefined if the user has named the file, and so has chosen the database as it is. */
export async function lagShortfall(
  {
    fs,
    path,
    name,
    walDirectory,
  }: Pick<FileSourceOptions, 'fs' | 'path' | 'name' | 'walDirectory'>,
  lag: Lag,
): Promise<Shortfall | undefined> {
  if ((await fs.stat(path))?.isDirectory !== true) return undefined;
  return {
    kind: 'stale-database',
    text: lagText(lag, { path, name, walDirectory, readsWal: true }),
    hint: 'to read the database as it is, name its file in member/snap',
  };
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
