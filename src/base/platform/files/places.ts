import * as fs from 'node:fs';
import { lstat, readlink, realpath, stat, symlink } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { errnoError, isErrno } from '../errno.js';
import type { FileAccess, FileHandle, FilePlace } from './fs.js';

/*
 * What a name that a user gives stands for: a regular file, perhaps behind symbolic links, or a
 * stream. A stream is a pipe, a device, or a descriptor of this process such as /dev/stdout.
 */

/** Linux gives up after as many symbolic links in one path. */
export const MAX_LINKS = 40;
const STICKY = 0o1000;
const PERMISSIONS = 0o777;
const GROUP_PERMISSIONS = 0o070;
const READ_BYTES = 1024 * 1024;
/** The pause before a descriptor in non-blocking mode is tried again. */
const RETRY_MILLIS = 2;
const STDIN = 0;
const STDOUT = 1;

/** See {@link Fs.placeOf}. */
export async function placeOf(path: string): Promise<FilePlace> {
  const end = await followLinks(path);
  if (typeof end === 'number') return { openStream: async () => new Stream(path, end, false) };
  if (isStreamKind(end.stats)) {
    const open = () => promisify(fs.open)(end.path, fs.constants.O_WRONLY);
    return { openStream: async () => new Stream(path, await open(), true) };
  }
  if (end.stats?.isFile() !== true || (await isPlanted(end.path, end.stats))) {
    return { path: end.path };
  }
  const { uid, gid, mode } = end.stats;
  return { path: end.path, access: { uid, gid, mode: mode & PERMISSIONS } };
}

/** Whether what is written to `path` and to standard output would end up in one place. */
export async function isStandardOutput(path: string): Promise<boolean> {
  return (await followLinks(path).catch(() => undefined)) === STDOUT;
}

/** Whether `path` can be read only once: a stream, or `-` for standard input. */
export async function isReadOnce(path: string): Promise<boolean> {
  // Whoever opens a path that cannot be examined reports the reason.
  const stats = await stat(path).catch(() => undefined);
  return stats === undefined ? path === '-' : isStreamKind(stats);
}

/** Returns when a file was last written, also one on standard input; undefined for a stream. */
export async function modifiedMillisOf(path: string): Promise<number | undefined> {
  const stats = await (path === '-' ? promisify(fs.fstat)(STDIN) : stat(path));
  return stats.isFile() ? stats.mtimeMs : undefined;
}

/**
 * Reads a path for which {@link isReadOnce} holds.
 * @throws ErrnoException
 */
export async function* readStream(path: string): AsyncGenerator<Buffer> {
  const end = path === '-' ? STDIN : await followLinks(path);
  const descriptor = typeof end === 'number' ? end : await promisify(fs.open)(path, 'r');
  try {
    for (let isAtEnd = false; !isAtEnd;) {
      const chunk = Buffer.allocUnsafe(READ_BYTES);
      let filled = 0;
      while (filled < chunk.length && !isAtEnd) {
        const count = await transfer(path, (done) =>
          fs.read(descriptor, chunk, filled, chunk.length - filled, null, done),
        );
        filled += count;
        isAtEnd = count === 0;
      }
      if (filled > 0) yield chunk.subarray(0, filled);
    }
  } finally {
    if (typeof end !== 'number') fs.closeSync(descriptor);
  }
}

/** See {@link FileHandle.setAccess}. */
export async function setAccess(descriptor: number, wanted: FileAccess): Promise<boolean> {
  const own = await promisify(fs.fstat)(descriptor);
  const chown = (uid: number) => isAllowed(promisify(fs.fchown)(descriptor, uid, wanted.gid));
  const hasGroup = own.gid === wanted.gid || (await chown(own.uid));
  // The rights of one group must not pass to another.
  const mode = hasGroup ? wanted.mode : wanted.mode & ~GROUP_PERMISSIONS;
  // A file system that refuses this gives all of its files the same mode.
  if ((own.mode & PERMISSIONS) !== mode) await isAllowed(promisify(fs.fchmod)(descriptor, mode));
  return own.uid === wanted.uid ? hasGroup || mode === wanted.mode : chown(wanted.uid);
}

/** Returns whether this user may make a change of owner or mode. */
export async function isAllowed(change: Promise<void>): Promise<boolean> {
  try {
    await change;
    return true;
  } catch (error) {
    // EINVAL: the id does not exist in this user namespace.
    if (isErrno(error, 'EPERM', 'EACCES', 'EINVAL', 'ENOTSUP', 'ENOSYS')) return false;
    throw error;
  }
}

