import { formatGoMillis } from './go-format.js';

/*
 * Periods and lengths of time, as retention and the reports of backups use them.
 */

export const MINUTE = 60 * 1000;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;
export const WEEK = 7 * DAY;

/** The time between two moments, both in milliseconds since the Unix epoch. */
export interface Period {
  readonly fromMillis: number;
  readonly untilMillis: number;
}

/**
 * Returns the parts of `whole` that none of `others` covers, in order. For example, 10:00 to 11:00
 * without 10:20 to 10:30 gives 10:00 to 10:20 and 10:30 to 11:00.
 */
export function without(whole: Period, others: readonly Period[]): Period[] {
  const rest: Period[] = [];
  let { fromMillis } = whole;
  const end = { fromMillis: whole.untilMillis, untilMillis: whole.untilMillis };
  for (const other of [...others.toSorted((a, b) => a.fromMillis - b.fromMillis), end]) {
    if (other !== end && other.untilMillis <= other.fromMillis) continue;
    const untilMillis = Math.min(other.fromMillis, whole.untilMillis);
    if (untilMillis > fromMillis) rest.push({ fromMillis, untilMillis });
    fromMillis = Math.max(fromMillis, other.untilMillis);
  }
  return rest;
}

export function totalMillis(periods: readonly Period[]): number {
  return periods.reduce((sum, { fromMillis, untilMillis }) => sum + untilMillis - fromMillis, 0);
}

/**
 * Formats a length of time, such as `1d2h`, rounded down to a second. `duration.ts` reads it.
 */
export function lengthText(millis: number): string {
  const days = Math.floor(millis / DAY);
  const rest = formatGoMillis(Math.floor((millis % DAY) / 1000) * 1000);
  return `${days}d${rest}`.replace(/(?<!\d)0[dms]/g, '') || '0s';
}

export function isoText(millis: number): string {
  return new Date(millis).toISOString();
}
