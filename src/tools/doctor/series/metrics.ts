import { groupedBy } from '../../../base/maps.js';

/**
 * Reads a server's Prometheus metrics (`/metrics`): sums, increases and medians. The doctor reads
 * the metrics at least twice, because most of them are counters, and only their increase shows what
 * is happening now. `top` uses the parser too.
 */

/** A server's metric values, keyed by name and labels: `etcd_server_id{server_id="1"}`. */
export type Samples = Readonly<Record<string, number>>;

/** The metrics of a server at two points in time. */
export interface MetricsWindow {
  readonly seconds: number;
  readonly first: Samples;
  readonly last: Samples;
}

/** Parses the Prometheus text format. */
export function parseMetrics(text: string): Samples {
  const samples: Record<string, number> = {};
  for (const line of text.split('\n')) {
    if (line === '' || line.startsWith('#')) continue;
    // The value follows the last space. Labels may contain spaces.
    const end = line.lastIndexOf(' ');
    samples[line.slice(0, end)] = Number(line.slice(end + 1));
  }
  return samples;
}

type Sample = readonly [key: string, value: number];

/**
 * A server has over a thousand samples, and the rules ask for hundreds of sums. So the samples are
 * grouped by metric once. The groups live as long as the samples do.
 */
const groupedSamples = new WeakMap<Samples, ReadonlyMap<string, readonly Sample[]>>();

/** Returns the samples of one metric, in the server's order. */
function samplesOf(samples: Samples, name: string): readonly Sample[] {
  let groups = groupedSamples.get(samples);
  if (groups === undefined) {
    groups = groupByMetric(samples);
    groupedSamples.set(samples, groups);
  }
  return groups.get(name) ?? [];
}

function groupByMetric(samples: Samples): Map<string, Sample[]> {
  return groupedBy(Object.entries(samples), ([key]) => {
    const labelsStart = key.indexOf('{');
    return labelsStart < 0 ? key : key.slice(0, labelsStart);
  });
}

/**
 * Returns the sum of a metric's samples, or undefined if there is none.
 * @param label restricts the sum to samples with this label, such as `grpc_method="Range"`
 */
export function total(samples: Samples, name: string, label = ''): number | undefined {
  let sum: number | undefined;
  for (const [key, value] of samplesOf(samples, name)) {
    const isWanted = key === name ? label === '' : key.includes(label);
    if (isWanted) sum = (sum ?? 0) + value;
  }
  return sum;
}

/** Like {@link total}, for the samples that have one of the given values in each label. */
export function totalWhere(
  samples: Samples,
  name: string,
  labels: Readonly<Record<string, readonly string[]>>,
): number | undefined {
  const wanted = Object.entries(labels).map(([label, values]) =>
    values.map((value) => `${label}="${value}"`),
  );
  let sum: number | undefined;
  for (const [key, value] of samplesOf(samples, name)) {
    const isWanted = wanted.every((pairs) => pairs.some((pair) => key.includes(pair)));
    if (isWanted && Number.isFinite(value)) sum = (sum ?? 0) + value;
  }
  return sum;
}

/** Returns a label's value in the first sample of a metric, or undefined if it is missing. */
export function labelOf(samples: Samples, name: string, label: string): string | undefined {
  const key = samplesOf(samples, name).find(([sample]) => sample !== name)?.[0];
  return key === undefined ? undefined : new RegExp(`\\b${label}="([^"]*)"`).exec(key)?.[1];
}

/** Returns the hexadecimal member id from the metrics, or undefined if they contain no id. */
export function memberIdOf(samples: Samples): string | undefined {
  return labelOf(samples, 'etcd_server_id', 'server_id');
}

/** Returns the increase of a metric during the window, or 0 if the metric is missing. */
export function increase({ first, last }: MetricsWindow, name: string, label = ''): number {
  return (total(last, name, label) ?? 0) - (total(first, name, label) ?? 0);
}

/** Returns how many streams of a gRPC method are open, or undefined if the metrics do not tell. */
export function openStreams(samples: Samples, method: string): number | undefined {
  const label = `grpc_method="${method}"`;
  const started = total(samples, 'grpc_server_started_total', label);
  return started && started - (total(samples, 'grpc_server_handled_total', label) ?? 0);
}

/** The observations of a histogram. */
export interface Observations {
  readonly count: number;
  /** The median of the observations, interpolated within a bucket. */
  readonly median: number;
}

/**
 * Returns what a histogram has observed between `first` and `last`. Without `first`, returns all
 * observations up to `last`.
 */
export function observations(
  { first, last }: { readonly first?: Samples; readonly last: Samples },
  name: string,
): Observations {
  const buckets = samplesOf(last, `${name}_bucket`)
    .map(([key, value]) => ({
      limit: bucketLimit(key),
      count: value - (first?.[key] ?? 0),
    }))
    .sort((a, b) => a.limit - b.limit);
  const count = buckets.at(-1)?.count ?? 0;
  let below = { limit: 0, count: 0 };
  for (const bucket of buckets) {
    if (bucket.count >= count / 2 && bucket.count > below.count) {
      if (bucket.limit === Number.POSITIVE_INFINITY) return { count, median: below.limit };
      const share = (count / 2 - below.count) / (bucket.count - below.count);
      return { count, median: below.limit + share * (bucket.limit - below.limit) };
    }
    below = bucket;
  }
  return { count, median: 0 };
}

/** The observations of a histogram that lie above one of its bucket limits. */
export interface Tail {
  readonly count: number;
  /** A lower bound of their sum. Since each limit is twice the last, it is at least half the sum. */
  readonly seconds: number;
}

/**
 * Returns the tail of a histogram since the server started, over all its labels.
 * @param seconds the tail begins at the first bucket limit that is not below this
 */
export function tailOf(samples: Samples, name: string, seconds: number): Tail {
  const upTo = new Map<number, number>();
  for (const [key, value] of samplesOf(samples, `${name}_bucket`)) {
    upTo.set(bucketLimit(key), (upTo.get(bucketLimit(key)) ?? 0) + value);
  }
  const all = upTo.get(Number.POSITIVE_INFINITY) ?? 0;
  const buckets = [...upTo].filter(([limit]) => limit >= seconds).sort(([a], [b]) => a - b);
  const count = all - (buckets[0]?.[1] ?? all);
  const parts = buckets
    .slice(0, -1)
    .map(([limit, below], at) => limit * ((buckets[at + 1]?.[1] ?? below) - below));
  return { count, seconds: parts.reduce((a, b) => a + b, 0) };
}

function bucketLimit(key: string): number {
  return Number((/le="([^"]+)"/.exec(key)?.[1] ?? '').replace('+Inf', 'Infinity'));
}
