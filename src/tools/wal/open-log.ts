import { join } from 'node:path';
import { errorMessage } from '../../base/errors.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { findLog, type LogFiles } from '../../storage/offline/find-log.js';
import {
  newestSnapshot,
  readSettled,
  readSnapshotFile,
  snapDirectoryOf,
  walDirectoryOf,
} from '../../storage/offline/log-directory.js';
import { isComplete } from '../../storage/offline/log-outline.js';
import { LogReader, type LogReaderOptions } from '../../storage/offline/log-reader.js';
import type { RaftSnapshot } from '../../storage/snap/snapshot-file.js';
import { WalError } from '../../storage/wal/wal-error.js';

/*
 * Opens a log for `dump-logs`, which starts where etcd-dump-logs does: after the newest snapshot,
 * unless the user names another snapshot or an index.
 */

/** The location of a log and the place to start reading, as `etcd-dump-logs` takes them. */
export interface LogChoice {
  /** A data directory, a WAL directory or a file of a log. */
  readonly path: string;
  /** Set if the log is not in the data directory. */
  readonly walDirectory: string | undefined;
  /** Index of the first entry. If undefined, start after a snapshot. */
  readonly startIndex: number | undefined;
  /** Name of the `.snap` file to start with. If empty, the newest readable file is used. */
  readonly snapshotName: string;
}

/** The snapshot after which a dump starts. */
export type LogSnapshot = Pick<RaftSnapshot, 'index' | 'term' | 'confState'>;

export interface OpenedLog {
  /** Undefined if there is no snapshot, or if the user chose the first entry. */
  readonly snapshot: LogSnapshot | undefined;
  /** Index of the first entry to show. */
  readonly from: number;
  /** Reads only the files that have entries from that index on. The caller must close it. */
  readonly reader: LogReader;
}

/** Thrown if the starting snapshot cannot be read. */
export class SnapshotLoadError extends Error {
  override readonly name = 'SnapshotLoadError';
  /** Path of the file or directory. */
  readonly path: string;

  constructor(path: string, cause: unknown) {
    super(errorMessage(cause), { cause });
    this.path = path;
  }
}

/**
 * Returns the directory or file of the log. A path that does not exist is taken as a data
 * directory.
 */
export async function logPathOf(fs: Fs, { path, walDirectory }: LogChoice): Promise<string> {
  return walDirectory ?? ((await fs.stat(path)) === undefined ? walDirectoryOf(path) : path);
}

/**
 * Finds the starting snapshot and opens the log from there. A log that is named without its data
 * directory is read from its first entry.
 * @throws WalError if a sound log does not belong to the snapshot, SnapshotLoadError, NoLogError,
 *   ErrnoException
 */
export function openLog(fs: Fs, choice: LogChoice, options?: LogReaderOptions): Promise<OpenedLog> {
  return readSettled(async () => {
    const { path, walDirectory, startIndex, snapshotName } = choice;
    const isLogAlone =
      walDirectory === undefined &&
      snapshotName === '' &&
      (await fs.stat(path)) !== undefined &&
      (await fs.stat(snapDirectoryOf(path))) === undefined;
    const hasSnapshot = startIndex === undefined && !isLogAlone;
    const snapshot = hasSnapshot ? await loadSnapshot(fs, choice) : undefined;
    const from = startIndex ?? (snapshot?.index ?? 0) + 1;
    const log = await findLog(fs, await logPathOf(fs, choice));
    const reader = await LogReader.open(fs, filesFrom(log, from - 1), options);
    const { outline } = reader;
    const record = outline.snapshots.findLast(({ index }) => index === snapshot?.index);
    // The log must record the snapshot. In a damaged log that record may be lost, which is no
    // reason to refuse the entries that are left.
    if (record?.term === snapshot?.term || !isComplete(outline)) return { snapshot, from, reader };
    await reader.close();
    const file = log.directory;
    throw record === undefined
      ? new WalError('snapshot-not-found', 'wal: snapshot not found', { file })
      : new WalError('snapshot-mismatch', 'wal: snapshot mismatch', { file });
  });
}

/** Leaves out the files that end before an entry. */
function filesFrom(log: LogFiles, index: number): LogFiles {
  const first = log.files.findLastIndex((file) => (file.index ?? index + 1) <= index);
  return { ...log, files: log.files.slice(Math.max(0, first)) };
}

async function loadSnapshot(
  fs: Fs,
  { path: dataDirectory, snapshotName }: LogChoice,
): Promise<RaftSnapshot | undefined> {
  const directory = snapDirectoryOf(dataDirectory);
  const path = snapshotName === '' ? directory : join(directory, snapshotName);
  try {
    if (snapshotName === '') return await newestSnapshot(fs, directory);
    return await readSnapshotFile(fs, path);
  } catch (error) {
    throw new SnapshotLoadError(path, error);
  }
}
