import { join } from 'node:path';
import { type Logger, silentLogger } from '../../base/logger.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { removeIfPresent } from '../../base/platform/files/whole-file.js';

export interface PurgeOptions {
  /** Name suffix of the files to purge, such as `.wal`. */
  readonly suffix: string;
  /** How many files to keep. 0 keeps all. */
  readonly max: number;
  /**
   * Whether a file is still in use. The purge stops at the first such file. By default, no file is
   * in use.
   */
  readonly isHeld?: (name: string) => boolean;
  readonly logger?: Logger;
}

/**
 * Deletes the oldest files with the given suffix, in name order, until `max` such files are left.
 * Returns the deleted names.
 *
 * When purging `.wal` files, pass `WalWriter.holds` as `isHeld`. (etcd uses file locks to find out
 * which segments are in use.)
 */
export async function purgeOldest(
  fs: Fs,
  directory: string,
  options: PurgeOptions,
): Promise<string[]> {
  const { suffix, max, isHeld, logger = silentLogger } = options;
  if (max === 0) return [];
  const names = (await fs.readDirectory(directory)).filter((name) => name.endsWith(suffix));
  const removed: string[] = [];
  for (const name of names.slice(0, Math.max(0, names.length - max))) {
    if (isHeld?.(name)) break;
    const path = join(directory, name);
    if (!(await removeIfPresent(fs, path))) continue;
    logger.info('purged', { path });
    removed.push(name);
  }
  return removed;
}

const SNAPSHOT_DATABASE = /^([0-9a-f]{1,16})\.snap\.(?:db|lmdb|lmdb-lock)$/;

/**
 * Parses the snapshot index from the file name of a database that a leader sent. Returns undefined
 * for any other name.
 */
export function snapshotDatabaseIndex(name: string): number | undefined {
  const hex = SNAPSHOT_DATABASE.exec(name)?.[1];
  return hex === undefined ? undefined : Number(`0x${hex}`);
}

/**
 * Deletes each database received from a leader if its snapshot index is below `index`. Returns the
 * deleted names.
 */
export async function removeSnapshotDatabasesBefore(
  fs: Fs,
  snapDirectory: string,
  index: number,
  logger: Logger = silentLogger,
): Promise<string[]> {
  const removed: string[] = [];
  for (const name of await fs.readDirectory(snapDirectory)) {
    if ((snapshotDatabaseIndex(name) ?? index) >= index) continue;
    const path = join(snapDirectory, name);
    if (!(await removeIfPresent(fs, path))) continue;
    logger.info('released snapshot database', { path });
    removed.push(name);
  }
  return removed;
}
