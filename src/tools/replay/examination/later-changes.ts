import { dirname, join, resolve } from 'node:path';
import type { Fs } from '../../../base/platform/files/fs.js';
import { shellWord } from '../../../base/shell-word.js';
import { appliedIndexOf } from '../../files/database/applied-index.js';
import { databasePath } from '../../files/database/database.js';
import { isMemberFileError } from '../../files/members/member-file-error.js';
import { snapshotIndexOf } from '../../files/members/outdated-database.js';
import { findLog } from '../../logs/find-log.js';
import { snapDirectoryOf } from '../../logs/log-directory.js';
import { LogReader } from '../../logs/log-reader.js';
import { requestIn } from './entry-writes.js';
import { attempt, resultOf } from './examine-database.js';
import { endOf, lastSoundIndex } from './log-coverage.js';
import { memberFiles } from './member-files.js';

/** Requests that a restore loses nothing by leaving out. */
const PASSING: ReadonlySet<string | undefined> = new Set([
  undefined,
  'range',
  'authenticate',
  'alarm',
  'leaseCheckpoint',
  'clusterMemberAttrSet',
  'clusterVersionSet',
]);

export interface LaterChanges {
  readonly dataDirectory: string;
  readonly appliedIndex: number;
  readonly lastIndex: number;
}

/**
 * Returns a warning if a path is in the data directory of a stopped member whose database lacks
 * changes that its log has. The database of a running member always lags a little.
 * @param path a data directory, a database, or a log
 */
export async function lagWarning(fs: Fs, path: string): Promise<string | undefined> {
  try {
    const log = resultOf(await attempt(() => findLog(fs, path)));
    const later = await laterChanges(fs, log?.dataDirectory ?? path);
    if (later === undefined || (await memberFiles(fs, later)).isInUse) return undefined;
    const { dataDirectory, appliedIndex, lastIndex } = later;
    return `Warning: the database lacks later changes, so keys may be stale or missing here: it ends at entry ${appliedIndex}, and its member has entries up to ${lastIndex}. "etcdkit salvage ${shellWord(dataDirectory)} --to NEW.db" makes a snapshot with all of them.`;
  } catch (error) {
    // The caller reads the files, and reports those that it needs and cannot read.
    if (isMemberFileError(error)) return undefined;
    throw error;
  }
}

/**
 * Finds out whether a database in a data directory lacks changes that its member has logged.
 * @param path a database, or a directory with one
 * @returns undefined if it lacks none, or is in no data directory
 * @throws DatabaseDamage, ErrnoException
 */
export async function laterChanges(fs: Fs, path: string): Promise<LaterChanges | undefined> {
  const file = await databasePath(fs, path);
  const snap = dirname(file);
  const dataDirectory = join(snap, '..', '..');
  if (resolve(snapDirectoryOf(dataDirectory)) !== resolve(snap)) return undefined;
  const appliedIndex = Number(await appliedIndexOf(fs, file));
  // The `.snap` files tell of later entries even if the log is elsewhere or lost.
  let lastIndex = Math.max(0, ...(await fs.readDirectory(snap)).map(snapshotIndexOf));
  let hasChanges = lastIndex > appliedIndex;
  const log = await attempt(() => LogReader.open(fs, dataDirectory));
  if (!(log instanceof Error)) {
    try {
      lastIndex = Math.max(lastIndex, endOf(log.outline));
      hasChanges ||= lastSoundIndex(log.outline, appliedIndex) < lastIndex;
      const note = (entry: Parameters<typeof requestIn>[0]): void => {
        hasChanges ||= !PASSING.has(requestIn(entry)?.kind);
      };
      if (!hasChanges) await log.entries(note, { from: appliedIndex + 1 });
    } finally {
      await log.close();
    }
  }
  return hasChanges ? { dataDirectory, appliedIndex, lastIndex } : undefined;
}
