import { join } from 'node:path';
import type { Fs } from '../../base/platform/files/fs.js';
import { BackendOpenError } from './backend.js';
import { hasCleanStop, removeCleanStop } from './clean-stop.js';
import { buildingPath, removeLmdbFile } from './lmdb-builder.js';
import { checkLmdbFile } from './lmdb-file-check.js';
import type { LmdbBackendOptions } from './lmdb-options.js';

/**
 * Name of the database file in the backend's directory. LMDB's reader table next to it has the
 * suffix `-lock`. The name `db` is reserved for etcd's own format.
 */
export const LMDB_FILE_NAME = 'db.lmdb';
/**
 * Name of the new file that a defragmentation writes. A leftover from a crash is removed at the
 * next start.
 */
export const DEFRAGMENT_FILE_NAME = 'db.lmdb.defragment';

/**
 * Removes what a crash left behind, and checks the database file before LMDB maps it.
 *
 * @throws BackendOpenError
 */
export async function prepareDirectory(
  fs: Fs,
  options: LmdbBackendOptions,
): Promise<{ readonly path: string; readonly isNew: boolean }> {
  const path = join(options.directory, LMDB_FILE_NAME);
  if (!(await fs.stat(options.directory))?.isDirectory) {
    throw new BackendOpenError(path, 'its directory does not exist');
  }
  await removeLeftovers(fs, options.directory);
  const leaves = options.checkWholeFile === true && !(await hasCleanStop(fs, path));
  if (leaves && (await fs.stat(path)) !== undefined) {
    options.logger?.warn('the database was not closed by a server; checking all pages', {
      path,
      hint: 'the last run crashed or was killed, or the file was copied or changed. After SIGBUS or SIGSEGV, the database file may be damaged or cut off',
    });
  }
  const { onCheckProgress: onProgress, visitsAllRows } = options;
  const isNew = !(await checkLmdbFile(fs, path, { leaves, values: !visitsAllRows, onProgress }));
  if (options.isReadOnly !== true) await removeCleanStop(fs, path);
  return { path, isNew };
}

async function removeLeftovers(fs: Fs, directory: string): Promise<void> {
  await removeLmdbFile(fs, join(directory, DEFRAGMENT_FILE_NAME));
  await removeLmdbFile(fs, buildingPath(join(directory, LMDB_FILE_NAME)));
}
