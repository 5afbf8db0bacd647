import { readFile } from 'node:fs/promises';
import { IS_WINDOWS } from '../system.js';
import { sleep } from '../time/real-timers.js';
import { tryFlock } from './flock.js';
import { LOCKS_FILE, nameInLocks } from './kernel-locks.js';
import { WindowsLocks } from './windows-locks.js';

/** Thrown if another process has locked the file, or if the lock state cannot be determined. */
export class FileLockError extends Error {
  override readonly name = 'FileLockError';
  readonly path: string;

  constructor(path: string, reason: string) {
    super(`${path}: ${reason}`);
    this.path = path;
  }
}

export interface FileLock {
  release(): Promise<void>;
}

const RETRY_MILLIS = 50;

/**
 * Takes the exclusive flock(2) lock of a file. bbolt holds this lock while a database is open, so a
 * running etcd and our tools cannot use the file at the same time. If this machine offers no way to
 * take the lock, Linux can still show whether the file is locked at the moment. An etcd that starts
 * later is then not prevented from opening the file.
 *
 * @param timeoutMillis how long to wait for another process; 0 means forever
 * @throws FileLockError, ErrnoException
 */
export async function lockFile(path: string, timeoutMillis: number): Promise<FileLock> {
  const deadline =
    timeoutMillis === 0 ? Number.POSITIVE_INFINITY : performance.now() + timeoutMillis;
  for (;;) {
    const lock = await tryLock(path);
    if (lock !== undefined) return lock;
    if (performance.now() >= deadline) {
      throw new FileLockError(path, 'it is locked: another process has it open (a running etcd?)');
    }
    await sleep(RETRY_MILLIS);
  }
}

/** Returns undefined if another process has the lock. */
async function tryLock(path: string): Promise<FileLock | undefined> {
  if (IS_WINDOWS) return new WindowsLocks().lockFile(path);
  const lock = await tryFlock(path, 'exclusive');
  if (lock === 'busy') return undefined;
  if (lock !== 'unavailable') return { release: async () => lock.release() };
  return (await isLockedByProc(path)) ? undefined : { release: async () => {} };
}

/** Checks the kernel's list of locks. The list omits processes outside our own PID namespace. */
async function isLockedByProc(path: string): Promise<boolean> {
  const name = await nameInLocks(path);
  const locks = await readFile(LOCKS_FILE, 'latin1').catch((error: unknown) => {
    const reason = `cannot determine whether it is locked: neither flock nor ${LOCKS_FILE} can be used (${error})`;
    throw new FileLockError(path, reason);
  });
  return locks.includes(` ${name} `);
}
