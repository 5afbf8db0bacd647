import type { LiveKeyLimits } from '../keys/live-key-count.js';

/** The status of a snapshot, as `snapshot status` prints it. */
export interface SnapshotSummary {
  /** CRC-32C over all bucket names and all rows. */
  readonly hash: number;
  /** Main revision of the last change; 0 if there is none. */
  readonly revision: number;
  /** Number of existing keys. For etcd before 3.6, the number of rows in all buckets. */
  readonly totalKey: number;
  /** Total size of the pages. */
  readonly totalSize: number;
  /**
   * Version of the storage schema. It is empty for data written by etcd 3.5 or older, and undefined
   * in the output format of releases before 3.6.
   */
  readonly version: string | undefined;
}

export interface SnapshotStatus extends SnapshotSummary {
  readonly version: string;
  /** Number of rows in all buckets. */
  readonly totalPairs: number;
}

export interface SnapshotStatusOptions {
  /** Called periodically with the bytes read so far and the total. */
  readonly onProgress?: (read: number, total: number) => void;
  /** Limits on the keys that are kept in memory. The defaults are in `keys/live-key-count.ts`. */
  readonly liveKeyLimits?: LiveKeyLimits;
}
