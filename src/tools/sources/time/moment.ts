import { parseGoDuration } from '../../../base/go-format.js';
import { safeJsonString } from '../../../base/plain-value.js';
import { ToolError } from '../../../base/tool-error.js';

const HOUR_MILLIS = 60 * 60 * 1000;
const DAY_MILLIS = 24 * HOUR_MILLIS;

/** The start of an ISO time. `Date.parse` alone would also accept many ambiguous formats. */
const ISO_TIME = /^(\d{4}-\d\d-\d\d)[T ]\d\d:\d\d/;
const CLOCK_TIME = /^\d\d?:\d\d(:\d\d(\.\d+)?)?$/;
const AGE = /^(?:(\d{1,5})d)?((?:\d+(?:\.\d+)?(?:h|ms|m|s))*)(?: ago)?$/;

/** A time that a user has named. */
export interface Moment {
  /** Since 1970, by this machine's clock. */
  readonly millis: number;
  /** Set for a time such as `10m`, which is better counted back from the cluster's own clock. */
  readonly ageMillis?: number | undefined;
}

/** Whether a text has one of the forms of {@link parseMoment}. */
export function isMoment(text: string): boolean {
  return ISO_TIME.test(text) || CLOCK_TIME.test(text) || (/^\d/.test(text) && AGE.test(text));
}

/**
 * Parses an age (`10m`, `1d12h`), a time of today (`14:05`) or a date with a time. Without a zone
 * it is local time.
 * @param name what the text is, for messages
 * @throws ToolError if it is no time, or if it can mean two
 */
export function parseMoment(text: string, name: string, nowMillis: number): Moment {
  const invalid = (reason: string) =>
    new ToolError('invalid-argument', `invalid ${name} ${safeJsonString(text)}: ${reason}`);
  const [, days = '0', duration] = (/^\d/.test(text) && text.length < 40 && AGE.exec(text)) || [];
  // Durations of centuries have too many nanoseconds.
  if (duration !== undefined && !/\d{7}[\d.]*h|\d{9}/.test(duration)) {
    const ageMillis = Number(days) * DAY_MILLIS + parseGoDuration(duration || '0') / 1e6;
    return { millis: nowMillis - ageMillis, ageMillis };
  }
  const today = localText(nowMillis).slice(0, 10);
  const full = CLOCK_TIME.test(text) ? `${today}T${text.replace(/^\d:/, '0$&')}` : text;
  const [, day] = ISO_TIME.exec(full) ?? [];
  const millis = Date.parse(full);
  // Date.parse takes the 30th of February for a day in March.
  if (day === undefined || !new Date(day).toJSON()?.startsWith(day) || Number.isNaN(millis)) {
    throw invalid('it must be a time such as 2026-01-31T12:00:00Z, 14:05 (today) or 10m (ago)');
  }
  if (!CLOCK_TIME.test(full.slice(11))) return { millis };
  const asUtc = Date.parse(`${day}T${full.slice(11)}Z`);
  const readings = [-DAY_MILLIS, DAY_MILLIS]
    .map((shift) => asUtc - offsetMillis(asUtc + shift))
    .filter((reading) => reading + offsetMillis(reading) === asUtc);
  const [first, second = first] = readings;
  if (first === undefined) throw invalid('the clocks of this time zone skip that time');
  if (second === undefined || first === second) return { millis };
  throw invalid(`this time zone has it twice; write ${timeText(first)} or ${timeText(second)}`);
}

function offsetMillis(millis: number): number {
  return -new Date(millis).getTimezoneOffset() * 60_000;
}

function localText(millis: number): string {
  return new Date(millis + offsetMillis(millis)).toISOString().slice(0, 19);
}

/** Returns a time in the local zone, to a second, as {@link parseMoment} reads it. */
export function timeText(millis: number): string {
  const offset = offsetMillis(millis);
  if (offset === 0) return `${localText(millis)}Z`;
  const hours = new Date(Math.abs(offset)).toISOString().slice(11, 16);
  return `${localText(millis)}${offset < 0 ? '-' : '+'}${hours}`;
}
