import type { Logger } from '../../base/logger.js';
import type { BackendSize } from './backend.js';
import type { LmdbRoot } from './lmdb-open.js';

/** Readers are reported each time the unused part of the file has grown by this many bytes. */
const REPORTED_GROWTH_BYTES = 64 * 2 ** 20;
/** A line of LMDB's list of readers that has a transaction: process id, thread, transaction. */
const ACTIVE_READER = /^ *(\d+) [0-9a-f]+ \d+$/gm;

/**
 * The read transactions of other processes, such as offline tools. As long as LMDB knows of one, it
 * reuses no page that was freed after the transaction began, so every commit makes the file grow.
 */
export class ForeignReaders {
  readonly #root: LmdbRoot;
  readonly #logger: Logger | undefined;
  #allocated: number | undefined;
  /** Growth of the file that went into unused pages since the last report, in bytes. */
  #wasted = 0;
  #unused = 0;

  constructor(root: LmdbRoot, logger: Logger | undefined) {
    this.#root = root;
    this.#logger = logger;
  }

  /**
   * Removes the transactions of processes that were killed. lmdb-js does this only every ten
   * minutes. It makes no system call unless another process is in the reader table.
   */
  forgetEnded(): void {
    this.#root.readerCheck();
  }

  /** Names the processes in the log if the file grows because of them. Call it after each commit. */
  noteSize({ allocated, inUse }: BackendSize): void {
    const unused = allocated - inUse;
    const grown = allocated - (this.#allocated ?? allocated);
    this.#wasted += Math.max(0, Math.min(grown, unused - this.#unused));
    this.#allocated = allocated;
    this.#unused = unused;
    if (this.#wasted < REPORTED_GROWTH_BYTES) return;
    this.#wasted = 0;
    const readers = [...this.#root.readerList().matchAll(ACTIVE_READER)];
    const pids = new Set(readers.map(([, pid]) => Number(pid)));
    pids.delete(process.pid);
    if (pids.size === 0) return;
    this.#logger?.warn('the database grows because another process reads it; end that process', {
      pids: [...pids].join(),
    });
  }
}
