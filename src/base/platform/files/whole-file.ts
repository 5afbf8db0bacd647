import { dirname } from 'node:path';
import { errnoError, isErrno, isSystemError } from '../errno.js';
import type { FileAccess, FileHandle, Fs, Hold, OpenOptions } from './fs.js';
import { guardFile, isInGuardedDirectory } from './room.js';
import { newPartPath } from './temporary-names.js';
import { Writeback } from './writeback.js';

const PRIVATE = 0o600;
const OWNER_BITS = 0o700;

/** Opens a file for the time of `work`. */
export async function withOpenFile<T>(
  fs: Fs,
  path: string,
  options: OpenOptions,
  work: (file: FileHandle) => Promise<T>,
): Promise<T> {
  const file = await fs.open(path, options);
  try {
    return await work(file);
  } finally {
    await file.close();
  }
}

/** Reads a small file, which may be a pipe, or its first `maxBytes`. */
export async function readWhole(fs: Fs, path: string, maxBytes?: number): Promise<Buffer> {
  const piped = fs.readPipe && (await fs.readPipe(path));
  return piped ?? readBytes(fs, path, maxBytes);
}

/** Reads a small regular file, or the first `maxBytes` of any. */
export async function readBytes(fs: Fs, path: string, maxBytes?: number): Promise<Buffer> {
  return withOpenFile(fs, path, { read: true }, async (file) => {
    return await file.read(0, maxBytes ?? (await file.size()));
  });
}

export interface WholeFileOptions {
  /**
   * Only for a file without data or keys, which others must read: its permissions before the umask
   * is applied. If it replaces a file, it gets that one's.
   */
  readonly sharedMode?: number | undefined;
  /** Fail with EEXIST if anything has the name, at the start or at the end. */
  readonly isNew?: boolean;
  /** Owner and mode of the file. Default: the owner of the file that it replaces, alone. */
  readonly access?: FileAccess;
  /** Fail with EPERM if the file cannot get that owner. Default: `onWarning` is called. */
  readonly needsOwner?: boolean;
  /** The temporary name, for a caller that makes unique names and removes abandoned files itself. */
  readonly partPath?: string;
  /** Fail with a `NoRoomError` before the disk is full. For backups and other large files. */
  readonly leavesRoom?: boolean;
  readonly onWarning?: ((warning: string) => void) | undefined;
}

/**
 * The way to write a file. The bytes go to a hidden file of this writer's own, which gets the final
 * name when it is complete and durable. So readers, a second writer, and whoever looks after a
 * crash find the whole old file or a whole new one.
 *
 * - Only its owner can read it, even if it replaces a file that others could read.
 * - A replaced file keeps its owner, and a symbolic link keeps pointing to it.
 * - A pipe, a device or a name such as /dev/stdout is written to, and never replaced.
 * - The hidden file is removed when the process ends. After SIGKILL the next writer removes it.
 *
 * All methods reject with an `ErrnoException`.
 */
export class WholeFile {
  /** The open file. A stream ignores positions and cannot be read. */
  readonly handle: FileHandle;
  /** Whether the bytes go straight to a pipe or a device, and so cannot be taken back. */
  readonly isStream: boolean;
  /** Where the bytes are until `publish`. */
  readonly partPath: string;
  readonly #fs: Fs;
  readonly #path: string;
  readonly #options: WholeFileOptions;
  readonly #keepAtExit: (() => void) | undefined;
  readonly #hold: Hold | undefined;
  readonly #writeback: Writeback;
  #size = 0;
  #closed: Promise<void> | undefined;

  private constructor(
    fs: Fs,
    path: string,
    handle: FileHandle,
    options: WholeFileOptions,
    hold?: Hold,
  ) {
    this.#fs = fs;
    this.#path = path;
    this.#options = options;
    this.handle = handle;
    this.partPath = hold?.path ?? handle.path;
    this.#hold = hold;
    this.#writeback = new Writeback(handle);
    this.isStream = handle.path === path;
    const isOurs = !this.isStream && options.partPath === undefined;
    this.#keepAtExit = isOurs ? fs.removeAtExit?.(this.partPath) : undefined;
  }

