import type { Logger } from '../../base/logger.js';
import type { Gauge, Histogram } from '../../base/metrics.js';
import type { Fs } from '../../base/platform/files/fs.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { BatchLimits } from './batch-timer.js';

export interface LmdbBackendMetrics {
  /** Duration of each commit. */
  readonly commitSeconds?: Histogram;
  /** Duration of each defragmentation. */
  readonly defragmentSeconds?: Histogram;
  /** 1 during a defragmentation, otherwise 0. */
  readonly defragmenting?: Gauge;
  readonly allocatedBytes?: Gauge;
  readonly inUseBytes?: Gauge;
  /** Number of open read transactions: one for all short reads, and one for each snapshot. */
  readonly openReadTransactions?: Gauge;
  /** When the scrub last finished a pass without finding damage, in seconds since 1970. */
  readonly lastScrubSeconds?: Gauge;
}

export interface LmdbBackendOptions extends BatchLimits {
  /** The directory of the database file. It must exist. */
  readonly directory: string;
  readonly clock: Clock;
  /**
   * Whether to skip syncing to disk (`--unsafe-no-fsync`). A power failure may then damage the
   * file.
   */
  readonly noSync?: boolean;
  /**
   * Called once when the backend can no longer commit, because a commit has failed (disk full,
   * I/O error) or because the file is damaged. The member must stop.
   */
  readonly onFatal?: (error: Error) => void;
  readonly logger?: Logger;
  readonly metrics?: LmdbBackendMetrics;
  /** Called with the path of each database file once it is mapped into memory. */
  readonly onMapped?: ((path: string) => void) | undefined;
  /**
   * Check the whole file before opening it, so that a damaged file is refused instead of crashing
   * the process. Skipped if the file is unchanged since the last clean stop. By default only the
   * meta pages and the branch pages are checked.
   */
  readonly checkWholeFile?: boolean;
  /**
   * Whether the caller visits the whole bucket `key` before it uses it. That verifies the pages of
   * large values, so the check of the file does not read them.
   */
  readonly visitsAllRows?: boolean;
  /**
   * Whether the caller only reads. If so, the clean-stop record is neither removed nor replaced.
   */
  readonly isReadOnly?: boolean;
  /**
   * Whether to work in the background: migrate a file of format 1, and scrub one of format 2.
   */
  readonly maintainsFile?: boolean;
  /** Size of the writes that may wait for a commit before their producers must wait. */
  readonly maxBufferedBytes?: number;
  /** Called periodically during the check with the current position and the file's length. */
  readonly onCheckProgress?: (read: number, total: number) => void;
  readonly fs?: Fs;
}
