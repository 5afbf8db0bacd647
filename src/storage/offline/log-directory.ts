import { join } from 'node:path';
import type { FileHandle, Fs } from '../../base/platform/files/fs.js';
import { withOpenFile } from '../../base/platform/files/whole-file.js';
import { sleep } from '../../base/platform/time/real-timers.js';
import { SnapError } from '../snap/snap-error.js';
import { decodeSnapshotFile, type RaftSnapshot } from '../snap/snapshot-file.js';
import type { SegmentFiles } from '../wal/record-reader.js';
import { WalError } from '../wal/wal-error.js';

/*
 * Finds and reads the log files and the `.snap` files of a data directory. The member may be
 * running meanwhile, so a file can be removed, or be half written, while a tool reads it.
 */

/**
 * How many files of a log stay open between passes over it. Further ones are opened for each pass.
 */
const MAX_KEPT_OPEN = 64;
const MAX_SNAPSHOT_BYTES = 2 ** 31 - 1;
/** How long to wait until an ongoing write is complete, in milliseconds. */
const SETTLE_MILLIS = 20;
const MAX_ATTEMPTS = 3;

export function walDirectoryOf(dataDirectory: string): string {
  return join(dataDirectory, 'member', 'wal');
}

export function snapDirectoryOf(dataDirectory: string): string {
  return join(dataDirectory, 'member', 'snap');
}

/**
 * Reads a `.snap` file. Unlike a starting member, this function does not rename a broken file.
 * @throws SnapError, ErrnoException
 */
export async function readSnapshotFile(fs: Fs, path: string): Promise<RaftSnapshot> {
  return withOpenFile(fs, path, { read: true }, async (file) => {
    const bytes = await file.read(0, Math.min(await file.size(), MAX_SNAPSHOT_BYTES));
    return decodeSnapshotFile(bytes, path);
  });
}

/**
 * Returns the names of the `.snap` files in a directory, newest first.
 * @throws ErrnoException
 */
export async function snapshotNames(fs: Fs, directory: string): Promise<string[]> {
  const names = await fs.readDirectory(directory);
  return names.filter((name) => name.endsWith('.snap')).reverse();
}

/**
 * Returns the newest readable snapshot, or undefined if there is none.
 * @throws ErrnoException
 */
export async function newestSnapshot(fs: Fs, directory: string): Promise<RaftSnapshot | undefined> {
  for (const name of await snapshotNames(fs, directory)) {
    try {
      return await readSnapshotFile(fs, join(directory, name));
    } catch (error) {
      if (!(error instanceof SnapError)) throw error;
    }
  }
  return undefined;
}

/**
 * Keeps files open between passes over a log, because a running member may remove old segments
 * meanwhile.
 */
export class KeptSegments implements SegmentFiles {
  readonly #fs: SegmentFiles;
  readonly #files = new Map<string, FileHandle>();

  constructor(fs: SegmentFiles) {
    this.#fs = fs;
  }

  async open(path: string, options: Parameters<Fs['open']>[1]): Promise<FileHandle> {
    const kept = this.#files.get(path) ?? (await this.#fs.open(path, options));
    if (!this.#files.has(path)) {
      if (this.#files.size >= MAX_KEPT_OPEN) return kept;
      this.#files.set(path, kept);
    }
    return new LentFile(kept);
  }

  async close(): Promise<void> {
    const files = [...this.#files.values()];
    this.#files.clear();
    await Promise.all(files.map((file) => file.close()));
  }
}

/** A read-only file. `close` does nothing, because {@link KeptSegments} closes the file. */
class LentFile implements FileHandle {
  readonly path: string;
  readonly #file: FileHandle;

  constructor(file: FileHandle) {
    this.path = file.path;
    this.#file = file;
  }

  read(position: number, length: number, memory?: Buffer): Promise<Buffer> {
    return this.#file.read(position, length, memory);
  }

  size(): Promise<number> {
    return this.#file.size();
  }

  async close(): Promise<void> {}

  write(): Promise<void> {
    return this.#refuse();
  }

  datasync(): Promise<void> {
    return this.#refuse();
  }

  sync(): Promise<void> {
    return this.#refuse();
  }

  truncate(): Promise<void> {
    return this.#refuse();
  }

  #refuse(): Promise<never> {
    return Promise.reject(new Error(`${this.path} was opened for reading`));
  }
}

/**
 * Reads files that a running member may be writing. Retries `work` after a WalError, because the
 * error may be transient: a write is not visible all at once, and the record of a snapshot is
 * written after its file. Gives up if the error occurs twice in the same place, and calls `work` at
 * most {@link MAX_ATTEMPTS} times.
 * @throws the last error of `work`
 */
export async function readSettled<T>(work: () => Promise<T>): Promise<T> {
  let earlier: WalError | undefined;
  for (let attempt = 1; ; attempt++) {
    try {
      return await work();
    } catch (error) {
      if (!(error instanceof WalError) || attempt === MAX_ATTEMPTS) throw error;
      if (earlier !== undefined && isSameFault(earlier, error)) throw error;
      earlier = error;
      await sleep(SETTLE_MILLIS);
    }
  }
}

function isSameFault(left: WalError, right: WalError): boolean {
  return left.fault === right.fault && left.file === right.file && left.offset === right.offset;
}
