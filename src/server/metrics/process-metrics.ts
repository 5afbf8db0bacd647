import { readdir, readFile } from 'node:fs/promises';
import type { MetricRegistry } from '../../base/metrics/registry.js';
import type { DescriptorUse } from './descriptor-watch.js';

/** Go's Prometheus library reports the maximum unsigned 64-bit number if there is no limit. */
const UNLIMITED = 2 ** 64;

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
  if (process.platform !== 'linux') return { used: 0, limit: 0 };
  const [limits, netstat, descriptors] = await Promise.all([
    readFile('/proc/self/limits', 'utf8').catch(() => ''),
    readFile('/proc/self/net/netstat', 'utf8').catch(() => ''),
    readdir('/proc/self/fd').catch(() => []),
  ]);
  // Do not count the descriptor that was used to read the directory.
  const used = Math.max(descriptors.length - 1, 0);
  const limit = softLimit(limits, 'Max open files') ?? 0;
  // If no file descriptor is free, these files cannot be read. The gauges then keep their last
  // values.
  if (used > 0) metrics.descriptorsUsed.set(used);
  if (limit > 0) metrics.descriptorLimit.set(limit);
  const addressSpace = softLimit(limits, 'Max address space');
  if (addressSpace !== undefined) metrics.virtualMemoryLimit.with().set(addressSpace);
  const octets = ipOctets(netstat);
  if (octets !== undefined) {
    metrics.receivedBytes.with().set(octets.received);
    metrics.sentBytes.with().set(octets.sent);
  }
  return { used, limit };
}

/** Returns a soft limit from /proc/self/limits; undefined if it is missing. */
export function softLimit(limits: string, name: string): number | undefined {
  const line = limits.split('\n').find((text) => text.startsWith(`${name} `));
  const value = line?.slice(name.length).trim().split(/ +/)[0];
  if (value === undefined) return undefined;
  return value === 'unlimited' ? UNLIMITED : Number(value);
}

/**
 * Returns the bytes of IP traffic from /proc/self/net/netstat, which has a line of names and a line
 * of values. As in Go's library, the numbers cover the whole network namespace.
 */
export function ipOctets(netstat: string): { received: number; sent: number } | undefined {
  const [names = [], values = []] = netstat
    .split('\n')
    .filter((line) => line.startsWith('IpExt: '))
    .map((line) => line.split(' '));
  const received = Number(values[names.indexOf('InOctets')]);
  const sent = Number(values[names.indexOf('OutOctets')]);
  return Number.isNaN(received) || Number.isNaN(sent) ? undefined : { received, sent };
}
