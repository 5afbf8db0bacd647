import { posix } from 'node:path';
import { errnoError } from '../errno.js';
import type { Random } from '../random/random.js';
import type { FileHandle, FileStat, Fs, OpenOptions } from './fs.js';
import { MemoryDirectory, type MemoryNode } from './memory-directory.js';
import { type CrashMode, MemoryFile, PAGE_SIZE } from './memory-file.js';

export type { CrashMode } from './memory-file.js';

/**
 * Operations that {@link MemoryFs.failNext} can make fail and that {@link MemoryFsOptions.pace} can
 * delay.
 */
export type FsOperation =
  | 'open'
  | 'read'
  | 'write'
  | 'sync'
  | 'truncate'
  | 'close'
  | 'readDirectory'
  | 'makeDirectory'
  | 'rename'
  | 'link'
  | 'remove'
  | 'stat'
  | 'syncDirectory';

export interface MemoryFsOptions {
  /**
   * Whether to record unsynced changes. False saves memory and time, but {@link MemoryFs.crash}
   * then loses nothing. Default true.
   */
  readonly tracked?: boolean;
  /**
   * Awaited before each operation takes effect, so that a simulator can decide how long the
   * operation takes.
   */
  readonly pace?: (operation: FsOperation, path: string) => Promise<void>;
}

/** An error to inject into a later operation. */
export interface InjectedError {
  readonly operation: FsOperation;
  /** The error code, such as `EIO` or `ENOSPC`. */
  readonly code: string;
  /** Number of matching operations that succeed first. Default 0. */
  readonly skip?: number;
  /** Affect only paths that contain this text. */
  readonly pathContains?: string;
}

const DEFAULT_FILE_MODE = 0o600;
const DEFAULT_DIRECTORY_MODE = 0o777;

/**
 * An in-memory disk that can simulate a power failure. The contents of a file become durable when
 * the file is synced. The name of a file or directory becomes durable when its parent directory is
 * synced.
 *
 * Paths are POSIX paths; a relative path starts at the root. Moving a file to another directory is
 * not atomic.
 */
export class MemoryFs implements Fs {
  readonly #options: MemoryFsOptions;
  readonly #tracked: boolean;
  #root: MemoryDirectory;
  #dead = false;
  #capacity = Number.POSITIVE_INFINITY;
  readonly #injected: { error: InjectedError; skip: number }[] = [];

  constructor(options: MemoryFsOptions = {}) {
    this.#options = options;
    this.#tracked = options.tracked ?? true;
    this.#root = new MemoryDirectory(DEFAULT_DIRECTORY_MODE, this.#tracked);
  }

