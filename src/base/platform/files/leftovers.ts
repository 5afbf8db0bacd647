import { renameSync, type Stats } from 'node:fs';
import { lstat, lutimes, readdir, rm, statfs } from 'node:fs/promises';
import { resolve } from 'node:path';
import { HOUR, MINUTE } from '../../period.js';
import { isErrno, isSystemError } from '../errno.js';
import type { Flock, FlockMode, FlockRefusal } from '../locks/flock.js';
import { hasOpen } from '../process/descendants.js';
import { clearInterval, dateNow, setInterval } from '../time/real-timers.js';
import type { Hold } from './fs.js';
import { heldPath, inside, type Maker, makerOf } from './temporary-names.js';
import { isLocal } from './volume-kinds.js';

/*
 * Removes the temporary files of processes that were killed, and never those of one that lives.
 * Other containers and machines may use the same directory, so there are three kinds of evidence:
 *
 * 1. On a local volume the maker holds a lock, which the kernel drops however the process ends.
 *    That also works across containers, and after a reboot.
 * 2. On the same machine and in the same container, the process id in the name tells.
 * 3. Otherwise, as for another machine on NFS, only time does: the maker touches its path.
 */

const TOUCH_MILLIS = MINUTE;
/** Leaves room for clocks that differ, and for a machine that stalls. */
const ABANDONED_MILLIS = HOUR;

/** A temporary directory with an entry of this name has been left to the user. */
export const KEPT_MARK = 'kept';

/** See `Fs.hold`. */
export async function hold(path: string): Promise<Hold> {
  const lock = (await isOnLocalVolume(path)) ? await tryLock(path, 'shared') : 'unavailable';
  const release = typeof lock === 'string' ? () => {} : lock.release;
  // The name promises the lock only once that is taken, or another process might look too early.
  const held = typeof lock === 'string' ? path : heldPath(path);
  try {
    // Synchronously, so that the handler of a signal always knows the name that it must remove.
    if (held !== path) renameSync(path, held);
  } catch (error) {
    release();
    throw error;
  }
  const timer = setInterval(() => {
    const now = new Date(dateNow());
    // If the path is gone or its disk has failed, the work on it reports that.
    void lutimes(held, now, now).catch(unlessRefused);
  }, TOUCH_MILLIS).unref();
  return {
    path: held,
    release() {
      clearInterval(timer);
      release();
    },
  };
}

/** See `Fs.removeLeftovers`. */
export async function removeLeftovers(
  directory: string,
  ownPath?: string,
  nowMillis = dateNow(),
): Promise<void> {
  const self = process.geteuid?.();
  const user = ownPath === undefined ? self : (await lstat(ownPath)).uid;
  if (ownPath !== undefined && (self === undefined || user === self)) return;
  for (const name of (await readdir(directory).catch(unlessRefused)) ?? []) {
    const maker = makerOf(name);
    if (maker === undefined) continue;
    await removeIfAbandoned(inside(directory, name), maker, { user, nowMillis }).catch(
      unlessRefused,
    );
  }
}

async function removeIfAbandoned(
  path: string,
  maker: Maker,
  { user, nowMillis }: { readonly user: number | undefined; readonly nowMillis: number },
): Promise<void> {
  // `lstat` and `rm` follow no symbolic link, and nobody else can put one into our directory.
  const stats = await lstat(path);
  if (stats.uid !== (user ?? stats.uid) || stats.isDirectory() !== maker.isDirectory) return;
  const isKept = async () => maker.isDirectory && (await readdir(path)).includes(KEPT_MARK);
  // The second look is for a maker that has set the mark just before it ended.
  if ((await isKept()) || !(await hasEnded(path, maker, stats, nowMillis)) || (await isKept()))
    return;
  await rm(path, { recursive: true, force: true });
}

async function hasEnded(
  path: string,
  maker: Maker,
  stats: Stats,
  nowMillis: number,
): Promise<boolean> {
  if (maker.holdsLock && !stats.isSymbolicLink() && (await isOnLocalVolume(path))) {
    // Trying the lock starts a program, which would add up beside many runs at once.
    const { processId } = maker;
    if (processId !== undefined && (await hasOpen(`${processId}`, resolve(path)))) return false;
    const lock = await tryLock(path, 'exclusive');
    if (lock === 'busy') return false;
    if (lock !== 'unavailable') {
      lock.release();
      return true;
    }
  }
  if (maker.processId !== undefined) return !isRunning(maker.processId);
  return nowMillis - stats.ctimeMs > ABANDONED_MILLIS;
}

async function isOnLocalVolume(path: string): Promise<boolean> {
  return (await statfs(path).then(isLocal, unlessRefused)) === true;
}

/** Most commands need no lock, and start faster without the code that runs other programs. */
async function tryLock(path: string, mode: FlockMode): Promise<Flock | FlockRefusal> {
  const { tryFlock } = await import('../locks/flock.js');
  return tryFlock(path, mode);
}

function isRunning(processId: number): boolean {
  try {
    return process.kill(processId, 0);
  } catch (error) {
    return !isErrno(error, 'ESRCH');
  }
}

/** A directory may be unreadable, and another process may remove the same leftover. */
function unlessRefused(error: unknown): undefined {
  if (!isSystemError(error)) throw error;
}
