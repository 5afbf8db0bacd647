import { formatGoMillis, quoteGo } from './go-format.js';
import { ToolError } from './tool-error.js';

/*
 * Periods and lengths of time, as retention and the reports of backups use them.
 */

export const MINUTE = 60 * 1000;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;
export const WEEK = 7 * DAY;

/** Months and years have their greatest length, so a period is never shorter than by the calendar. */
const MONTH = 31 * DAY;
const YEAR = 366 * DAY;

export const UNIT_MILLIS: Readonly<Record<string, number>> = {
  s: 1000,
  m: MINUTE,
  min: MINUTE,
  h: HOUR,
  d: DAY,
  w: WEEK,
  M: MONTH,
  mo: MONTH,
  y: YEAR,
};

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
 * Parses a length of time such as `14d` or `1h30m`.
 * @throws ToolError, also for 0
 */
export function parseLength(text: string, flag: string): number {
  let millis = 0;
  const isValid = /^(\d{1,9}(min|mo|[smhdwMy])){1,5}$/.test(text);
  for (const [, count, unit = ''] of isValid ? text.matchAll(/(\d+)(\D+)/g) : []) {
    millis += Number(count) * (UNIT_MILLIS[unit] ?? 0);
  }
  if (millis > 0) return millis;
  const message = `invalid ${flag} ${quoteGo(text)}: it must be a duration such as 14d, with the units s, min, h, d, w, mo and y`;
  throw new ToolError('invalid-argument', message);
}

/**
 * Formats a length of time, such as `1d2h`, rounded down to a second. {@link parseLength} reads it.
 */
export function lengthText(millis: number): string {
  const days = Math.floor(millis / DAY);
  const rest = formatGoMillis(Math.floor((millis % DAY) / 1000) * 1000);
  return `${days}d${rest}`.replace(/(?<!\d)0[dms]/g, '') || '0s';
}

export function isoText(millis: number): string {
  return new Date(millis).toISOString();
}
