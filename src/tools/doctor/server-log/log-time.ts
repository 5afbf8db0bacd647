/** Parses the times that etcd, journals and container runtimes write. */

import { DAY } from '../../../base/period.js';

const DATE_TIME = /^(\d{4})[-/](\d\d)[-/](\d\d)[T ](\d\d:\d\d:\d\d)([.,]\d+)? ?(Z|[+-]\d\d:?\d\d)?/;
const SECONDS_SINCE_1970 = /^(\d{10}(\.\d+)?|\d\.\d+e\+09)$/;
/** Log stores count milliseconds, microseconds or nanoseconds. */
const FRACTIONS_SINCE_1970 = /^(\d{13})(\d{3}|\d{6})?$/;
const SYSLOG_TIME = /^([A-Z][a-z]{2}) +(\d\d?) (\d\d:\d\d:\d\d)(\.\d+)?/;
export const HALF_YEAR_MILLIS = 182 * DAY;
/** Threads log slightly out of order, and some of etcd 3.4's times are whole seconds. */
export const MAX_DISORDER_MILLIS = 2000;

/** The length of `2026-01-02T03:04:`. */
const MINUTE_LENGTH = 17;
/** The minute and zone of the time that was parsed last. Most lines share them with the next. */
let recent = { minute: '?', zone: '?', millis: 0 };

/** Returns a time in ms since 1970. One without a zone is taken as local time. */
export function parseLogTime(text: string): number | undefined {
  if (text.slice(0, MINUTE_LENGTH) === recent.minute && text.endsWith(recent.zone)) {
    const seconds = Number(text.slice(MINUTE_LENGTH, -recent.zone.length));
    if (seconds >= 0 && seconds < 60) return recent.millis + seconds * 1000;
  }
  const match = DATE_TIME.exec(text);
  if (match === null) return parseEpochTime(text);
  const [, year, month, day, clock = '', fraction = '', zone = ''] = match;
  const millis = Date.parse(`${year}-${month}-${day}T${clock.slice(0, 5)}:00${zone}`);
  if (Number.isNaN(millis)) return undefined;
  if (zone !== '') recent = { minute: text.slice(0, MINUTE_LENGTH), zone, millis };
  return millis + Number(clock.slice(6) + fraction.replace(',', '.')) * 1000;
}

function parseEpochTime(text: string): number | undefined {
  if (SECONDS_SINCE_1970.test(text)) return Number(text) * 1000;
  const [, millis, fraction = '0'] = FRACTIONS_SINCE_1970.exec(text) ?? [];
  return millis === undefined ? undefined : Number(`${millis}.${fraction}`);
}

/** Moves a time whose year is unknown into the year in which it is nearest to another. */
export function inYearNear(time: number, reference: number): number {
  const date = new Date(time);
  const years = Math.round((reference - time) / (365.25 * DAY));
  return date.setFullYear(date.getFullYear() + years);
}

/**
 * Parses a time such as `Jan  2 03:04:05`, which has neither year nor zone. It is taken as local
 * time, in the last year in which it does not lie ahead.
 */
export function parseSyslogTime(text: string, nowMillis: number): number | undefined {
  const [, month, day, clock, fraction = '0'] = SYSLOG_TIME.exec(text) ?? [];
  if (month === undefined) return undefined;
  const thisYear = new Date(nowMillis).getFullYear();
  return [thisYear + 1, thisYear, thisYear - 1]
    .map((year) => Date.parse(`${month} ${day} ${year} ${clock}`) + Number(fraction) * 1000)
    .find((millis) => millis <= nowMillis + DAY);
}
