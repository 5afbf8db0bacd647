import { MetricRegistry } from '../../base/metrics/registry.js';
import { peerMetrics } from '../peers/peer-metrics.js';
import { eventLoopMetrics } from './event-loop-monitor.js';
import { type ServerMetricsOptions, serverMetrics } from './member-metrics.js';
import { networkMetrics } from './network-metrics.js';
import { processMetrics } from './process-metrics.js';
import {
  addDeadMetrics,
  auditMetrics,
  grpcProxyMetrics,
  healthMetrics,
  leaseMetrics,
  scrapeMetrics,
  tlsMetrics,
  watchMetrics,
} from './service-metrics.js';
import { backendMetrics, mvccMetrics, snapMetrics, walMetrics } from './storage-metrics.js';

export type ServerMetrics = ReturnType<typeof createServerMetrics>;

/**
 * Creates the metrics of one server under etcd's names, grouped by the part that updates them.
 *
 * As in etcd, `proposals_committed_total`, `proposals_applied_total` and `wal_write_bytes_total`
 * are gauges in spite of their names. Alerting rules written for etcd rely on the names and types.
 */
export function createServerMetrics(options: ServerMetricsOptions) {
  const registry = new MetricRegistry();
  addDeadMetrics(registry);
  return {
    registry,
    wal: walMetrics(registry),
    snap: snapMetrics(registry),
    backend: backendMetrics(registry),
    mvcc: mvccMetrics(registry),
    lease: leaseMetrics(registry),
    watch: watchMetrics(registry),
    server: serverMetrics(registry, options),
    health: healthMetrics(registry),
    network: networkMetrics(registry),
    peers: peerMetrics(registry),
    scrape: scrapeMetrics(registry),
    tls: tlsMetrics(registry),
    audit: auditMetrics(registry),
    grpcProxy: grpcProxyMetrics(registry),
    eventLoop: eventLoopMetrics(registry),
    process: processMetrics(registry),
  };
}
