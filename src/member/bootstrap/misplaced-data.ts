import { basename, dirname, join, resolve } from 'node:path';
import type { Logger } from '../../base/logger.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { DataDirectoryError, type MemberDirectories } from './directories.js';

/** Maximum number of entries of a data directory that are searched for data. */
const MAX_SEARCHED = 100;
/** The names of etcd's database and of ours in `member/snap`. */
const DATABASES = ['db', 'db.lmdb'];

/**
 * Finds a `--data-dir` that misses a member's data, so that the server would start with an empty
 * store. Changes nothing on disk.
 * @throws DataDirectoryError if it names a directory inside a data directory
 */
export async function checkMisplacedData(
  fs: Fs,
  { data, member }: MemberDirectories,
  logger: Logger,
): Promise<void> {
  const isUsed = await holdsMember(fs, member);
  const outer = await enclosingMember(fs, data);
  if (outer !== undefined) {
    const remedy =
      basename(outer) === 'member'
        ? `set --data-dir to ${dirname(outer)}`
        : `move ${outer} to "member" in a data directory`;
    const text = `--data-dir names a part of a member's data: ${outer} has its "snap" directory. To serve that data, ${remedy}`;
    if (!isUsed) throw new DataDirectoryError(text);
    // An earlier start has created a member here, and it may have acknowledged writes.
    logger.warn(text);
  }
  if (isUsed) return;
  const found: string[] = [];
  for (const name of (await namesIn(fs, data)).slice(0, MAX_SEARCHED)) {
    const path = join(data, name);
    const isSnapshot = name === 'db' || name.endsWith('.db');
    if (isSnapshot || (await holdsMember(fs, path, join(path, 'member')))) found.push(path);
  }
  if (found.length === 0) return;
  logger.warn(
    'the data directory has no member, but other data that is not served; correct --data-dir, or restore a snapshot with "snapshot restore"',
    { 'data-dir': data, found },
  );
}

/** Returns the directory of a member if `data` is that directory, or its `snap` or `wal`. */
async function enclosingMember(fs: Fs, data: string): Promise<string | undefined> {
  if (await holdsMember(fs, data)) return resolve(data);
  const isPart = ['snap', 'wal'].includes(basename(data));
  return isPart && (await holdsMember(fs, dirname(data))) ? resolve(dirname(data)) : undefined;
}

async function holdsMember(fs: Fs, ...directories: readonly string[]): Promise<boolean> {
  for (const directory of directories) {
    const names = await namesIn(fs, join(directory, 'snap'));
    if (DATABASES.some((name) => names.includes(name))) return true;
  }
  return false;
}

/**
 * What cannot be listed, such as a file or `lost+found`, is no evidence. If the member needs it,
 * opening the member reports the error.
 */
function namesIn(fs: Fs, directory: string): Promise<readonly string[]> {
  return fs.readDirectory(directory).catch(() => []);
}