  /**
   * Simulates a power failure. This file system and its open files then fail with EIO. Returns a
   * file system with the data that survived.
   */
  crash(random: Random, mode: CrashMode): MemoryFs {
    this.#dead = true;
    const survivor = new MemoryFs(this.#options);
    survivor.#root = this.#root.afterCrash(random, mode);
    survivor.#capacity = this.#capacity;
    return survivor;
  }

  /** Makes the next matching operation fail once with a system error. */
  failNext(error: InjectedError): void {
    this.#injected.push({ error, skip: error.skip ?? 0 });
  }

  /**
   * Limits the free space to `bytes` from now on. A write that needs more fails with ENOSPC after
   * writing the part that fits.
   */
  limitSpace(bytes: number): void {
    this.#capacity = this.usedBytes() + bytes;
  }

  /** Memory used by file contents, in bytes. */
  usedBytes(): number {
    return allocatedUnder(this.#root);
  }

  open(path: string, options: OpenOptions): Promise<FileHandle> {
    return this.perform('open', path, () => {
      const { directory, name } = this.#parentOf(path, 'open');
      let node = directory.entries.get(name);
      if (node instanceof MemoryDirectory) throw errnoError('EISDIR', 'open', path);
      if (node !== undefined && options.exclusive) throw errnoError('EEXIST', 'open', path);
      if (node === undefined) {
        if (!options.create && !options.exclusive) throw errnoError('ENOENT', 'open', path);
        node = new MemoryFile(options.mode ?? DEFAULT_FILE_MODE, this.#tracked);
        directory.change([[name, node]]);
      } else if (options.truncate) {
        node.truncate(0);
      }
      return new MemoryFileHandle(this, path, node, options);
    });
  }

  readDirectory(path: string): Promise<string[]> {
    return this.perform('readDirectory', path, () => {
      const names = [...this.#directory(path, 'scandir').entries.keys()];
      return names.sort((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
    });
  }

  makeDirectory(path: string, options: { recursive?: boolean; mode?: number } = {}): Promise<void> {
    return this.perform('makeDirectory', path, () => {
      const parts = partsOf(path);
      let directory = this.#root;
      for (const [depth, part] of parts.entries()) {
        const last = depth === parts.length - 1;
        const node = directory.entries.get(part);
        if (node instanceof MemoryFile)
          throw errnoError(last ? 'EEXIST' : 'ENOTDIR', 'mkdir', path);
        if (node !== undefined) {
          if (last && !options.recursive) throw errnoError('EEXIST', 'mkdir', path);
          directory = node;
          continue;
        }
        if (!last && !options.recursive) throw errnoError('ENOENT', 'mkdir', path);
        const made = new MemoryDirectory(options.mode ?? DEFAULT_DIRECTORY_MODE, this.#tracked);
        directory.change([[part, made]]);
        directory = made;
      }
    });
  }

  rename(from: string, to: string): Promise<void> {
    return this.perform('rename', from, () => {
      const source = this.#parentOf(from, 'rename');
      const target = this.#parentOf(to, 'rename');
      const node = source.directory.entries.get(source.name);
      if (node === undefined) throw errnoError('ENOENT', 'rename', from);
      const replaced = target.directory.entries.get(target.name);
      if (replaced === node) return;
      if (replaced instanceof MemoryDirectory) {
        if (node instanceof MemoryFile) throw errnoError('EISDIR', 'rename', to);
        if (replaced.entries.size > 0) throw errnoError('ENOTEMPTY', 'rename', to);
      } else if (replaced !== undefined && node instanceof MemoryDirectory) {
        throw errnoError('ENOTDIR', 'rename', to);
      }
      if (source.directory === target.directory) {
        source.directory.change([
          [source.name, undefined],
          [target.name, node],
        ]);
      } else {
        target.directory.change([[target.name, node]]);
        source.directory.change([[source.name, undefined]]);
      }
    });
  }

  link(from: string, to: string): Promise<void> {
    return this.perform('link', from, () => {
      const node = this.#find(from);
      const { directory, name } = this.#parentOf(to, 'link');
      if (node === undefined) throw errnoError('ENOENT', 'link', from);
      if (node instanceof MemoryDirectory) throw errnoError('EPERM', 'link', from);
      if (directory.entries.has(name)) throw errnoError('EEXIST', 'link', to);
      directory.change([[name, node]]);
    });
  }

  remove(path: string): Promise<void> {
    return this.perform('remove', path, () => {
      const { directory, name } = this.#parentOf(path, 'unlink');
      const node = directory.entries.get(name);
      if (node === undefined) throw errnoError('ENOENT', 'unlink', path);
      if (node instanceof MemoryDirectory) throw errnoError('EISDIR', 'unlink', path);
      directory.change([[name, undefined]]);
    });
  }

  removeTree(path: string): Promise<void> {
    return this.perform('remove', path, () => {
      if (this.#find(path) === undefined) return;
      const { directory, name } = this.#parentOf(path, 'rm');
      directory.change([[name, undefined]]);
    });
  }

  stat(path: string): Promise<FileStat | undefined> {
    return this.perform('stat', path, () => {
      const node = this.#find(path);
      if (node === undefined) return undefined;
      const isDirectory = node instanceof MemoryDirectory;
      return { size: isDirectory ? 0 : node.size, isDirectory, mode: node.mode };
    });
  }

  syncDirectory(path: string): Promise<void> {
    return this.perform('syncDirectory', path, () => {
      this.#directory(path, 'fsync').sync();
    });
  }

  /**
   * @internal Runs an operation: waits for `pace`, checks for a crash and injected errors, and
   *   applies the effect. The checks and the effect happen in one synchronous step, so that no
   *   simulated crash can come between them.
   */
  async perform<T>(operation: FsOperation, path: string, effect: () => T): Promise<T> {
    if (this.#options.pace !== undefined) await this.#options.pace(operation, path);
    if (this.#dead) throw errnoError('EIO', operation, path);
    this.#throwInjected(operation, path);
    return effect();
  }

  /** @internal Free space in bytes. */
  freeBytes(): number {
    return this.#capacity === Number.POSITIVE_INFINITY
      ? this.#capacity
      : this.#capacity - this.usedBytes();
  }

  #throwInjected(operation: FsOperation, path: string): void {
    for (const [at, pending] of this.#injected.entries()) {
      const { error } = pending;
      if (error.operation !== operation || !path.includes(error.pathContains ?? '')) continue;
      if (pending.skip-- > 0) continue;
      this.#injected.splice(at, 1);
      throw errnoError(error.code, operation, path);
    }
  }

  #find(path: string): MemoryNode | undefined {
    let node: MemoryNode | undefined = this.#root;
    for (const part of partsOf(path)) {
      if (!(node instanceof MemoryDirectory)) return undefined;
      node = node.entries.get(part);
    }
    return node;
  }

  #directory(path: string, syscall: string): MemoryDirectory {
    const node = this.#find(path);
    if (node === undefined) throw errnoError('ENOENT', syscall, path);
    if (node instanceof MemoryFile) throw errnoError('ENOTDIR', syscall, path);
    return node;
  }

  #parentOf(path: string, syscall: string): { directory: MemoryDirectory; name: string } {
    const parts = partsOf(path);
    const name = parts.pop();
    if (name === undefined) throw errnoError('EISDIR', syscall, path);
    return { directory: this.#directory(parts.join('/'), syscall), name };
  }
}

class MemoryFileHandle implements FileHandle {
  readonly path: string;
  readonly #fs: MemoryFs;
  readonly #file: MemoryFile;
  readonly #options: OpenOptions;
  #closed = false;

  constructor(fs: MemoryFs, path: string, file: MemoryFile, options: OpenOptions) {
    this.#fs = fs;
    this.path = path;
    this.#file = file;
    this.#options = options;
  }

  read(position: number, length: number): Promise<Buffer> {
    return this.#perform('read', () => {
      if (this.#options.write && !this.#options.read) throw errnoError('EBADF', 'read', this.path);
      return this.#file.read(position, length);
    });
  }

  async write(buffers: readonly Uint8Array[], position: number): Promise<void> {
    await this.#perform('write', () => {
      if (!this.#options.write) throw errnoError('EBADF', 'write', this.path);
      let at = position;
      for (const bytes of buffers) {
        const room = this.#room(at, bytes.length);
        this.#file.write(at, bytes.subarray(0, room));
        if (room < bytes.length) throw errnoError('ENOSPC', 'write', this.path);
        at += bytes.length;
      }
    });
    if (this.#options.durableWrites) await this.datasync();
  }

  datasync(): Promise<void> {
    return this.#perform('sync', () => this.#file.sync());
  }

  sync(): Promise<void> {
    return this.datasync();
  }

  truncate(length: number): Promise<void> {
    return this.#perform('truncate', () => {
      if (!this.#options.write) throw errnoError('EINVAL', 'ftruncate', this.path);
      this.#file.truncate(length);
    });
  }

  size(): Promise<number> {
    return this.#perform('stat', () => this.#file.size);
  }

  close(): Promise<void> {
    return this.#perform('close', () => {
      this.#closed = true;
    });
  }

  #perform<T>(operation: FsOperation, effect: () => T): Promise<T> {
    return this.#fs.perform(operation, this.path, () => {
      if (this.#closed) throw errnoError('EBADF', operation, this.path);
      return effect();
    });
  }

  /** Returns how many of `length` bytes at `position` fit on the disk. */
  #room(position: number, length: number): number {
    let room = this.#fs.freeBytes();
    if (room >= this.#file.growth(position, position + length)) return length;
    let fits = 0;
    while (fits < length) {
      const next = Math.min(length, fits + PAGE_SIZE - ((position + fits) % PAGE_SIZE));
      const growth = this.#file.growth(position + fits, position + next);
      if (growth > room) break;
      room -= growth;
      fits = next;
    }
    return fits;
  }
}

function partsOf(path: string): string[] {
  return posix.normalize(`/${path}`).split('/').filter(Boolean);
}

function allocatedUnder(directory: MemoryDirectory): number {
  let bytes = 0;
  for (const node of directory.entries.values()) {
    bytes += node instanceof MemoryFile ? node.allocated : allocatedUnder(node);
  }
  return bytes;
}
