import { join } from 'node:path';
import { errorMessage } from '../../../base/errors.js';
import { silentLogger } from '../../../base/logger.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import type { RaftSnapshot } from '../../../storage/snap/snapshot-file.js';
import { listSegments } from '../../../storage/wal/segments.js';
import { WalError } from '../../../storage/wal/wal-error.js';
import { type LogOutline, readOutline } from './dump-outline.js';
import {
  findLogDirectory,
  type KeptSegments,
  newestSnapshot,
  readSettled,
  readSnapshotFile,
  snapDirectoryOf,
} from './log-directory.js';

/** The location of a log and the place to start reading. */
export interface LogChoice {
  readonly walDirectory: string;
  readonly dataDirectory: string;
  /** Index of the first entry. If undefined, start after a snapshot. */
  readonly startIndex: number | undefined;
  /** Name of the `.snap` file to start with. If empty, the newest readable file is used. */
  readonly snapshotName: string;
  /** Whether to stop at missing entries instead of failing. */
  readonly stopAtGap: boolean;
}

/** The snapshot after which a dump starts. */
export type LogSnapshot = Pick<RaftSnapshot, 'index' | 'term' | 'confState'>;

export interface OpenedLog {
  /** Undefined if there is no snapshot, or if the user chose the first entry. */
  readonly snapshot: LogSnapshot | undefined;
  readonly outline: LogOutline;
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
 * Finds the starting snapshot and reads the log from there. Takes no locks and changes nothing,
 * because a member may be using the log.
 * @throws WalError, SnapshotLoadError, ErrnoException
 */
export function openLog(fs: Fs, files: KeptSegments, choice: LogChoice): Promise<OpenedLog> {
  const { walDirectory, startIndex, stopAtGap } = choice;
  return readSettled(async () => {
    if (startIndex !== undefined) {
      // Open the log at the entry before the first requested entry.
      const start = { index: Math.max(0, startIndex - 1), term: undefined };
      const outline = await readOutline(fs, files, walDirectory, start, { stopAtGap });
      return { snapshot: undefined, outline };
    }
    const snapshot = await loadSnapshot(fs, choice);
    const start = { index: snapshot?.index ?? 0, term: snapshot?.term ?? 0 };
    const outline = await readOutline(fs, files, walDirectory, start, { stopAtGap });
    return { snapshot, outline };
  });
}

/**
 * Opens all remaining segments of a log, without starting from a snapshot.
 * @param path a data directory or WAL directory
 * @param startIndex index of the first entry; older entries may be missing
 * @throws WalError, ErrnoException
 */
export function openWholeLog(
  fs: Fs,
  files: KeptSegments,
  path: string,
  startIndex: number,
): Promise<{ readonly directory: string; readonly outline: LogOutline }> {
  return readSettled(async () => {
    const directory = await findLogDirectory(fs, path);
    const [first] = await listSegments(fs, directory, silentLogger);
    const index = Math.max(0, (first?.index ?? 0) - 1, startIndex - 1);
    const start = { index, term: undefined };
    const outline = await readOutline(fs, files, directory, start, { stopAtGap: false });
    return { directory, outline };
  });
}

async function loadSnapshot(
  fs: Fs,
  { dataDirectory, snapshotName }: LogChoice,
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

/** The description of an error in a log. */
export interface LogFault {
  /** `opening` if the files do not form a log. */
  readonly doing: 'opening' | 'reading';
  /** etcd's message, with the file and offset if they are known. */
  readonly text: string;
  readonly isPlaced: boolean;
}

/** Describes a WalError. Returns undefined for other errors. */
export function logFault(error: unknown): LogFault | undefined {
  if (!(error instanceof WalError)) return undefined;
  const { fault, message, file, offset } = error;
  const doing = fault === 'file-not-found' || fault === 'sequence-gap' ? 'opening' : 'reading';
  if (offset === undefined) return { doing, text: message, isPlaced: false };
  const place = message.includes('at position') ? '' : `: in file '${file}' at position: ${offset}`;
  return { doing, text: message + place, isPlaced: true };
}
