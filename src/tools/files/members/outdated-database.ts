import { basename, dirname, join } from 'node:path';
import { isErrno } from '../../../base/platform/errno.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { ownDatabaseConflict } from '../../../member/database-choice/own-database.js';
import { NoLogError } from '../../../storage/offline/find-log.js';
import { snapshotDatabaseName } from '../../../storage/snap/snapshot-file.js';
import { inspectLog } from '../../wal/verify-log.js';
import { appliedIndexOf } from '../database/applied-index.js';

/**
 * Checks whether the database of an etcdkit member is too old for its log. A member that starts
 * replays its log only from the newest snapshot on. If that snapshot is at entry 5000 and the
 * database ends at entry 3000, the entries between them are never applied. Such a file is sound in
 * itself: it may be an earlier copy, or the empty one that a start creates in place of a lost one.
 * Also finds a database from another run than the log.
 * @returns a phrase such as `is older than ...`, or undefined if the database is recent enough
 * @throws DatabaseDamage, ErrnoException
 */
export async function outdatedPhrase(fs: Fs, file: string): Promise<string | undefined> {
  const snap = dirname(file);
  if (basename(file) !== 'db.lmdb' || basename(snap) !== 'snap') return undefined;
  const conflict = await conflictWithWal(fs, snap);
  if (conflict !== undefined) return conflict;
  // A running member commits its database before it writes a `.snap` file. Listing the files before
  // reading the database ensures that a new snapshot does not make it look outdated.
  const names = await fs.readDirectory(snap);
  const applied = await appliedIndexOf(fs, file);
  const later = names.filter((name) => snapshotIndexOf(name) > applied);
  // An old `db.lmdb` does no harm if the member's next start replaces it. That happens if etcd's
  // database (`db`) lies beside it and is imported, or, as checked below, if a database that came
  // with a leader's snapshot does.
  if (later.length === 0 || names.includes('db')) return undefined;
  const needed = Math.max(0, ...(await recorded(fs, snap, later)).map(snapshotIndexOf));
  const received = [snapshotDatabaseName(needed), snapshotDatabaseName(needed, 'lmdb')];
  if (needed === 0 || received.some((name) => names.includes(name))) return undefined;
  return `is older than its log allows: it ends at entry ${applied}, and the log resumes after entry ${needed}`;
}

async function conflictWithWal(fs: Fs, snap: string): Promise<string | undefined> {
  try {
    return await ownDatabaseConflict(fs, { snap, wal: join(snap, '..', 'wal') });
  } catch (error) {
    // A user may be allowed to read only the database.
    if (isErrno(error, 'EACCES')) return undefined;
    throw error;
  }
}

/** Returns the log index in the name of a `.snap` file, or 0 for any other name. */
export function snapshotIndexOf(name: string): number {
  return Number.parseInt(/^[0-9a-f]{16}-([0-9a-f]{16})\.snap$/.exec(name)?.[1] ?? '0', 16);
}

/**
 * Returns the `.snap` files that the log records. A crash can leave a file without a record, and a
 * member does not start from such a file.
 */
async function recorded(
  fs: Fs,
  snap: string,
  names: readonly string[],
): Promise<readonly string[]> {
  try {
    const { snapshots = [] } = await inspectLog(fs, join(snap, '..', 'wal'));
    return names.filter((name) => snapshots.some((each) => each.name === name && each.isRecorded));
  } catch (error) {
    // The log is in a directory of its own (`--wal-dir`), so every file is assumed to be recorded.
    if (error instanceof NoLogError) return names;
    throw error;
  }
}
