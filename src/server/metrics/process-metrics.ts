import type { MetricRegistry } from '../../base/metrics/registry.js';
import { resourceUse } from '../../base/platform/process/resource-use.js';
import type { DescriptorUse } from './descriptor-watch.js';

export type ProcessMetrics = ReturnType<typeof processMetrics>;

/** Metrics of the process, named as in Go's Prometheus library and in etcd. */
export function processMetrics(registry: MetricRegistry) {
  // These metrics have no labels, but use the labelled type because such a metric is omitted until
  // it has a value. Not every system provides all values.
  const gauge = (name: string, help: string) => registry.labelledGauge(name, help);
  const counter = (name: string, help: string) => registry.labelledCounter(name, help);
  return {
    descriptorsUsed: registry.gauge('os_fd_used', 'The number of used file descriptors.'),
    descriptorLimit: registry.gauge('os_fd_limit', 'The file descriptor limit.'),
    cpuSeconds: registry.counter(
      'process_cpu_seconds_total',
      'Total user and system CPU time spent in seconds.',
    ),
    receivedBytes: counter(
      'process_network_receive_bytes_total',
      'Number of bytes received by the process over the network.',
    ),
    sentBytes: counter(
      'process_network_transmit_bytes_total',
      'Number of bytes sent by the process over the network.',
    ),
    virtualMemoryLimit: gauge(
      'process_virtual_memory_max_bytes',
      'Maximum amount of virtual memory available in bytes.',
    ),
  };
}

/**
 * Updates the metrics of the process; called before each scrape.
 * @returns how many file descriptors are used, and the limit; unknown values are 0
 */
export async function refreshProcessMetrics(metrics: ProcessMetrics): Promise<DescriptorUse> {
  const { user, system } = process.cpuUsage();
  metrics.cpuSeconds.set((user + system) / 1e6);
  const {
    descriptors: used,
    descriptorLimit: limit,
    addressSpaceLimit,
    traffic,
  } = await resourceUse();
  // If no file descriptor is free, the values cannot be read. The gauges then keep their last
  // values.
  if (used > 0) metrics.descriptorsUsed.set(used);
  if (limit > 0) metrics.descriptorLimit.set(limit);
  if (addressSpaceLimit !== undefined) metrics.virtualMemoryLimit.with().set(addressSpaceLimit);
  if (traffic !== undefined) {
    metrics.receivedBytes.with().set(traffic.received);
    metrics.sentBytes.with().set(traffic.sent);
  }
  return { used, limit };
}
