import { isErrno, isSystemError } from '../../../base/platform/errno.js';
import { fileErrorText } from '../../../base/platform/files/file-error-text.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { WholeFile, type WholeFileOptions } from '../../../base/platform/files/whole-file.js';
import { SnapshotChecksum } from '../../../storage/snap/snapshot-checksum.js';

export { SnapshotChecksum };

/** Number of bytes that are collected before they are written. */
const WRITE_BYTES = 1024 * 1024;

/** Thrown if a snapshot could not be saved. The message is the same as in etcdctl. */
export class SnapshotSaveError extends Error {
  override readonly name = 'SnapshotSaveError';

  constructor(message: string, cause?: unknown) {
    super(message, cause === undefined ? {} : { cause });
  }
}

/**
 * Writes a snapshot as a {@link WholeFile}, which gets its name only if the checksum is correct.
 * After a failure the caller calls {@link SnapshotFile.discard}.
 */
export class SnapshotFile {
  readonly path: string;
  readonly partPath: string;
  readonly #file: WholeFile;
  readonly #checksum = new SnapshotChecksum();
  #waiting: Uint8Array[] = [];
  #waitingBytes = 0;
  #written = 0;
  /** The write in progress. More snapshot data is received in the meantime. */
  #writing: Promise<void> = Promise.resolve();

  private constructor(path: string, file: WholeFile) {
    this.path = path;
    this.partPath = file.partPath;
    this.#file = file;
  }

  /** @throws SnapshotSaveError */
  static async create(fs: Fs, path: string, options: WholeFileOptions = {}): Promise<SnapshotFile> {
    const file = await WholeFile.create(fs, path, options).catch((error: unknown) => {
      const name = isErrno(error, 'EISDIR') ? path : `${path}.part`;
      const text = fileErrorText('open', name, error);
      throw new SnapshotSaveError(`could not open ${name} (${text})`, error);
    });
    return new SnapshotFile(path, file);
  }

  /** The unfinished file as etcdctl's messages name it. */
  get #shownPath(): string {
    return this.#file.isStream ? this.path : `${this.path}.part`;
  }

  /** Number of bytes received. */
  get size(): number {
    return this.#written + this.#waitingBytes;
  }

  /** @throws SnapshotSaveError */
  async write(blob: Uint8Array): Promise<void> {
    this.#checksum.update(blob);
    this.#waiting.push(blob);
    this.#waitingBytes += blob.length;
    if (this.#waitingBytes >= WRITE_BYTES) await this.#flush();
  }

  /**
   * Checks, syncs and renames the file.
   * @throws SnapshotSaveError
   */
  async finish(): Promise<void> {
    await this.complete();
    await this.#file.publish().catch((error: unknown) => {
      const name = this.#shownPath;
      const message =
        isSystemError(error) && error.syscall === 'rename'
          ? `could not rename ${name} to ${this.path} (${fileErrorText('rename', name, error)})`
          : `could not fsync snapshot: ${fileErrorText('sync', name, error)}`;
      throw new SnapshotSaveError(message, error);
    });
  }

  /**
   * Writes the last bytes and checks the file, but does not rename it. Call this only once.
   * @throws SnapshotSaveError
   */
  async complete(): Promise<void> {
    await this.#flush();
    await this.#writing;
    const problem = this.#checksum.problem();
    if (problem !== undefined) throw new SnapshotSaveError(problem);
  }

  /** Removes an unfinished file. */
  async discard(): Promise<void> {
    await Promise.allSettled([this.#writing]);
    await this.#file.discard();
  }

  /** Waits for the current write, then starts to write the collected bytes. */
  async #flush(): Promise<void> {
    await this.#writing;
    const blobs = this.#waiting;
    const bytes = this.#waitingBytes;
    if (bytes === 0) return;
    this.#waiting = [];
    this.#waitingBytes = 0;
    this.#writing = this.#file.write(blobs).catch((error: unknown) => {
      const text = fileErrorText('write', this.#shownPath, error);
      throw new SnapshotSaveError(`could not write snapshot: ${text}`, error);
    });
    // If the write fails, the next call of `write` or `finish` throws the error.
    this.#writing.catch(() => {});
    this.#written += bytes;
  }
}
