import { basename, dirname, join } from 'node:path';
import type { Fs } from '../../../base/platform/files/fs.js';
import { chooseDatabase, OWN_DATABASE } from '../../../member/database-choice/choose-database.js';
import { isLmdbFile } from '../../../storage/offline/database.js';
import { appliedIndexOf } from '../database/applied-index.js';
import { databasePath } from '../database/database.js';
import { refuseUnusedDatabase } from '../database/unused-database.js';
import { RestoreError } from './restore-target.js';

/** The file to restore from. */
export interface RestoreSource {
  readonly path: string;
  /** Whether the file is the LMDB database of an etcdkit member. If not, it is a bbolt file. */
  readonly isLmdb: boolean;
}

/**
 * Finds the file that a path refers to. The path may name a snapshot, a member's database, or a
 * directory that contains a database.
 * @throws RestoreError if the file is the old etcd database of a member that etcdkit has taken over
 * @throws DatabaseNotFoundError, DatabaseDamage, ErrnoException
 */
export async function restoreSource(fs: Fs, path: string): Promise<RestoreSource> {
  const found = await databasePath(fs, path);
  const isLmdb = await isLmdbFile(fs, found);
  if (!isLmdb && basename(found) === 'db') await requireCurrent(fs, found);
  await refuseUnusedDatabase(fs, found);
  return { path: found, isLmdb };
}

/**
 * Refuses etcd's file `db` if a newer `db.lmdb` lies beside it. When etcdkit takes over a member of
 * etcd, it imports `db` and writes only to `db.lmdb` from then on. But etcd may have run in the
 * directory again since, so `db.lmdb` counts only if it belongs to the WAL.
 */
async function requireCurrent(fs: Fs, path: string): Promise<void> {
  const own = join(dirname(path), OWN_DATABASE);
  if ((await fs.stat(own)) === undefined) return;
  if ((await appliedIndexOf(fs, own)) <= (await appliedIndexOf(fs, path))) return;
  const snap = dirname(path);
  const choice = await chooseDatabase(fs, { snap, wal: join(snap, '..', 'wal') });
  if (choice?.program === 'etcd') return;
  if (choice !== undefined && choice.program === undefined) {
    throw new RestoreError(
      choice.reason,
      undefined,
      'to restore this file anyway, copy it elsewhere',
    );
  }
  throw new RestoreError(
    `${path} is out of date: this member was migrated to etcdkit, which keeps its data in ${own}`,
    undefined,
    `restore from ${own}`,
  );
}