function isStreamKind(stats: fs.Stats | undefined): boolean {
  return stats !== undefined && !stats.isFile() && !stats.isDirectory() && !stats.isSymbolicLink();
}

/** Returns a descriptor of this process, or the last path and what is there. */
async function followLinks(
  start: string,
): Promise<number | { path: string; stats: fs.Stats | undefined }> {
  let path = start;
  for (let links = 0; links < MAX_LINKS; links++) {
    const stats = await lstat(path).catch(unlessMissing);
    if (stats === undefined) return { path, stats };
    if (!stats.isSymbolicLink() && !/^\d+$/.test(basename(path))) return { path, stats };
    const directory = await realpath(dirname(path));
    if (/^(\/dev|\/proc\/\d+)\/fd$/.test(directory)) {
      if (directory === '/dev/fd' || directory === join(await realpath('/proc/self'), 'fd')) {
        return Number(basename(path));
      }
      // Another process's pipe, as in /proc/1/fd/1, has no name to follow.
      const target = await stat(path);
      if (isStreamKind(target)) return { path, stats: target };
    }
    if (!stats.isSymbolicLink()) return { path, stats };
    const next = resolve(directory, await readlink(path));
    if (!(await isTrusted(stats, next))) return { path, stats };
    path = next;
  }
  throw errnoError('ELOOP', 'open', start);
}

/** Another user's link must not direct this process into a directory that is not that user's. */
async function isTrusted({ uid }: fs.Stats, target: string): Promise<boolean> {
  if (isOursOrRoot(uid)) return true;
  return (await stat(dirname(target)).catch(unlessMissing))?.uid === uid;
}

/** In a directory such as /tmp, anybody could create the name first, to own what is saved there. */
async function isPlanted(path: string, { uid }: fs.Stats): Promise<boolean> {
  if (isOursOrRoot(uid)) return false;
  const directory = await stat(dirname(path));
  return (directory.mode & STICKY) !== 0 && directory.uid !== uid;
}

function isOursOrRoot(uid: number): boolean {
  return uid === 0 || uid === process.geteuid?.();
}

export function unlessMissing(error: unknown): undefined {
  if (!isErrno(error, 'ENOENT', 'ENOTDIR')) throw error;
}

type Transferred = (error: NodeJS.ErrnoException | null, count: number) => void;

/** Runs one read or write. A descriptor that another process shares may be in non-blocking mode. */
function transfer(path: string, call: (done: Transferred) => void): Promise<number> {
  return new Promise((resolve, reject) => {
    const done: Transferred = (error, count) => {
      if (error === null) resolve(count);
      else if (error.code === 'EAGAIN') setTimeout(call, RETRY_MILLIS, done);
      // Windows reports the end of a pipe as an error.
      else if (error.code === 'EOF') resolve(0);
      else reject(Object.assign(error, { path }));
    };
    call(done);
  });
}

/** A stream that is open for writing. */
class Stream implements FileHandle {
  readonly path: string;
  readonly #descriptor: number;
  readonly #isOwn: boolean;
  #written = 0;

  constructor(path: string, descriptor: number, isOwn: boolean) {
    this.path = path;
    this.#descriptor = descriptor;
    this.#isOwn = isOwn;
  }

  async write(buffers: readonly Uint8Array[], position: number): Promise<void> {
    if (position !== this.#written) throw errnoError('ESPIPE', 'write', this.path);
    const bytes = Buffer.concat(buffers);
    for (let at = 0; at < bytes.length;) {
      at += await transfer(this.path, (done) =>
        fs.write(this.#descriptor, bytes, at, bytes.length - at, null, done),
      );
    }
    this.#written += bytes.length;
  }

  /** Only a disk, or a file behind a descriptor, has anything to sync. */
  async sync(): Promise<void> {
    const stats = await promisify(fs.fstat)(this.#descriptor);
    if (stats.isFile() || stats.isBlockDevice()) await promisify(fs.fsync)(this.#descriptor);
  }

  datasync(): Promise<void> {
    return this.sync();
  }

  async size(): Promise<number> {
    return this.#written;
  }

  read(): Promise<Buffer> {
    return Promise.reject(errnoError('ESPIPE', 'read', this.path));
  }

  truncate(): Promise<void> {
    return Promise.reject(errnoError('ESPIPE', 'truncate', this.path));
  }

  async close(): Promise<void> {
    if (this.#isOwn) await promisify(fs.close)(this.#descriptor);
  }
}

/** Makes a symbolic link to a directory. On Windows it is a junction, which needs no privilege. */
export function linkDirectory(directory: string, link: string): Promise<void> {
  return symlink(resolve(directory), link, 'junction');
}
