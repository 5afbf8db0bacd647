import type { ServerKind } from '../harness/options.js';
import type { LoadResult } from '../load/job.js';
import type { WorkloadName } from '../server/workloads.js';

/** A figure that was measured for one or both servers. */
export interface Figure {
  readonly workload: WorkloadName;
  readonly title: string;
  readonly unit: string;
  readonly values: Readonly<Partial<Record<ServerKind, number>>>;
  /** The results of all runs. Their medians are in `values`. */
  readonly samples: Readonly<Partial<Record<ServerKind, readonly number[]>>>;
  /**
   * Usually our value divided by etcd's. If the figure measures the cost of a feature or load on
   * our server, the ratio compares our server with and without that feature or load. Undefined if
   * one of the two values is missing.
   */
  readonly ratio: number | undefined;
  readonly target: Target | undefined;
  /** Details of the median run; only in figures that {@link rateFigure} created. */
  readonly runs: Readonly<Partial<Record<ServerKind, LoadResult>>>;
}

/** The limit of a ratio: a minimum for rates, a maximum for times and sizes. */
export interface Target {
  readonly least?: number;
  readonly most?: number;
  /** Instead of a limit of the ratio: the maximum of our own value, in the figure's unit. */
  readonly ceiling?: number;
}

/** Whether a figure meets its target; undefined if it has none, or lacks the value to compare. */
export function isMet({ ratio, values, target }: Figure): boolean | undefined {
  if (target === undefined) return undefined;
  const { least = Number.NEGATIVE_INFINITY, most = Number.POSITIVE_INFINITY, ceiling } = target;
  if (ceiling !== undefined) return values.ours === undefined ? undefined : values.ours <= ceiling;
  return ratio === undefined ? undefined : ratio >= least && ratio <= most;
}

/** Creates a figure from several runs of each server. */
export function rateFigure(
  description: Pick<Figure, 'workload' | 'title' | 'unit' | 'target'>,
  results: ReadonlyMap<ServerKind, readonly LoadResult[]>,
): Figure {
  const runs: Partial<Record<ServerKind, LoadResult>> = {};
  const samples = new Map<ServerKind, readonly number[]>();
  for (const [kind, list] of results) {
    const median = [...list].sort((left, right) => rateOf(left) - rateOf(right))[
      Math.floor(list.length / 2)
    ];
    if (median !== undefined) runs[kind] = median;
    samples.set(kind, list.map(rateOf));
  }
  return { ...plainFigure(description, samples), runs };
}

/**
 * The results of two consecutive runs on etcdkit servers: one with a feature enabled, and one with
 * it disabled.
 */
export interface CostPair {
  /** The run with the feature. */
  readonly with: LoadResult;
  readonly without: LoadResult;
}

/**
 * Returns two figures for a feature of our server: the rate with the feature enabled, and the CPU
 * time per call, summed over all threads. Each figure's ratio is relative to the runs without the
 * feature. The ratio is computed for each pair of runs and the median is reported, so that other
 * load on the machine affects both sides equally.
 */
export function costFigures(
  description: Pick<Figure, 'workload' | 'title' | 'unit' | 'target'>,
  pairs: readonly CostPair[],
): Figure[] {
  const ratio = (read: (result: LoadResult) => number): number | undefined =>
    medianOf(pairs.map((pair) => read(pair.with) / read(pair.without)));
  const results = pairs.map((pair) => pair.with);
  const { workload } = description;
  const cost = { workload, title: '  server CPU each', unit: 'µs', target: undefined };
  return [
    { ...rateFigure(description, new Map([['ours', results]])), ratio: ratio(rateOf) },
    {
      ...plainFigure(cost, new Map([['ours', results.map(cpuMicrosOf)]])),
      ratio: ratio(cpuMicrosOf),
    },
  ];
}

function cpuMicrosOf({ serverCpuSeconds, completed }: LoadResult): number {
  return (serverCpuSeconds / completed) * 1e6;
}

export function plainFigure(
  description: Pick<Figure, 'workload' | 'title' | 'unit' | 'target'>,
  samples: ReadonlyMap<ServerKind, readonly number[]>,
): Figure {
  const values: Partial<Record<ServerKind, number>> = {};
  for (const [kind, list] of samples) {
    const median = medianOf(list);
    if (median !== undefined) values[kind] = median;
  }
  const { ours, etcd } = values;
  const ratio = ours === undefined || etcd === undefined ? undefined : ours / etcd;
  return { ...description, values, samples: Object.fromEntries(samples), ratio, runs: {} };
}

function rateOf(result: LoadResult): number {
  return result.completed / result.seconds;
}

export function medianOf(values: readonly number[]): number | undefined {
  return [...values].sort((left, right) => left - right)[Math.floor(values.length / 2)];
}
