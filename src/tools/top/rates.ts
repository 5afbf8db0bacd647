/**
 * Computes rates and latencies for `top` from two readings of a server's metrics. Prometheus
 * counters and histograms only ever grow, so what happens now is the difference between two
 * readings.
 */

import { type Samples, total } from '../doctor/series/metrics.js';

/** The samples of a server's `/metrics`, and when they were read. */
export interface TimedSamples {
  readonly millis: number;
  readonly samples: Samples;
}

/**
 * Returns how much a counter grew per second. Returns undefined if no time passed, if the server
 * has no such counter, or if the server restarted between the samples.
 * @param label restricts the count to samples with this label, such as `grpc_method="Range"`
 */
export function ratePerSecond(
  older: TimedSamples,
  newer: TimedSamples,
  metric: string,
  label?: string,
): number | undefined {
  const after = total(newer.samples, metric, label);
  if (after === undefined || newer.millis <= older.millis) return undefined;
  // A counter with labels is missing from the metrics until it is first incremented.
  const growth = after - (total(older.samples, metric, label) ?? 0);
  return growth < 0 ? undefined : (growth * 1000) / (newer.millis - older.millis);
}

/**
 * Returns a quantile of the values that a histogram observed between two samples. Like Prometheus,
 * it interpolates linearly within a bucket. Returns undefined if there were no observations.
 */
export function quantileBetween(
  older: TimedSamples,
  newer: TimedSamples,
  histogram: string,
  quantile: number,
): number | undefined {
  const start = `${histogram}_bucket{le="`;
  const buckets: { readonly bound: number; readonly count: number }[] = [];
  for (const [name, value] of Object.entries(newer.samples)) {
    if (!name.startsWith(start)) continue;
    const text = name.slice(start.length, name.indexOf('"', start.length));
    const bound = text === '+Inf' ? Number.POSITIVE_INFINITY : Number(text);
    buckets.push({ bound, count: value - (older.samples[name] ?? 0) });
  }
  buckets.sort((a, b) => a.bound - b.bound);
  const count = buckets.at(-1)?.count ?? 0;
  if (count <= 0) return undefined;
  const rank = quantile * count;
  let lower = { bound: 0, count: 0 };
  for (const bucket of buckets) {
    if (bucket.count >= rank) {
      if (!Number.isFinite(bucket.bound)) return lower.bound;
      const share = (rank - lower.count) / (bucket.count - lower.count);
      return lower.bound + (bucket.bound - lower.bound) * share;
    }
    lower = bucket;
  }
  return lower.bound;
}
