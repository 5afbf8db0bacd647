/*
 * Periods and lengths of time, in milliseconds. What etcd prints has Go's format (`go-format.ts`).
 */

export const SECOND = 1000;
export const MINUTE = 60 * SECOND;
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
 * Formats a length of time for people: `0.4 ms`, `233 ms`, `1.2 s`, `39 s`, `11 hours`, `3 days`.
 * Minutes, hours and days begin at two, since one of them would be rounded too coarsely.
 */
export function durationText(millis: number): string {
  const figure = (value: number) => value.toFixed(value < 9.95 ? 1 : 0);
  const count = (unit: number) => Math.round(millis / unit);
  if (count(1) < SECOND) return `${figure(millis)} ms`;
  if (count(SECOND) < 120) return `${figure(millis / SECOND)} s`;
  if (count(MINUTE) < 120) return `${count(MINUTE)} minutes`;
  if (count(HOUR) < 48) return `${count(HOUR)} hours`;
  return `${count(DAY)} days`;
}

/**
 * Formats a length of time as one word that `duration.ts` reads, such as `1d2h`, rounded down to a
 * second.
 * @param maxUnits leaves out the smaller units beyond this number
 */
export function lengthText(millis: number, maxUnits?: number): string {
  const counts = {
    d: millis / DAY,
    h: (millis % DAY) / HOUR,
    m: (millis % HOUR) / MINUTE,
    s: (millis % MINUTE) / SECOND,
  };
  const parts = Object.entries(counts)
    .filter(([, count]) => count >= 1)
    .map(([unit, count]) => `${Math.floor(count)}${unit}`);
  return parts.slice(0, maxUnits).join('') || '0s';
}

export function isoText(millis: number): string {
  return new Date(millis).toISOString();
}