  /** For a named pipe, this waits for a reader. The caller ends with `publish` or `discard`. */
  static async create(fs: Fs, path: string, options: WholeFileOptions = {}): Promise<WholeFile> {
    const existing = await fs.stat(path);
    if (existing !== undefined && options.isNew) throw errnoError('EEXIST', 'open', path);
    if (existing?.isDirectory) throw errnoError('EISDIR', 'open', path);
    const place = (await fs.placeOf?.(path)) ?? { path };
    if ('openStream' in place) return new WholeFile(fs, path, await place.openStream(), options);
    const { partPath, sharedMode, leavesRoom } = options;
    const directory = dirname(place.path);
    if (partPath === undefined) await fs.removeLeftovers?.(directory);
    const access =
      options.access ?? (sharedMode === undefined ? ownerAlone(place.access) : place.access);
    const handle = await fs
      .open(partPath ?? newPartPath(place.path), {
        read: true,
        write: true,
        exclusive: true,
        mode: access === undefined ? (sharedMode ?? PRIVATE) : PRIVATE,
      })
      .catch(renamingError(path));
    const isGuarded = isInGuardedDirectory(handle.path);
    if (leavesRoom && !isGuarded) guardFile(fs, handle);
    const settings = { ...options, ...(access && { access }) };
    const file = (hold?: Hold) => new WholeFile(fs, place.path, handle, settings, hold);
    if (partPath !== undefined || isGuarded) return file();
    const cancelRemoval = fs.removeAtExit?.(handle.path);
    const prepare = async (): Promise<Hold | undefined> => {
      await fs.removeLeftovers?.(directory, handle.path);
      // Large leftovers would fill the disk, so they must go at once, also in a new container.
      return leavesRoom ? fs.hold?.(handle.path) : undefined;
    };
    return prepare()
      .finally(cancelRemoval)
      .then(file, async (error: unknown) => {
        await file().discard();
        return renamingError(path)(error);
      });
  }

