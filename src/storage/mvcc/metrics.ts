import {
  type Counter,
  type Gauge,
  type Histogram,
  silentCounter,
  silentGauge,
  silentHistogram,
} from '../../base/metrics.js';

/**
 * Metrics of the store. The server exports each one under the etcd metric name in the field's
 * comment.
 */
export interface MvccMetrics {
  /** etcd_mvcc_range_total */
  readonly ranges: Counter;
  /** etcd_mvcc_txn_total: transactions with more than one operation. */
  readonly transactions: Counter;
  /** etcd_mvcc_put_total */
  readonly puts: Counter;
  /** etcd_debugging_mvcc_total_put_size_in_bytes */
  readonly putBytes: Counter;
  /** etcd_mvcc_delete_total */
  readonly deletes: Counter;
  /** etcd_debugging_mvcc_db_compaction_keys_total */
  readonly compactedRows: Counter;
  /**
   * etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds: how long each step that deletes
   * rows blocks the event loop.
   */
  readonly compactionPauseMillis: Histogram;
  /** etcd_debugging_mvcc_db_compaction_total_duration_milliseconds */
  readonly compactionTotalMillis: Histogram;
  /** etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds */
  readonly indexCompactionMillis: Histogram;
  /** etcd_debugging_mvcc_db_compaction_last */
  readonly lastCompactionUnixSeconds: Gauge;
  /** etcd_mvcc_hash_duration_seconds */
  readonly hashSeconds: Histogram;
  /** etcd_mvcc_hash_rev_duration_seconds */
  readonly hashRevisionSeconds: Histogram;
}

export const silentMvccMetrics: MvccMetrics = {
  ranges: silentCounter,
  transactions: silentCounter,
  puts: silentCounter,
  putBytes: silentCounter,
  deletes: silentCounter,
  compactedRows: silentCounter,
  compactionPauseMillis: silentHistogram,
  compactionTotalMillis: silentHistogram,
  indexCompactionMillis: silentHistogram,
  lastCompactionUnixSeconds: silentGauge,
  hashSeconds: silentHistogram,
  hashRevisionSeconds: silentHistogram,
};
