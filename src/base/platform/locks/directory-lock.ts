import * as fs from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { isErrno } from '../errno.js';
import { IS_WINDOWS } from '../system.js';
import { sleep } from '../time/real-timers.js';
import { type Flock, hasExclusiveFlock, tryFlock } from './flock.js';
import { acquireSocketLock, clearSocketLocks, hasSocketLock } from './socket-lock.js';
import { WindowsLocks } from './windows-locks.js';

/** Thrown if another server uses the directory, whether in this process or in another process. */
export class DirectoryLockedError extends Error {
  override readonly name = 'DirectoryLockedError';
  readonly directory: string;

  constructor(directory: string) {
    super(`directory is in use by another server: ${directory}`);
    this.directory = directory;
  }
}

export interface DirectoryLock {
  /** Releases the directory. Further calls do nothing. */
  release(): Promise<void>;
}

/**
 * An empty directory that announces the flock to processes that can only use a socket lock. An
 * earlier release takes it for the socket of a dead process, fails to remove it, and stops.
 */
const MARKER_NAME = 'etcdkit-0000000000000000.lock';
/** Maximum time to wait for processes that only look whether the directory is locked. */
const ONLOOKER_TIMEOUT_MILLIS = 5_000;
/** Longest pause between two attempts. It is random, so that two processes do not stay in step. */
const MAX_RETRY_MILLIS = 20;

type Release = () => Promise<void>;

/**
 * Locks a directory for this process. The lock is released when the process ends, even if the
 * process is killed.
 *
 * The lock is flock(2) on the directory itself, so the directory holds nothing that a program could
 * not copy. Where flock is unavailable, it is a socket in the directory (`socket-lock.ts`). Each
 * kind of holder first announces itself and then looks for the other kind, so two never both succeed.
 * Windows has a lock of its own (`windows-locks.ts`).
 *
 * @throws DirectoryLockedError if another server has the lock
 * @throws ErrnoException
 */
export async function acquireDirectoryLock(directory: string): Promise<DirectoryLock> {
  const path = resolve(directory);
  const release = await (IS_WINDOWS ? lockOnWindows(path) : lockOnUnix(path));
  let released: Promise<void> | undefined;
  return { release: () => (released ??= release()) };
}

/**
 * Whether a server holds the lock on a directory. Changes nothing.
 * @throws ErrnoException
 */
export async function isDirectoryLocked(directory: string): Promise<boolean> {
  const path = resolve(directory);
  if (IS_WINDOWS) return new WindowsLocks().isDirectoryLocked(path);
  return (await hasSocketLock(path)) || hasExclusiveFlock(path);
}

async function lockOnWindows(path: string): Promise<Release> {
  const lock = await new WindowsLocks().lockDirectory(path);
  if (lock === undefined) throw new DirectoryLockedError(path);
  return lock.release;
}

async function lockOnUnix(path: string): Promise<Release> {
  const flock = await takeFlock(path);
  return flock === undefined ? lockWithoutFlock(path) : announce(path, flock);
}

/** Returns undefined if flock is unavailable. */
async function takeFlock(path: string): Promise<Flock | undefined> {
  const deadline = performance.now() + ONLOOKER_TIMEOUT_MILLIS;
  for (;;) {
    const flock = await tryFlock(path, 'exclusive');
    if (flock !== 'busy') return flock === 'unavailable' ? undefined : flock;
    if ((await hasExclusiveFlock(path)) || performance.now() > deadline) {
      throw new DirectoryLockedError(path);
    }
    await sleep(Math.random() * MAX_RETRY_MILLIS);
  }
}

/** Excludes the holders of socket locks. Releases `flock` if that fails. */
async function announce(path: string, flock: Flock): Promise<Release> {
  let withdraw: Release | undefined;
  const release = async (): Promise<void> => {
    try {
      await withdraw?.();
    } finally {
      flock.release();
    }
  };
  try {
    // A socket needs no space, so an export from a full disk is still possible.
    withdraw = await placeMarker(path);
    if (withdraw === undefined) withdraw = await lockBySocket(path);
    else if (!(await clearSocketLocks(path))) throw new DirectoryLockedError(path);
    return release;
  } catch (error) {
    await release();
    throw error;
  }
}

/** Returns undefined if the disk is full. A marker that a crash left behind is taken over. */
async function placeMarker(path: string): Promise<Release | undefined> {
  const marker = join(path, MARKER_NAME);
  try {
    await fs.mkdir(marker, 0o700);
  } catch (error) {
    if (isErrno(error, 'ENOSPC', 'EDQUOT')) return undefined;
    if (!isErrno(error, 'EEXIST')) throw error;
  }
  return () => fs.rm(marker, { recursive: true, force: true });
}

async function lockBySocket(path: string): Promise<Release> {
  const lock = await acquireSocketLock(path);
  if (lock === undefined) throw new DirectoryLockedError(path);
  return () => lock.release();
}

async function lockWithoutFlock(path: string): Promise<Release> {
  const release = await lockBySocket(path);
  try {
    if (!(await fs.readdir(path)).includes(MARKER_NAME)) return release;
    throw new Error(
      `cannot tell whether another server uses ${path}, because flock is not available here; if none does, remove the empty directory ${join(path, MARKER_NAME)}`,
    );
  } catch (error) {
    await release();
    throw error;
  }
}
