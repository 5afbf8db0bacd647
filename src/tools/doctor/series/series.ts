/** The time series of a member, as plain data. Every source of measurements yields this form. */

import { memberIdOf, type Samples, tailOf, totalWhere } from './metrics.js';
import { FSYNCS, READING_NAMES, READINGS, type Reading } from './readings.js';

export type Column =
  | Reading
  // Counters that only a server log has.
  | 'slowRequestSeconds'
  | 'stalledFsyncs'
  | 'compactionSeconds'
  | 'snapshotSeconds'
  | 'listedBytes'
  // Gauges that compare a member with the others.
  | 'unappliedEntries'
  | 'unreceivedEntries';

export interface Series {
  /** When the readings were taken, in ms since 1970. They ascend, and may have gaps. */
  readonly times: readonly number[];
  /** A value for each time, or null. Counters are as the member told them, with their resets. */
  readonly readings: Readonly<Partial<Record<Column, readonly (number | null)[]>>>;
}

export interface MemberSeries extends Series {
  /** The pod, instance or file. */
  readonly name: string;
  readonly memberId: string | undefined;
  /** The alarms on its last saved page. etcd has this metric since 3.6. */
  readonly alarms?: readonly string[] | undefined;
}

/** What Prometheus has stored about one cluster. */
export interface MetricsHistory {
  /** The period in which incidents are sought. The series begin earlier, for comparison. */
  readonly start: number;
  readonly end: number;
  /** The usual time between two points: the scrape interval, or more in a long period. */
  readonly stepMillis: number;
  readonly members: readonly MemberSeries[];
}

/** One missed scrape and some jitter are no gap, however long the steps are. */
export const GAP_STEPS = 3;

export interface Scrape {
  readonly time: number;
  readonly samples: Samples;
}

/** Returns the series of some pages of one member's metrics, which are ordered by time. */
export function seriesOf(name: string, scrapes: readonly Scrape[]): MemberSeries {
  const pages = scrapes.map(({ samples }) => withFsyncTotals(samples));
  const readings = readingsOf(pages, (samples, reading) =>
    totalWhere(samples, READINGS[reading].metric, READINGS[reading].labels),
  );
  return {
    name,
    memberId: memberIdOf(scrapes.at(-1)?.samples ?? {}),
    times: scrapes.map(({ time }) => time),
    readings,
  };
}

/** An excerpt may have only the buckets. They give the count, and a lower bound of the sum. */
function withFsyncTotals(samples: Samples): Samples {
  const count = samples[`${FSYNCS}_bucket{le="+Inf"}`];
  if (count === undefined || `${FSYNCS}_count` in samples) return samples;
  return {
    [`${FSYNCS}_count`]: count,
    [`${FSYNCS}_sum`]: tailOf(samples, FSYNCS, 0).seconds,
    ...samples,
  };
}

/** Returns the readings that have a value at any of some points. */
export function readingsOf<Point>(
  points: readonly Point[],
  valueAt: (point: Point, reading: Reading) => number | null | undefined,
): MemberSeries['readings'] {
  const readings: Partial<Record<Reading, (number | null)[]>> = {};
  for (const reading of READING_NAMES) {
    const values = points.map((point) => valueAt(point, reading) ?? null);
    if (values.some((value) => value !== null)) readings[reading] = values;
  }
  return readings;
}
