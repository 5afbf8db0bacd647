/**
 * The figures that the doctor takes from etcd's metrics. A page of `/metrics` and a query to
 * Prometheus both follow this table. `signals.ts` turns the readings into rates and means.
 */

export interface ReadingDefinition {
  readonly metric: string;
  /** A counter begins at zero with each process, and only rises. */
  readonly isCounter: boolean;
  /** The reading is the sum of the samples that have, for each of these labels, one of its values. */
  readonly labels: Readonly<Record<string, readonly string[]>>;
}

export const FSYNCS = 'etcd_disk_wal_fsync_duration_seconds';
export const ROUND_TRIPS = 'etcd_network_peer_round_trip_time_seconds';
const COMMITS = 'etcd_disk_backend_commit_duration_seconds';
const CALLS = 'grpc_server_started_total';
const MESSAGES = 'grpc_server_msg_sent_total';
const READS = ['Range', 'RangeStream'];
const PUTS = ['Put', 'Txn'];

function counter(metric: string, labels: ReadingDefinition['labels'] = {}): ReadingDefinition {
  return { metric, isCounter: true, labels };
}

function gauge(metric: string): ReadingDefinition {
  return { metric, isCounter: false, labels: {} };
}

export const READINGS = {
  startTime: gauge('process_start_time_seconds'),

  reads: counter(CALLS, { grpc_method: READS }),
  writes: counter(CALLS, { grpc_method: [...PUTS, 'DeleteRange'] }),
  logins: counter(CALLS, { grpc_method: ['Authenticate'] }),
  leaseGrants: counter(CALLS, { grpc_method: ['LeaseGrant'] }),
  watchMessages: counter(MESSAGES, { grpc_method: ['Watch'] }),
  snapshotMessages: counter(MESSAGES, { grpc_method: ['Snapshot'] }),
  sentBytes: counter('etcd_network_client_grpc_sent_bytes_total'),
  receivedBytes: counter('etcd_network_client_grpc_received_bytes_total'),
  watchers: gauge('etcd_debugging_mvcc_watcher_total'),
  slowWatchers: gauge('etcd_debugging_mvcc_slow_watcher_total'),
  events: counter('etcd_debugging_mvcc_events_total'),
  expiredLeases: counter('etcd_debugging_server_lease_expired_total'),
  puts: counter('etcd_mvcc_put_total'),
  deletes: counter('etcd_mvcc_delete_total'),
  rangeSeconds: counter('etcd_server_range_duration_seconds_sum'),

  cpuSeconds: counter('process_cpu_seconds_total'),
  memoryBytes: gauge('process_resident_memory_bytes'),
  /** Prometheus adds this one to each scrape. */
  scrapeSeconds: gauge('scrape_duration_seconds'),
  fsyncs: counter(`${FSYNCS}_count`),
  fsyncSeconds: counter(`${FSYNCS}_sum`),
  fsyncsUpTo32ms: counter(`${FSYNCS}_bucket`, { le: ['0.032'] }),
  fsyncsUpTo1s: counter(`${FSYNCS}_bucket`, { le: ['1.024'] }),
  commits: counter(`${COMMITS}_count`),
  commitSeconds: counter(`${COMMITS}_sum`),
  roundTrips: counter(`${ROUND_TRIPS}_count`),
  roundTripSeconds: counter(`${ROUND_TRIPS}_sum`),
  roundTripsUpTo25ms: counter(`${ROUND_TRIPS}_bucket`, { le: ['0.0256'] }),
  usedBytes: gauge('etcd_mvcc_db_total_size_in_use_in_bytes'),
  databaseBytes: gauge('etcd_mvcc_db_total_size_in_bytes'),
  quotaBytes: gauge('etcd_server_quota_backend_bytes'),

  compactRevision: gauge('etcd_debugging_mvcc_compact_revision'),
  compactionPauseMillis: counter(
    'etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds_sum',
  ),
  defragmentationSeconds: counter('etcd_disk_backend_defrag_duration_seconds_sum'),

  slowRequests: counter('etcd_server_slow_apply_total'),
  // Each pair of method and code is a series that Prometheus must read, so rare ones are left out.
  failedRequests: counter('grpc_server_handled_total', {
    grpc_method: [...READS, ...PUTS],
    grpc_code: ['Canceled', 'DeadlineExceeded', 'Unavailable'],
  }),
  refusedWrites: counter('grpc_server_handled_total', {
    grpc_method: PUTS,
    grpc_code: ['ResourceExhausted'],
  }),
  timedRequests: counter('etcd_server_request_duration_seconds_count'),
  requestSeconds: counter('etcd_server_request_duration_seconds_sum'),
  lateHeartbeats: counter('etcd_server_heartbeat_send_failures_total'),
  elections: counter('etcd_server_leader_changes_seen_total'),
  hasLeader: gauge('etcd_server_has_leader'),
  isLearner: gauge('etcd_server_is_learner'),
  committedIndex: gauge('etcd_server_proposals_committed_total'),
  appliedIndex: gauge('etcd_server_proposals_applied_total'),
} satisfies Record<string, ReadingDefinition>;

export type Reading = keyof typeof READINGS;

export const READING_NAMES = Object.keys(READINGS) as readonly Reading[];

/** Without these, metrics cannot show that a member was well. */
export const ESSENTIAL_READINGS: readonly Reading[] = ['slowRequests', 'fsyncs', 'fsyncSeconds'];
