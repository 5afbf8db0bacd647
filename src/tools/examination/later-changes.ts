import { dirname, join, resolve } from 'node:path';
import type { Fs } from '../../base/platform/files/fs.js';
import { appliedIndexOf } from '../offline/database/applied-index.js';
import { databasePath } from '../offline/database/database.js';
import { snapDirectoryOf } from '../offline/logs/log-directory.js';
import { LogReader } from '../offline/logs/log-reader.js';
import { snapshotIndexOf } from '../offline/members/outdated-database.js';
import { requestIn } from './entry-writes.js';
import { attempt } from './examine-database.js';
import { endOf, lastSoundIndex } from './log-coverage.js';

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
