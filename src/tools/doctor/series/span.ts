/** Arithmetic on a part of a series. What was not measured is NaN, which passes no threshold. */

import { firstIndex } from '../../../base/sorted-keys.js';
import { type Column, GAP_STEPS, type MetricsHistory, type Series } from './series.js';

/** The start time that one process reports can wander by about a second. */
const START_JITTER_SECONDS = 2;
/** How far the clocks of a member and of Prometheus may differ. */
const MAX_CLOCK_SKEW_SECONDS = 60;

export class Span {
  readonly #series: Series;
  readonly #first: number;
  readonly #last: number;
  readonly start: number;
  readonly end: number;

  /** @param first and `last` are positions in the series */
  constructor(series: Series, first: number, last: number) {
    this.#series = series;
    this.#first = first;
    this.#last = last;
    this.start = series.times[first] ?? Number.NaN;
    this.end = series.times[last] ?? Number.NaN;
  }

  /** Returns the shortest span that covers as much of a period as the series does, if any. */
  static over(series: Series, start: number, end: number): Span | undefined {
    const first = Math.max(positionAt(series, start), 0);
    const before = positionAt(series, end);
    const next = series.times[before] === end ? before : before + 1;
    const last = Math.min(next, series.times.length - 1);
    return first < last ? new Span(series, first, last) : undefined;
  }

  get seconds(): number {
    return (this.end - this.start) / 1000;
  }

  get hasRestart(): boolean {
    return this.#restartsBetween(this.#first, this.#last);
  }

  /** Returns by how much a counter rose. After a restart it has counted from zero. */
  increase(column: Column): number {
    const values = this.#series.readings[column];
    let sum: number | undefined;
    let earlierAt: number | undefined;
    for (let at = this.#first; values !== undefined && at <= this.#last; at++) {
      const value = values[at] ?? null;
      if (value === null) continue;
      if (earlierAt !== undefined) sum = (sum ?? 0) + this.#rise(values, earlierAt, at);
      earlierAt = at;
    }
    return sum ?? Number.NaN;
  }

  rate(column: Column): number {
    return this.increase(column) / this.seconds;
  }

  /** Returns the values of a gauge. That at the first point belongs to the time before the span. */
  levels(column: Column): number[] {
    const values = this.#series.readings[column]?.slice(this.#first + 1, this.#last + 1) ?? [];
    return values.filter((value) => value !== null);
  }

  /** Whether a gauge passes a test at both ends of the span. */
  holdsAtEnds(column: Column, test: (value: number) => boolean): boolean {
    const values = this.#series.readings[column];
    return [this.#first, this.#last].every((at) => test(values?.[at] ?? Number.NaN));
  }

  highest(column: Column): number {
    const levels = this.levels(column);
    return levels.length === 0 ? Number.NaN : Math.max(...levels);
  }

  mean(column: Column): number {
    const levels = this.levels(column);
    return levels.reduce((a, b) => a + b, 0) / levels.length;
  }

  #rise(values: readonly (number | null)[], from: number, to: number): number {
    const [earlier, later] = [values[from] ?? 0, values[to] ?? 0];
    // A sum of floating-point counters can dip by its rounding, which is no reset.
    const isReset = later < earlier * (1 - 1e-9) || this.#restartsBetween(from, to);
    return isReset ? later : Math.max(later - earlier, 0);
  }

  #restartsBetween(from: number, to: number): boolean {
    const { times, readings } = this.#series;
    const earlier = readings.startTime?.[from] ?? Number.NaN;
    const later = readings.startTime?.[to] ?? Number.NaN;
    // Setting the machine's clock shifts the start time too, but not into this span.
    const isNew = later + MAX_CLOCK_SKEW_SECONDS >= (times[from] ?? 0) / 1000;
    return isNew && later - earlier > START_JITTER_SECONDS;
  }
}

/** Returns the position of the last point up to a time, or -1. */
export function positionAt({ times }: Series, time: number): number {
  // The test is negated so that an unknown time (NaN) has no point.
  return firstIndex(times, (each) => !(each <= time)) - 1;
}

/** Returns the spans between neighbouring points that reach into a period. */
export function intervalsOf(series: Series, start: number, end: number): Span[] {
  const spans: Span[] = [];
  const { times } = series;
  for (let at = Math.max(positionAt(series, start), 0); at + 1 < times.length; at++) {
    if ((times[at] ?? end) >= end) break;
    spans.push(new Span(series, at, at + 1));
  }
  return spans;
}

/** Returns the intervals in which several scrapes are missing. */
export function gapsAmong(intervals: readonly Span[], history: MetricsHistory | undefined): Span[] {
  return intervals.filter(({ start, end }) => end - start > GAP_STEPS * (history?.stepMillis ?? 0));
}
