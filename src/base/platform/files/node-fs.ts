import * as fs from 'node:fs';
import * as fsPromises from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { isErrno } from '../errno.js';
import { retryWhileInUse } from '../in-use.js';
import { IS_LINUX, IS_WINDOWS } from '../system.js';
import { giveToOwner } from './directory-owner.js';
import { diskSpace, diskSpaceSync } from './disk-space.js';
import type { FileAccess, FileHandle, FileStat, Fs, OpenOptions } from './fs.js';
import { hold, removeLeftovers } from './leftovers.js';
import { readPipe } from './pipes.js';
import { placeOf, setAccess } from './places.js';
import { removeAtExit } from './removal-at-exit.js';
import { guardFile, isInGuardedDirectory } from './room.js';
import { readFully } from './sync-file.js';
import { syncHandle } from './sync-handle.js';
import { syncWindowsDirectory } from './windows-files.js';

const DEFAULT_FILE_MODE = 0o600;
const PERMISSION_BITS = 0o7777;

/**
 * O_DSYNC saves a second trip through the thread pool. Compared with write and fdatasync, it
 * achieves 10 to 33 percent more 300-byte appends per second. O_DSYNC is used only on Linux, where
 * it is known to flush the drive's cache as well.
 */
const HAS_DURABLE_WRITES = IS_LINUX && fs.constants.O_DSYNC !== undefined;

const whenUnused: typeof retryWhileInUse = IS_WINDOWS ? retryWhileInUse : (change) => change();

/**
 * The file system of the machine. Uses file descriptors directly, because that is faster than
 * Node's FileHandle.
 */
export const nodeFs: Fs = {
  guardsOpenFiles: IS_WINDOWS,

  async open(path, options) {
    const descriptor = await openDescriptor(path, options);
    const syncsAfterWrite = options.durableWrites === true && !HAS_DURABLE_WRITES;
    const file = new NodeFileHandle(path, descriptor, syncsAfterWrite);
    return options.write && isInGuardedDirectory(path) ? guardFile(nodeFs, file) : file;
  },

  async readDirectory(path) {
    const names = await fsPromises.readdir(path, { encoding: 'buffer' });
    return names.sort(Buffer.compare).map((name) => name.toString('utf8'));
  },

  async makeDirectory(path, options = {}) {
    if (options.recursive === true) await makeMissing(resolve(path), options.mode);
    else await fsPromises.mkdir(path, options);
  },

  rename: (from, to) => whenUnused(() => fsPromises.rename(from, to)),
  diskSpace,
  diskSpaceSync,
  placeOf,
  readPipe,
  giveToOwner,
  removeAtExit,
  hold,
  removeLeftovers,
  link: (from, to) => fsPromises.link(from, to),
  remove: (path) => whenUnused(() => fsPromises.unlink(path)),
  removeTree: (path) => whenUnused(() => fsPromises.rm(path, { recursive: true, force: true })),

  async stat(path) {
    try {
      return fileStat(await fsPromises.stat(path));
    } catch (error) {
      if (isErrno(error, 'ENOENT', 'ENOTDIR')) return undefined;
      throw error;
    }
  },

  async fileTimes(path) {
    try {
      const { birthtimeMs, mtimeMs } = await fsPromises.stat(path);
      return { createdMillis: birthtimeMs, modifiedMillis: mtimeMs };
    } catch (error) {
      if (isErrno(error, 'ENOENT', 'ENOTDIR')) return undefined;
      throw error;
    }
  },

  async changedMillis(path) {
    try {
      return (await fsPromises.stat(path)).ctimeMs;
    } catch (error) {
      if (isErrno(error, 'ENOENT', 'ENOTDIR')) return undefined;
      throw error;
    }
  },

  async availableBytes(path) {
    const { bavail, bsize } = await fsPromises.statfs(path);
    return bavail * bsize;
  },

  async syncDirectory(path) {
    if (IS_WINDOWS) return syncWindowsDirectory(path);
    const directory = await fsPromises.open(path, 'r');
    try {
      await syncHandle(directory);
    } catch (error) {
      // Some network and FUSE file systems cannot sync a directory.
      if (!isErrno(error, 'EINVAL', 'ENOTSUP', 'ENOSYS')) throw error;
    } finally {
      await directory.close();
    }
  },
};

/**
 * Creates a directory and its missing parents. Node's recursive `mkdir` reports ENOENT on a
 * read-only file system and never returns for paths below /proc.
 */
async function makeMissing(path: string, mode: number | undefined): Promise<void> {
  try {
    await fsPromises.mkdir(path, mode);
  } catch (error) {
    if (isErrno(error, 'ENOENT') && dirname(path) !== path) {
      await makeMissing(dirname(path), mode);
      await fsPromises.mkdir(path, mode).catch(unlessDirectory(path));
      return;
    }
    await unlessDirectory(path)(error);
  }
}

/**
 * Returns a handler that ignores an error if the directory exists. Another process may have created
 * the directory, or it may already exist on a read-only file system.
 */
function unlessDirectory(path: string): (error: unknown) => Promise<void> {
  return async (error) => {
    const stats = await fsPromises.stat(path).catch(() => undefined);
    if (stats?.isDirectory() !== true) throw error;
  };
}

class NodeFileHandle implements FileHandle {
  readonly path: string;
  readonly #descriptor: number;
  readonly #syncAfterWrite: boolean;

