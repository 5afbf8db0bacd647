/** Finds what was usual before an incident. */

import { MINUTE } from '../../../base/period.js';
import { median } from './numbers.js';
import type { Series } from './series.js';
import { type Values, valuesBy } from './signals.js';
import { positionAt, Span } from './span.js';

/** The time for comparison is this many times as long as the incident, and has some scrapes. */
const BASELINE = { factor: 4, minMillis: 10 * MINUTE, parts: 9 };
/** A source that begins less than this part of an incident before it shows nothing usual. */
const MIN_COVERED_SHARE = 0.01;
const MIN_MARGIN_MILLIS = 30_000;
/** A signal has changed if it is this many times as high or as low as before. */
export const CHANGE_FACTOR = 2;

/** Returns the median of each signal over parts of that time, so that an earlier spike is ignored. */
export function valuesBefore(series: Series, start: number, end: number): Values {
  const millis = Math.max(BASELINE.factor * (end - start), BASELINE.minMillis);
  const first = Math.max(positionAt(series, start - millis), 0);
  const intervals = Math.max(positionAt(series, start) - first, 0);
  const isEnough =
    1000 * new Span(series, first, first + intervals).seconds >= MIN_COVERED_SHARE * (end - start);
  const count = isEnough ? Math.min(intervals, BASELINE.parts) : 0;
  const border = (part: number): number => first + Math.round((intervals * part) / count);
  const parts = Array.from(
    { length: count },
    (_, at) => new Span(series, border(at), border(at + 1)),
  );
  return valuesBy(({ valueIn }) => median(parts.map(valueIn).filter(Number.isFinite)));
}

/** Returns the period that a plot of an incident shows. */
export function periodAround(
  start: number,
  end: number,
): { readonly start: number; readonly end: number } {
  const margin = Math.max(end - start, MIN_MARGIN_MILLIS);
  return { start: start - margin, end: end + margin };
}
