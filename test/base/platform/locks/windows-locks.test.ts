import { constants } from 'node:fs';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { errnoError } from '../../../../src/base/platform/errno.js';
import {
  DELETE_ON_CLOSE,
  OPEN_UNSHARED,
  type OpenFile,
  WindowsLocks,
} from '../../../../src/base/platform/locks/windows-locks.js';

/** Files that are opened by Windows' rules of sharing. */
function windowsFiles(...existing: string[]) {
  const handles = new Map(existing.map((path) => [path, new Set<{ flags: number }>()]));
  const open: OpenFile = (path, flags) => {
    if (!handles.has(path) && flags & constants.O_CREAT) handles.set(path, new Set());
    const others = handles.get(path);
    if (others === undefined) throw errnoError('ENOENT', 'open', path);
    if ([...others].some((other) => (other.flags | flags) & OPEN_UNSHARED)) {
      throw errnoError('EBUSY', 'open', path);
    }
    const handle = { flags };
    others.add(handle);
    return () => {
      if (!others.delete(handle)) throw errnoError('EBADF', 'close', path);
      if (flags & DELETE_ON_CLOSE) handles.delete(path);
    };
  };
  return { open, locks: new WindowsLocks(open), names: () => [...handles.keys()] };
}

/** Skips the pauses between the attempts. */
async function soon<T>(attempts: () => Promise<T>): Promise<T> {
  vi.useFakeTimers({ toFake: ['setTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  return (await Promise.all([attempts(), vi.runAllTimersAsync()]))[0];
}

describe('WindowsLocks', () => {
  it('gives a directory to one of several, and leaves nothing in it', async () => {
    const { locks, names } = windowsFiles();
    expect(locks.isDirectoryLocked('d')).toBe(false);
    const taken = await soon(() => Promise.all([1, 2, 3].map(() => locks.lockDirectory('d'))));
    expect(taken.filter(Boolean)).toHaveLength(1);
    expect(locks.isDirectoryLocked('d')).toBe(true);
    for (const lock of [...taken, ...taken]) await lock?.release();
    expect([locks.isDirectoryLocked('d'), names()]).toEqual([false, []]);
  });

  it('takes over the file that a power failure has left, after an onlooker', async () => {
    const { locks, open } = windowsFiles('d/etcdkit.lock');
    expect(locks.isDirectoryLocked('d')).toBe(false);
    const close = open('d/etcdkit.lock', constants.O_RDONLY);
    const lock = await soon(() => {
      setTimeout(close, 100);
      return locks.lockDirectory('d');
    });
    expect(lock).toBeDefined();
  });

  it('refuses a database that etcd or another tool has, and lets its holder read it', async () => {
    const { locks, open } = windowsFiles('db');
    const stopEtcd = open('db', constants.O_RDWR);
    expect([locks.isFileOpen('db'), await locks.lockFile('db')]).toEqual([true, undefined]);
    stopEtcd();
    expect(await locks.lockFile('db')).toBeDefined();
    open('db', constants.O_RDONLY)();
    expect(await soon(() => locks.lockFile('db'))).toBeUndefined();
  });

  it('fails where the flags have no effect', async () => {
    const { open } = windowsFiles();
    const locks = new WindowsLocks((path, flags) => open(path, flags & ~OPEN_UNSHARED));
    await expect(locks.lockDirectory('d')).rejects.toThrow('has no locks');
  });
});
