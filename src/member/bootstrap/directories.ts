import { dirname, join } from 'node:path';
import { errorMessage } from '../../base/errors.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { missingDirectories } from '../../base/platform/files/paths.js';

/** The directories in which a member keeps its files. */
export interface MemberDirectories {
  readonly data: string;
  readonly member: string;
  readonly wal: string;
  readonly snap: string;
}

/** Permissions of the directories that the member creates. */
const DIRECTORY_MODE = 0o700;

/**
 * @param walDirectory a separate directory for the log, or an empty string if the log is below the
 *   data directory
 */
export function memberDirectories(dataDirectory: string, walDirectory: string): MemberDirectories {
  const member = join(dataDirectory, 'member');
  return {
    data: dataDirectory,
    member,
    wal: walDirectory === '' ? join(member, 'wal') : walDirectory,
    snap: join(member, 'snap'),
  };
}

/** Thrown if the data directory can't be used. */
export class DataDirectoryError extends Error {
  override readonly name = 'DataDirectoryError';
}

/**
 * Creates the directories of a member, except the WAL directory, and checks that they are writable.
 * @throws DataDirectoryError naming the directory and the reason
 */
export async function makeDirectories(fs: Fs, directories: MemberDirectories): Promise<void> {
  const { data, member, snap } = directories;
  for (const directory of [data, member, snap]) {
    try {
      await makeDurableDirectory(fs, directory);
      await touch(fs, directory);
    } catch (error) {
      const reason = errorMessage(error);
      throw new DataDirectoryError(`cannot access data directory: ${reason}`, { cause: error });
    }
  }
}

/**
 * Creates a directory and its missing parents, and syncs them to disk. Otherwise a power loss could
 * remove the directory and all files in it, even files that were synced.
 */
export async function makeDurableDirectory(fs: Fs, path: string): Promise<void> {
  const made = await missingDirectories(fs, path);
  await fs.makeDirectory(path, { recursive: true, mode: DIRECTORY_MODE });
  for (const directory of made.reverse()) await fs.syncDirectory(dirname(directory));
}

/**
 * Checks that a directory is writable by creating and removing a file. The permission bits alone
 * don't show this, because the file system may be read-only.
 */
async function touch(fs: Fs, directory: string): Promise<void> {
  const path = join(directory, '.touch');
  const file = await fs.open(path, { write: true, create: true, truncate: true });
  await file.close();
  await fs.remove(path);
}

/** Removes temporary files that an interrupted run left in the snap directory. */
export async function removeLeftovers(fs: Fs, snapDirectory: string): Promise<void> {
  for (const name of await fs.readDirectory(snapDirectory)) {
    if (name.startsWith('tmp') || name.startsWith('db.tmp')) {
      await fs.remove(join(snapDirectory, name));
    }
  }
}
