import type { FileHandle } from './fs.js';

/** A sync begins after this many bytes. At most twice as many are written but not yet synced. */
export const WRITEBACK_BYTES: number = 32 * 1024 * 1024;

/**
 * Syncs a large file while it is still being written. The disk then works beside the processor. One
 * sync of gigabytes at the end would also hold up the log's syncs on the same disk for seconds.
 */
export class Writeback {
  readonly #file: Pick<FileHandle, 'datasync' | 'sync'>;
  #unsyncedBytes = 0;
  #syncing: Promise<void> = Promise.resolve();

  constructor(file: Pick<FileHandle, 'datasync' | 'sync'>) {
    this.#file = file;
  }

  /** Counts written bytes. Waits if the disk is behind, and rejects if a sync has failed. */
  async wrote(bytes: number): Promise<void> {
    this.#unsyncedBytes += bytes;
    if (this.#unsyncedBytes < WRITEBACK_BYTES) return;
    this.#unsyncedBytes = 0;
    await this.#syncing;
    this.#syncing = this.#file.datasync();
    // The next call reports a failure. Until then it must not count as unhandled.
    this.#syncing.catch(() => {});
  }

  /** Makes the file durable. A later sync may succeed after a failed one, so both are awaited. */
  async finish(): Promise<void> {
    await this.#syncing;
    await this.#file.sync();
  }

  /** Resolves when no sync is in progress, so that the file can be closed. */
  async settled(): Promise<void> {
    await Promise.allSettled([this.#syncing]);
  }
}