  constructor(path: string, descriptor: number, syncAfterWrite: boolean) {
    this.path = path;
    this.#descriptor = descriptor;
    this.#syncAfterWrite = syncAfterWrite;
  }

  get descriptor(): number {
    return this.#descriptor;
  }

  readSync(position: number, memory: Buffer): Buffer {
    try {
      return readFully(this.#descriptor, memory, position);
    } catch (error) {
      throw withPath(error as NodeJS.ErrnoException, this.path);
    }
  }

  async read(
    position: number,
    length: number,
    memory: Buffer = Buffer.allocUnsafe(length),
  ): Promise<Buffer> {
    const buffer = memory.subarray(0, length);
    let filled = 0;
    while (filled < length) {
      const count = await this.#readSome(buffer, filled, position + filled);
      if (count === 0) break;
      filled += count;
    }
    return buffer.subarray(0, filled);
  }

  write(buffers: readonly Uint8Array[], position: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const done = this.#settle(resolve, reject);
      const written: Done = (error) => (error ? done(error) : fs.fdatasync(this.#descriptor, done));
      writeAll(this.#descriptor, buffers, position, this.#syncAfterWrite ? written : done);
    });
  }

  datasync(): Promise<void> {
    return new Promise((resolve, reject) => {
      fs.fdatasync(this.#descriptor, this.#settle(resolve, reject));
    });
  }

  sync(): Promise<void> {
    return new Promise((resolve, reject) => {
      fs.fsync(this.#descriptor, this.#settle(resolve, reject));
    });
  }

  truncate(length: number): Promise<void> {
    return new Promise((resolve, reject) => {
      fs.ftruncate(this.#descriptor, length, this.#settle(resolve, reject));
    });
  }

  size(): Promise<number> {
    return new Promise((resolve, reject) => {
      fs.fstat(this.#descriptor, (error, stats) => (error ? reject(error) : resolve(stats.size)));
    });
  }

  setAccess(access: FileAccess): Promise<boolean> {
    return setAccess(this.#descriptor, access);
  }

  close(): Promise<void> {
    return new Promise((resolve, reject) => {
      fs.close(this.#descriptor, (error) => (error ? reject(error) : resolve()));
    });
  }

  /**
   * Adds the path to errors, because Node's errors for open descriptors do not contain the path.
   */
  #settle(resolve: () => void, reject: (error: Error) => void): Done {
    return (error) => (error ? reject(withPath(error, this.path)) : resolve());
  }

  #readSome(buffer: Buffer, offset: number, position: number): Promise<number> {
    return new Promise((resolve, reject) => {
      fs.read(this.#descriptor, buffer, offset, buffer.length - offset, position, (error, count) =>
        error ? reject(withPath(error, this.path)) : resolve(count),
      );
    });
  }
}

function withPath(error: NodeJS.ErrnoException, path: string): NodeJS.ErrnoException {
  error.path ??= path;
  return error;
}

/** Maximum number of buffers in one writev call (IOV_MAX on Linux). */
const MAX_VECTORS = 1024;

type Done = (error: NodeJS.ErrnoException | null) => void;

/**
 * Writes all buffers. The system may write only a part, so the rest is written with further calls.
 */
function writeAll(
  descriptor: number,
  buffers: readonly Uint8Array[],
  position: number,
  done: Done,
): void {
  const first = buffers[0];
  if (first === undefined) {
    done(null);
  } else if (buffers.length === 1) {
    fs.write(descriptor, first, 0, first.length, position, (error, written) => {
      if (error) done(error);
      else if (written === first.length) done(null);
      else writeAll(descriptor, [first.subarray(written)], position + written, done);
    });
  } else {
    const batch = buffers.slice(0, MAX_VECTORS);
    fs.writev(descriptor, batch, position, (error, written) => {
      if (error) done(error);
      else writeAll(descriptor, dropBytes(buffers, written), position + written, done);
    });
  }
}

/** Returns `buffers` without their first `count` bytes. */
function dropBytes(buffers: readonly Uint8Array[], count: number): Uint8Array[] {
  const rest: Uint8Array[] = [];
  let drop = count;
  for (const buffer of buffers) {
    if (drop >= buffer.length) drop -= buffer.length;
    else {
      rest.push(drop === 0 ? buffer : buffer.subarray(drop));
      drop = 0;
    }
  }
  return rest;
}

function openDescriptor(path: string, options: OpenOptions): Promise<number> {
  return new Promise((resolve, reject) => {
    fs.open(path, openFlags(options), options.mode ?? DEFAULT_FILE_MODE, (error, descriptor) =>
      error ? reject(error) : resolve(descriptor),
    );
  });
}

function openFlags(options: OpenOptions): number {
  const { O_RDONLY, O_WRONLY, O_RDWR, O_CREAT, O_EXCL, O_TRUNC } = fs.constants;
  let flags = options.write ? (options.read ? O_RDWR : O_WRONLY) : O_RDONLY;
  if (options.create || options.exclusive) flags |= O_CREAT;
  if (options.exclusive) flags |= O_EXCL;
  if (options.durableWrites && HAS_DURABLE_WRITES) flags |= fs.constants.O_DSYNC;
  if (options.truncate) flags |= O_TRUNC;
  if (options.refusesLink) flags |= fs.constants.O_NOFOLLOW ?? 0;
  return flags;
}

function fileStat(stats: fs.Stats): FileStat {
  return {
    size: stats.size,
    isDirectory: stats.isDirectory(),
    mode: stats.mode & PERMISSION_BITS,
  };
}
