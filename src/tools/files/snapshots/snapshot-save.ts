import { isErrno, isSystemError } from '../../../base/platform/errno.js';
import { fileErrorText } from '../../../base/platform/files/file-error-text.js';
import type { FileHandle, Fs } from '../../../base/platform/files/fs.js';
import { requireRoom } from '../../../base/platform/files/room.js';
import { WholeFile, type WholeFileOptions } from '../../../base/platform/files/whole-file.js';
import { FileAppender } from '../../../storage/file-appender.js';
import type { FileGrowth } from '../../../storage/file-growth.js';
import { SnapshotChecksum } from '../../../storage/snap/snapshot-checksum.js';

export { SnapshotChecksum };

/** Thrown if a snapshot could not be saved. The message is the same as in etcdctl. */
export class SnapshotSaveError extends Error {
  override readonly name = 'SnapshotSaveError';

  constructor(message: string, cause?: unknown) {
    super(message, cause === undefined ? {} : { cause });
  }
}

export interface SnapshotFileOptions extends WholeFileOptions {
  /**
   * Set by a backup, whose snapshot is only a temporary file that is never renamed. Each write is
   * reported here, so that the backup can read the file while it grows. The caller then checks the
   * hash itself, with `verifyHash`.
   */
  readonly growth?: FileGrowth;
}

/**
 * The file into which `snapshot save` and backups download a snapshot. It is written under a
 * temporary name, and gets its real name only if the hash at its end is correct. After a failure
 * the caller calls {@link SnapshotFile.discard}.
 */
export class SnapshotFile {
  readonly path: string;
  readonly partPath: string;
  readonly #fs: Fs;
  readonly #file: WholeFile;
  readonly #appender: FileAppender;
  readonly #checksum: SnapshotChecksum | undefined;

  private constructor(fs: Fs, path: string, file: WholeFile, growth: FileGrowth | undefined) {
    this.#fs = fs;
    this.path = path;
    this.partPath = file.partPath;
    this.#file = file;
    this.#checksum = growth === undefined ? new SnapshotChecksum() : undefined;
    this.#appender = new FileAppender(file.handle, {
      syncsEarly: growth === undefined && !file.isStream,
      onWritten: (bytes) => growth?.grow(bytes),
    });
  }

  /** @throws SnapshotSaveError */
  static async create(
    fs: Fs,
    path: string,
    options: SnapshotFileOptions = {},
  ): Promise<SnapshotFile> {
    const guarded = { ...options, leavesRoom: true };
    const file = await WholeFile.create(fs, path, guarded).catch((error: unknown) => {
      const name = isErrno(error, 'EISDIR') ? path : `${path}.part`;
      const text = fileErrorText('open', name, error);
      throw new SnapshotSaveError(`could not open ${name} (${text})`, error);
    });
    return new SnapshotFile(fs, path, file, options.growth);
  }

  /** The unfinished file as etcdctl's messages name it. */
  get #shownPath(): string {
    return this.#file.isStream ? this.path : `${this.path}.part`;
  }

  /** Number of bytes received. */
  get size(): number {
    return this.#appender.size;
  }

  /** Reads the bytes that have been written. */
  get handle(): FileHandle {
    return this.#file.handle;
  }

  /**
   * @param remainingBytes how much is still to come. A snapshot that cannot fit is refused at once
   * @throws SnapshotSaveError
   */
  async write(blob: Uint8Array, remainingBytes = 0): Promise<void> {
    if (this.size === 0 && !this.#file.isStream) {
      const bytes = blob.length + remainingBytes;
      await requireRoom(this.#fs, this.partPath, bytes).catch(this.#writeFailed);
    }
    this.#checksum?.update(blob);
    await this.#appender.append(blob).catch(this.#writeFailed);
  }

  /**
   * Checks, syncs and renames the file.
   * @throws SnapshotSaveError
   */
  async finish(): Promise<void> {
    await this.complete();
    const publishing = this.#appender.finish().then(() => this.#file.publish());
    await publishing.catch((error: unknown) => {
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
    await this.#appender.flush().catch(this.#writeFailed);
    const problem = this.#checksum?.problem();
    if (problem !== undefined) throw new SnapshotSaveError(problem);
  }

  /** Removes an unfinished file. */
  async discard(): Promise<void> {
    await this.#appender.settled();
    await this.#file.discard();
  }

  readonly #writeFailed = (error: unknown): never => {
    const text = fileErrorText('write', this.#shownPath, error);
    throw new SnapshotSaveError(`could not write snapshot: ${text}`, error);
  };
}