  /** Appends bytes. Wait for one call before the next. */
  async write(buffers: readonly Uint8Array[]): Promise<void> {
    const position = this.#size;
    for (const buffer of buffers) this.#size += buffer.length;
    await this.handle.write(buffers, position).catch(renamingError(this.#path));
    if (this.isStream) return;
    await this.#writeback.wrote(this.#size - position).catch(renamingError(this.#path));
  }

  /** Makes the file durable and gives it its name. After a failure, call `discard`. */
  async publish(): Promise<void> {
    try {
      // After a kill, this user's next run removes only this user's files. So the long wait for the
      // disk comes before the file changes hands.
      const owner = this.#options.access?.uid;
      if (owner !== undefined && owner !== process.geteuid?.()) await this.handle.datasync();
      await giveAccess(this.handle, this.#path, this.#options);
      await this.#writeback.finish();
      await this.#close();
      if (!this.isStream) await moveIntoPlace(this.#fs, this.partPath, this.#path, this.#options);
      this.#keepAtExit?.();
      this.#hold?.release();
    } catch (error) {
      renamingError(this.#path)(error);
    }
  }

  /** Removes what was written. Does nothing after `publish`. */
  async discard(): Promise<void> {
    await this.#writeback.settled();
    // A network file system repeats a failed write's error here, when the bytes no longer matter.
    await Promise.allSettled([this.#close()]);
    this.#hold?.release();
    if (!this.isStream) await removeIfPresent(this.#fs, this.partPath);
    this.#keepAtExit?.();
  }

  #close(): Promise<void> {
    this.#closed ??= this.handle.close();
    return this.#closed;
  }
}

/** Publishes the {@link WholeFile} that `fill` writes, or discards it if `fill` fails. */
export async function withWholeFile<T>(
  fs: Fs,
  path: string,
  options: WholeFileOptions,
  fill: (file: WholeFile) => Promise<T>,
): Promise<T> {
  const file = await WholeFile.create(fs, path, options);
  try {
    const result = await fill(file);
    await file.publish();
    return result;
  } catch (error) {
    await file.discard();
    throw error;
  }
}

/** Writes a small {@link WholeFile}. */
export function replaceFile(
  fs: Fs,
  path: string,
  content: string | Uint8Array,
  options: WholeFileOptions = {},
): Promise<void> {
  const bytes = typeof content === 'string' ? Buffer.from(content) : content;
  return withWholeFile(fs, path, options, (file) => file.write([bytes]));
}

/**
 * Gives its final name to a complete file that other code has written on the same file system, as
 * {@link WholeFile.publish} does. After a failure the caller removes `written`.
 */
export async function publishFile(
  fs: Fs,
  written: string,
  path: string,
  options: Omit<WholeFileOptions, 'sharedMode' | 'partPath' | 'access'> = {},
): Promise<void> {
  const place = await fs.placeOf?.(path);
  const access = place !== undefined && 'access' in place ? ownerAlone(place.access) : undefined;
  const opening = { read: true, write: true, refusesLink: true };
  await withOpenFile(fs, written, opening, async (handle) => {
    await giveAccess(handle, path, { ...options, ...(access && { access }) });
    await handle.sync();
  });
  await moveIntoPlace(fs, written, path, options);
}

/** Returns false if the file did not exist. */
export async function removeIfPresent(fs: Fs, path: string): Promise<boolean> {
  try {
    await fs.remove(path);
    return true;
  } catch (error) {
    if (isErrno(error, 'ENOENT')) return false;
    throw error;
  }
}

function ownerAlone(access: FileAccess | undefined): FileAccess | undefined {
  return access && { ...access, mode: access.mode & OWNER_BITS };
}

async function giveAccess(
  handle: FileHandle,
  path: string,
  { access, needsOwner, onWarning }: WholeFileOptions,
): Promise<void> {
  if (access === undefined || (await handle.setAccess?.(access)) !== false) return;
  if (needsOwner) throw errnoError('EPERM', 'chown', path);
  onWarning?.(`${path} no longer belongs to ${access.uid}:${access.gid}; only root can keep that`);
}

async function moveIntoPlace(
  fs: Fs,
  from: string,
  to: string,
  { isNew }: WholeFileOptions,
): Promise<void> {
  await (isNew ? renameToNew(fs, from, to) : fs.rename(from, to));
  await fs.syncDirectory(dirname(to)).catch((error: unknown) => {
    // A directory that users may write to and not read cannot be opened for a sync.
    if (!isErrno(error, 'EACCES')) throw error;
  });
}

/** Unlike a rename, a hard link fails if the name exists. Without hard links, a look must do. */
async function renameToNew(fs: Fs, from: string, to: string): Promise<void> {
  try {
    await fs.link(from, to);
  } catch (error) {
    if (!isSystemError(error)) throw error;
    if (isErrno(error, 'EEXIST') || (await fs.stat(to)) !== undefined) {
      throw errnoError('EEXIST', 'open', to);
    }
    return fs.rename(from, to);
  }
  await fs.remove(from);
}

/** Makes a system error name the file that the user knows, in place of the hidden one. */
function renamingError(path: string): (error: unknown) => never {
  return (error) => {
    if (isSystemError(error) && error.path !== undefined) {
      error.message = error.message.replace(`'${error.path}'`, () => `'${path}'`);
      error.path = path;
    }
    throw error;
  };
}

/** False also if the system refuses to tell. Whoever opens the path next reports that. */
export async function isKnownDirectory(fs: Fs, path: string): Promise<boolean> {
  try {
    return (await fs.stat(path))?.isDirectory === true;
  } catch (error) {
    if (isSystemError(error)) return false;
    throw error;
  }
}
