/** Groups the slow moments of logs or metrics into periods. */

import { MINUTE } from '../../../base/period.js';
import { median } from './numbers.js';

/** Slow moments belong to one incident unless there is a longer calm between them. */
const MAX_CALM_MILLIS = 120_000;
/** In slowness that lasts longer, moments with this many times the usual delay stand by themselves. */
export const CHRONIC = { millis: 30 * MINUTE, peakFactor: 4 };

export interface Period {
  readonly start: number;
  readonly end: number;
}

/** Groups moments, which are ordered by their start, wherever no long calm lies between them. */
export function runsOf<T extends Period>(
  moments: readonly T[],
  maxCalmMillis = MAX_CALM_MILLIS,
): T[][] {
  const runs: T[][] = [];
  let end = Number.NEGATIVE_INFINITY;
  for (const moment of moments) {
    if (moment.start > end + maxCalmMillis) runs.push([]);
    runs.at(-1)?.push(moment);
    end = Math.max(end, moment.end);
  }
  return runs;
}

/** Keeps a stall of some minutes from vanishing in a day of mild slowness. */
export function withPeaksApart<T extends Period>(
  run: T[],
  delayOf: (moment: T) => number,
  leastPeak: number,
): T[][] {
  const { start, end } = spanOf(run);
  if (end - start < CHRONIC.millis) return [run];
  const peak = Math.max(CHRONIC.peakFactor * median(run.map(delayOf)), leastPeak);
  const isPeak = (moment: T): boolean => delayOf(moment) >= peak;
  return [...runsOf(run.filter(isPeak)), run.filter((moment) => !isPeak(moment))];
}

export function spanOf(periods: readonly Period[]): Period {
  return {
    start: periods.reduce((first, { start }) => Math.min(first, start), Number.POSITIVE_INFINITY),
    end: periods.reduce((last, { end }) => Math.max(last, end), Number.NEGATIVE_INFINITY),
  };
}

/** Returns the time that two periods share. It is negative if they are apart. */
export function overlapOf(a: Period, b: Period): number {
  return Math.min(a.end, b.end) - Math.max(a.start, b.start);
}
