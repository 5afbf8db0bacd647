import * as fs from 'node:fs/promises';
import { isErrno } from '../errno.js';
import { IS_WINDOWS } from '../system.js';
import { hasExclusiveFlock } from './flock.js';
import { WindowsLocks } from './windows-locks.js';

/**
 * The kernel's list of file locks, available only on Linux. It contains only locks of processes
 * that this process can see.
 */
export const LOCKS_FILE = '/proc/locks';
/**
 * Matches exclusive locks, for example `2: FLOCK ADVISORY WRITE 9354 fe:00:10010638 0 EOF`, and
 * captures device and inode.
 */
const EXCLUSIVE_LOCK = /^\d+: \S+\s+\S+\s+WRITE\s+-?\d+\s+([0-9a-f]+:[0-9a-f]+:\d+)\s/;

/**
 * Whether a process has an exclusive kernel lock on a file, as etcd has on its database and its
 * log. The list of Linux shows locks of every kind; trying flock(2) also finds a process in another
 * container. Returns false if the file does not exist or neither way is available. On Windows every
 * open file counts as locked.
 */
export async function isFileLocked(path: string): Promise<boolean> {
  if (IS_WINDOWS) return new WindowsLocks().isFileOpen(path);
  const isFound = (search: Promise<boolean>): Promise<boolean> =>
    search.catch((error: unknown) => {
      if (isErrno(error, 'ENOENT', 'EACCES')) return false;
      throw error;
    });
  return (await isFound(isListed(path))) || isFound(hasExclusiveFlock(path));
}

async function isListed(path: string): Promise<boolean> {
  const wanted = await nameInLocks(path);
  const locks = await fs.readFile(LOCKS_FILE, 'latin1');
  return locks.split('\n').some((line) => EXCLUSIVE_LOCK.exec(line)?.[1] === wanted);
}

/**
 * Returns the device and inode by which {@link LOCKS_FILE} identifies a file.
 *
 * @throws ErrnoException
 */
export async function nameInLocks(path: string): Promise<string> {
  const { dev, ino } = await fs.stat(path, { bigint: true });
  // Extract the major and minor number from Linux's encoding of device numbers.
  const major = ((dev >> 8n) & 0xfffn) | ((dev >> 32n) & ~0xfffn);
  const minor = (dev & 0xffn) | ((dev >> 12n) & 0xfff_ff00n);
  const hex = (part: bigint) => part.toString(16).padStart(2, '0');
  return `${hex(major)}:${hex(minor)}:${ino}`;
}
