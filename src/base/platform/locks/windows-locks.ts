import { closeSync, constants, openSync } from 'node:fs';
import { join } from 'node:path';
import { isErrno } from '../errno.js';
import { retryWhileInUse } from '../in-use.js';

/** Flags of libuv that Node.js passes on without naming them. */
export const OPEN_UNSHARED = 0x1000_0000;
export const DELETE_ON_CLOSE = 0x40;

/** The name of the lock of a directory, and the suffix of the lock of a file. */
const LOCK_NAME = 'etcdkit.lock';

/** Opens a file, and returns the function that closes it. */
export type OpenFile = (path: string, flags: number) => () => void;

interface Lock {
  /** Further calls do nothing. */
  release(): Promise<void>;
}

/**
 * Locks for Windows, which has neither flock(2) nor sockets in directories. A lock is a file that
 * its holder shares with nobody, which works across containers and network drives too. Windows
 * deletes the file when its holder ends; one that a power failure has left is opened again.
 *
 * The methods throw ErrnoException.
 */
export class WindowsLocks {
  readonly #open: OpenFile;

  constructor(open: OpenFile = openFile) {
    this.#open = open;
  }

  /** Returns undefined if someone else has the lock. */
  lockDirectory(directory: string): Promise<Lock | undefined> {
    return this.#hold(join(directory, LOCK_NAME));
  }

  isDirectoryLocked(directory: string): boolean {
    return this.#isRefused(join(directory, LOCK_NAME), constants.O_RDONLY);
  }

  /**
   * Returns undefined if someone else has the lock, or has the file open. An etcd that starts later
   * can open the file, but Windows then lets nobody replace it.
   */
  async lockFile(path: string): Promise<Lock | undefined> {
    return this.isFileOpen(path) ? undefined : this.#hold(`${path}.${LOCK_NAME}`);
  }

  /** Whether any process has the file open, as etcd has its database. */
  isFileOpen(path: string): boolean {
    return this.#isRefused(path, constants.O_RDONLY | OPEN_UNSHARED);
  }

  async #hold(path: string): Promise<Lock | undefined> {
    const flags = constants.O_RDWR | constants.O_CREAT | OPEN_UNSHARED | DELETE_ON_CLOSE;
    let close: (() => void) | undefined;
    try {
      // Those who only look whether it is locked have the file open for a moment.
      close = await retryWhileInUse(async () => this.#open(path, flags));
    } catch (error) {
      if (isErrno(error, 'EBUSY')) return undefined;
      throw error;
    }
    const release = async (): Promise<void> => {
      close?.();
      close = undefined;
    };
    try {
      if (this.#isRefused(path, constants.O_RDONLY)) return { release };
      throw new Error(`cannot lock ${path}: this runtime or this file system has no locks`);
    } catch (error) {
      await release();
      throw error;
    }
  }

  #isRefused(path: string, flags: number): boolean {
    try {
      this.#open(path, flags)();
      return false;
    } catch (error) {
      if (isErrno(error, 'EBUSY', 'ENOENT')) return isErrno(error, 'EBUSY');
      throw error;
    }
  }
}

function openFile(path: string, flags: number): () => void {
  const descriptor = openSync(path, flags);
  return () => closeSync(descriptor);
}
