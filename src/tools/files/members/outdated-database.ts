import { basename, dirname, join } from 'node:path';
import type { Fs } from '../../../base/platform/files/fs.js';
import { snapshotDatabaseName } from '../../../storage/snap/snapshot-file.js';
import { NoLogError } from '../../logs/find-log.js';
import { inspectLog } from '../../logs/verify-log.js';
import { appliedIndexOf } from '../database/applied-index.js';

/**
 * Returns a phrase such as `is older than ...` if the database of an etcdkit member lacks entries
 * that a start would not replay. Such a file is sound in itself: it may be an earlier copy, or the
 * empty one that a start creates in place of a lost one.
 * @throws DatabaseDamage, ErrnoException
 */
export async function outdatedPhrase(fs: Fs, file: string): Promise<string | undefined> {
  const snap = dirname(file);
  if (basename(file) !== 'db.lmdb' || basename(snap) !== 'snap') return undefined;
  // A running member commits before it writes a `.snap` file, so list the files first.
  const names = await fs.readDirectory(snap);
  const applied = Number(await appliedIndexOf(fs, file));
  const later = names.filter((name) => snapshotIndexOf(name) > applied);
  // A start imports etcd's database, or the one that came with a leader's snapshot.
  if (later.length === 0 || names.includes('db')) return undefined;
  const needed = Math.max(0, ...(await recorded(fs, snap, later)).map(snapshotIndexOf));
  const received = [snapshotDatabaseName(needed), snapshotDatabaseName(needed, 'lmdb')];
  if (needed === 0 || received.some((name) => names.includes(name))) return undefined;
  return `is older than its log allows: it ends at entry ${applied}, and the log resumes after entry ${needed}`;
}

/** Returns 0 for a name that is not that of a `.snap` file. */
export function snapshotIndexOf(name: string): number {
  return Number.parseInt(/^[0-9a-f]{16}-([0-9a-f]{16})\.snap$/.exec(name)?.[1] ?? '0', 16);
}

/** Leaves out the files of which the log has no record, as after a crash. */
async function recorded(
  fs: Fs,
  snap: string,
  names: readonly string[],
): Promise<readonly string[]> {
  try {
    const { snapshots = [] } = await inspectLog(fs, join(snap, '..', 'wal'));
    return names.filter((name) => snapshots.some((each) => each.name === name && each.isRecorded));
  } catch (error) {
    // The log has a directory of its own.
    if (error instanceof NoLogError) return names;
    throw error;
  }
}
