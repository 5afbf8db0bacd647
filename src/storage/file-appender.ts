import type { FileHandle } from '../base/platform/files/fs.js';
import { WRITEBACK_BYTES } from '../base/platform/files/writeback.js';
import { noteBufferGarbage } from '../base/platform/process/buffer-garbage.js';

/** Number of bytes that are collected before they are written. */
const WRITE_BYTES = 1024 * 1024;

export interface FileAppenderOptions {
  /**
   * Whether the disk gets the data early, so that the caller's sync has little left to do. Unlike
   * with `Writeback`, no write waits for the disk.
   */
  readonly syncsEarly?: boolean | undefined;
  /** Called with the length of the file after each write. */
  readonly onWritten?: ((bytes: number) => void) | undefined;
}

/**
 * Writes a file from front to back, while the caller produces the next bytes. A write or a sync that
 * fails is reported by a later call. All methods but `settled` reject with an `ErrnoException`.
 */
export class FileAppender {
  /** Number of bytes that have been appended. */
  size = 0;
  readonly #file: Pick<FileHandle, 'write' | 'datasync'>;
  readonly #options: FileAppenderOptions;
  #waiting: Uint8Array[] = [];
  #written = 0;
  #synced = 0;
  #writing: Promise<void> = Promise.resolve();
  /** The sync in progress, or the one that has failed: a later one could succeed all the same. */
  #syncing: Promise<void> | undefined;

  constructor(file: Pick<FileHandle, 'write' | 'datasync'>, options: FileAppenderOptions = {}) {
    this.#file = file;
    this.#options = options;
  }

  /** The bytes must not change until they are written. Wait for one call before the next. */
  async append(bytes: Uint8Array): Promise<void> {
    this.#waiting.push(bytes);
    this.size += bytes.length;
    if (this.size - this.#written >= WRITE_BYTES) await this.#startWrite();
  }

  /** Resolves when all bytes can be read from the file. */
  async flush(): Promise<void> {
    await this.#startWrite();
    await this.#writing;
  }

  /** Like {@link flush}, and reports a failed sync. Call it before the file counts as written. */
  async finish(): Promise<void> {
    await this.flush();
    await this.#syncing;
  }

  /** Resolves when the file can be closed. */
  async settled(): Promise<void> {
    await Promise.allSettled([this.#writing]);
    await Promise.allSettled([this.#syncing]);
  }

  async #startWrite(): Promise<void> {
    await this.#writing;
    const [position, end] = [this.#written, this.size];
    if (end === position) return;
    this.#written = end;
    noteBufferGarbage(end - position);
    this.#writing = this.#file.write(this.#waiting.splice(0), position).then(() => {
      this.#options.onWritten?.(end);
      if (this.#options.syncsEarly) this.#startSync(end);
    });
    this.#writing.catch(() => {});
  }

  #startSync(written: number): void {
    if (this.#syncing !== undefined || written - this.#synced < WRITEBACK_BYTES) return;
    this.#synced = written;
    this.#syncing = this.#file.datasync().then(() => {
      this.#syncing = undefined;
    });
    this.#syncing.catch(() => {});
  }
}
