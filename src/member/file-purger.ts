import type { Logger } from '../base/logger.js';
import { failureText } from '../base/platform/files/file-error-text.js';
import type { Fs } from '../base/platform/files/fs.js';
import type { Clock, Timer } from '../base/platform/time/clock.js';
import { DATABASE_SUFFIXES } from '../storage/snap/snapshot-file.js';
import { purgeOldest, snapshotDatabaseIndex } from '../storage/wal/purge.js';

/** Interval between two searches for files to delete, in ms. */
const PURGE_INTERVAL_MILLIS = 30_000;

export interface PurgeSettings {
  /** Number of files of each kind to keep; 0 keeps all files. */
  readonly maxSnapshotFiles: number;
  readonly maxWalFiles: number;
}

export interface FilePurgerOptions extends PurgeSettings {
  readonly fs: Fs;
  readonly clock: Pick<Clock, 'setPeriodic'>;
  readonly logger: Logger;
  readonly snapDirectory: string;
  readonly walDirectory: string;
  /** Whether the log still needs a segment. */
  readonly holdsSegment: (name: string) => boolean;
  /** Returns the index of the last applied entry. */
  readonly appliedIndex: () => number;
}

/** Deletes old snapshots and log segments that are no longer needed. */
export class FilePurger {
  readonly #options: FilePurgerOptions;
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;

  constructor(options: FilePurgerOptions) {
    this.#options = options;
  }

  start(): void {
    this.#timer = this.#options.clock.setPeriodic(PURGE_INTERVAL_MILLIS, () => this.#look());
    this.#look();
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
    await this.#running;
  }

  #look(): void {
    this.#running ??= this.#purge()
      .catch((error: unknown) => {
        this.#options.logger.error('failed to purge files', { error: failureText(error) });
      })
      .finally(() => {
        this.#running = undefined;
      });
  }

  async #purge(): Promise<void> {
    const { fs, logger, snapDirectory, walDirectory, maxSnapshotFiles, maxWalFiles } =
      this.#options;
    // Keep databases of snapshots that are not installed yet. The log may already refer to such a
    // snapshot, and then the member could not restart without its database.
    const isHeld = (name: string): boolean =>
      (snapshotDatabaseIndex(name) ?? 0) > this.#options.appliedIndex();
    for (const suffix of Object.values(DATABASE_SUFFIXES)) {
      await purgeOldest(fs, snapDirectory, { suffix, max: maxSnapshotFiles, isHeld, logger });
    }
    await purgeOldest(fs, snapDirectory, { suffix: '.snap', max: maxSnapshotFiles, logger });
    await purgeOldest(fs, walDirectory, {
      suffix: '.wal',
      max: maxWalFiles,
      isHeld: this.#options.holdsSegment,
      logger,
    });
  }
}
