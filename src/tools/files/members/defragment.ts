import { join } from 'node:path';
import type { DatabaseSize } from '../../../base/database-size.js';
import { errnoError } from '../../../base/platform/errno.js';
import { keepingOwner } from '../../../base/platform/files/directory-owner.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { publishFile, removeIfPresent } from '../../../base/platform/files/whole-file.js';
import { acquireDirectoryLock } from '../../../base/platform/locks/directory-lock.js';
import { lockFile } from '../../../base/platform/locks/file-lock.js';
import { diskRefusal } from '../../../storage/backend/disk-refusal.js';
import { LMDB_FILE_NAME } from '../../../storage/backend/lmdb.js';
import { compactLmdbFile } from '../../../storage/backend/lmdb-builder.js';
import { LmdbEnvironment } from '../../../storage/backend/lmdb-environment.js';
import { streamBboltFile } from '../../../storage/bbolt/stream-file.js';
import type { Database } from '../../../storage/offline/database.js';
import { type CheckedDatabase, checkDatabase } from '../database/check-database.js';
import { databasePath, readDatabase } from '../database/database.js';
import { pageProgress } from '../database/file-hash.js';

/**
 * The name of the temporary copy. It begins with `db.tmp` because a server removes such files when
 * it starts, which cleans up after an interrupted run.
 */
const COPY_NAME = 'db.tmp.defragment';

/** Location of a member's database, in the format of etcd or of etcdkit. */
export interface MemberDatabase {
  readonly kind: 'bbolt' | 'lmdb';
  /** The directory `member`. */
  readonly member: string;
  readonly snap: string;
  readonly path: string;
}

export interface DefragmentOptions {
  /** How long to wait for the lock of a bbolt file; 0 means forever. */
  readonly lockTimeoutMillis: number;
  /** Called after the database was checked, before anything is written. */
  readonly onStart?: (size: DatabaseSize) => void;
  /** Called periodically with the bytes read so far and the total. A bbolt file is read twice. */
  readonly onProgress?: ((read: number, total: number) => void) | undefined;
}

/** The copy differs from the original. Nothing was replaced. */
class DefragmentError extends Error {
  override readonly name = 'DefragmentError';
}

/**
 * Finds the database of a data directory. If the directory has both an etcd and an etcdkit
 * database, returns the one that belongs to the WAL.
 * @throws ErrnoException ENOENT with the name of etcd's file
 */
export async function memberDatabase(dataDirectory: string): Promise<MemberDatabase> {
  const member = join(dataDirectory, 'member');
  const snap = join(member, 'snap');
  const own = join(snap, LMDB_FILE_NAME);
  const isOwn =
    (await nodeFs.stat(own)) !== undefined && (await databasePath(nodeFs, snap)) === own;
  if (isOwn) return { kind: 'lmdb', member, snap, path: own };
  const path = join(snap, 'db');
  if ((await nodeFs.stat(path)) === undefined) throw errnoError('ENOENT', 'stat', path);
  return { kind: 'bbolt', member, snap, path };
}

/**
 * Rewrites the database of a stopped member without its free pages, for `defrag --data-dir`. The
 * new file is synced and read back before it replaces the old one.
 * @returns the sizes after the defragmentation
 * @throws FileLockError, DirectoryLockedError if a server uses the directory
 * @throws DefragmentError, DatabaseDamage, DatabaseRowError, BackendOpenError, ErrnoException
 */
export async function defragmentDataDirectory(
  dataDirectory: string,
  options: DefragmentOptions,
): Promise<DatabaseSize> {
  const place = await memberDatabase(dataDirectory);
  const lock =
    place.kind === 'bbolt'
      ? await lockFile(place.path, options.lockTimeoutMillis)
      : await acquireDirectoryLock(place.member);
  try {
    return await keepingOwner(place.snap, async () => {
      const before = await readDatabase(nodeFs, place.path, (database) =>
        check(database, options.onProgress),
      );
      options.onStart?.(before.size);
      return replaceByCopy(place, before.checked, options);
    });
  } finally {
    await lock.release();
  }
}

interface Checked {
  readonly checked: CheckedDatabase;
  readonly size: DatabaseSize;
}

async function check(
  database: Database,
  onProgress: DefragmentOptions['onProgress'],
): Promise<Checked> {
  const checked = await checkDatabase(database, { decodesRows: false, onProgress });
  const size = { allocated: database.bytes, inUse: checked.usedPages * database.pageBytes };
  return { checked, size };
}

/** Writes a copy without free pages, checks it, and renames it over the original. */
async function replaceByCopy(
  place: MemberDatabase,
  original: CheckedDatabase,
  { onProgress }: DefragmentOptions,
): Promise<DatabaseSize> {
  const copy = join(place.snap, COPY_NAME);
  try {
    // An interrupted run may have left a copy behind. It is removed and not overwritten, because it
    // may belong to another user.
    await removeIfPresent(nodeFs, copy);
    if (place.kind === 'bbolt') await copyBbolt(place.path, copy, onProgress);
    else await copyLmdb(place.path, copy);
    const written = await readDatabase(nodeFs, copy, (database) => check(database, undefined));
    requireSame(copy, original, written.checked);
    await publishFile(nodeFs, copy, place.path, { needsOwner: true });
    return written.size;
  } catch (error) {
    await removeIfPresent(nodeFs, copy);
    throw error;
  }
}

async function copyBbolt(
  path: string,
  copy: string,
  onProgress: DefragmentOptions['onProgress'],
): Promise<void> {
  await readDatabase(nodeFs, path, async (database) => {
    const visit = pageProgress(database, onProgress);
    const buckets = async function* () {
      for await (const { name, rows } of database.buckets()) {
        yield { name, rows: () => rows({ visit }) };
      }
    };
    await streamBboltFile(nodeFs, copy, buckets());
  });
}

async function copyLmdb(path: string, copy: string): Promise<void> {
  const environment = await LmdbEnvironment.open(path, { noSync: false });
  try {
    await compactLmdbFile(nodeFs, environment, copy);
  } catch (error) {
    throw (await diskRefusal(nodeFs, copy)) ?? error;
  } finally {
    await environment.close();
  }
}

function requireSame(path: string, original: CheckedDatabase, copy: CheckedDatabase): void {
  if (original.hash === copy.hash) return;
  throw new DefragmentError(`${path}: the copy differs from the original`);
}
