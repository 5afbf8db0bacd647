/**
 * Formats the figures that `top` and `endpoint clients` show, briefly enough for a table.
 */

import { humanizeBytes } from '../../../base/go-format.js';
import { durationText } from '../../../base/period.js';

/** Stands for a number that is not known. */
const UNKNOWN = '-';

/** Formats a whole number with separators: `1,204,331`. */
export function countText(count: number | undefined): string {
  return count === undefined ? UNKNOWN : Math.round(count).toLocaleString('en-US');
}

/** Formats a rate in events per second. Small rates get one decimal. */
export function rateText(perSecond: number | undefined): string {
  if (perSecond === undefined) return UNKNOWN;
  return perSecond > 0 && perSecond < 9.95 ? perSecond.toFixed(1) : countText(perSecond);
}

export function bytesText(bytes: number | undefined): string {
  return bytes === undefined ? UNKNOWN : humanizeBytes(Math.round(bytes));
}

export function millisText(millis: number | undefined): string {
  return millis === undefined ? UNKNOWN : durationText(millis);
}
