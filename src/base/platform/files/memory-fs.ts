import { posix } from 'node:path';
import { errnoError } from '../errno.js';
import type { FileHandle, FileStat, Fs, OpenOptions } from './fs.js';
import { MemoryDirectory, type MemoryNode } from './memory-directory.js';
import { MemoryFile } from './memory-file.js';
import { withSlashes } from './paths.js';

/** The operations that a simulated disk can delay or make fail. */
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

const DEFAULT_FILE_MODE = 0o600;
const DEFAULT_DIRECTORY_MODE = 0o777;

/**
 * A file system in the memory of this process.
 *
 * Paths have the separators of this system; a relative path starts at the root. Moving a file to
 * another directory is not atomic.
 */
export class MemoryFs implements Fs {
  protected root: MemoryDirectory = this.newDirectory(DEFAULT_DIRECTORY_MODE);

  open(path: string, options: OpenOptions): Promise<FileHandle> {
    return this.perform('open', path, () => {
      const { directory, name } = this.#parentOf(path, 'open');
      let node = directory.entries.get(name);
      if (node instanceof MemoryDirectory) throw errnoError('EISDIR', 'open', path);
      if (node !== undefined && options.exclusive) throw errnoError('EEXIST', 'open', path);
      if (node === undefined) {
        if (!options.create && !options.exclusive) throw errnoError('ENOENT', 'open', path);
        node = this.newFile(options.mode ?? DEFAULT_FILE_MODE);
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
      let directory: MemoryDirectory = this.root;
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
        const made = this.newDirectory(options.mode ?? DEFAULT_DIRECTORY_MODE);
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

  /** @internal Runs an operation. A simulated disk overrides this to delay it or make it fail. */
  async perform<T>(_operation: FsOperation, _path: string, effect: () => T): Promise<T> {
    return effect();
  }

  /** @internal Returns how many of `length` bytes at `position` of a file fit on the disk. */
  room(_file: MemoryFile, _position: number, length: number): number {
    return length;
  }

  protected newFile(mode: number): MemoryFile {
    return new MemoryFile(mode);
  }

  protected newDirectory(mode: number): MemoryDirectory {
    return new MemoryDirectory(mode);
  }

  #find(path: string): MemoryNode | undefined {
    let node: MemoryNode | undefined = this.root;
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
        const room = this.#fs.room(this.#file, at, bytes.length);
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
}

function partsOf(path: string): string[] {
  return posix
    .normalize(`/${withSlashes(path)}`)
    .split('/')
    .filter(Boolean);
}
