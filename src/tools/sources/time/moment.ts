import { unitMillis } from '../../../base/duration.js';
import { DAY, HOUR, MINUTE } from '../../../base/period.js';
import { safeJsonString } from '../../../base/plain-value.js';
import { ToolError } from '../../../base/tool-error.js';

/*
 * Parses the times that users give to `--time`, `--since` and `--until`, and prints times in a form
 * that can be typed back in. People paste these from logs and from other programs, so many forms
 * are accepted: ages ("10m", "2 days ago"), seconds since 1970, and dates with a time of day and a
 * zone.
 */

const YEAR_MILLIS = 365.25 * DAY;
const MAX_AGE_MILLIS = 500 * YEAR_MILLIS;
const MAX_TEXT_LENGTH = 100;

const COUNTS = 'one two three four five six seven eight nine ten';
const MONTHS =
  'january february march april may june july august september october november december';
const WEEKDAYS = 'sunday monday tuesday wednesday thursday friday saturday';
/**
 * Abbreviations of time zones, with their hours east of Greenwich. Some name several zones, such as
 * "cst" (America and China). If this machine's zone has one of the listed offsets, that offset is
 * used, and otherwise the first one. A `?` as the first offset means that there is no default, so
 * the time is then refused.
 */
const ZONES =
  ' z:0 ut:0 utc:0 gmt:0 wet:0 west:1 bst:1 cet:1 cest:2 eet:2 eest:3 msk:3 sast:2 ist:?,5.5 hkt:8 jst:9 kst:9 awst:8 acst:9.5 acdt:10.5 aest:10 aedt:11 nzst:12 nzdt:13 ast:-4 adt:-3 est:-5 edt:-4 cst:-6,8 cdt:-5 mst:-7 mdt:-6 pst:-8,8 pdt:-7 akst:-9 akdt:-8 hst:-10';

/** A time zone: returns its offset from UTC at a time, in ms. */
type Zone = (millis: number) => number;
/** Removes the first match from the text that is being read, and returns its groups. */
type Take = (pattern: RegExp) => (string | undefined)[];

/** A time that a user has named. */
export interface Moment {
  /** In ms since 1970, by this machine's clock. */
  readonly millis: number;
  /**
   * Set if the user gave an age, such as `10m`. If the cluster's clock differs from this machine's,
   * the age is counted back from the cluster's clock.
   */
  readonly ageMillis?: number | undefined;
}

/**
 * Whether the user means a time by this text, even an invalid one such as `25:00`. A plain number
 * does not count, because it may be a revision.
 */
export function isMoment(text: string): boolean {
  if (/^(\d{4}-\d\d-\d\d[T ])?\d\d?:\d\d(?!\d)/.test(text)) return true;
  return !/^\d+$/.test(text) && readMoment(text, 0) !== undefined;
}

/**
 * Parses a time as journalctl, git and kubectl take it, or as they and log files print it. Without
 * a zone it is local time, and a day means its start. Unlike `Date.parse` and the libraries for
 * natural language, this skips no word and guesses nothing: a misread time would make `revert` take
 * back the wrong changes.
 * @param name what the text is, for messages
 * @throws ToolError if it is no time, or if it can mean two
 */
export function parseMoment(text: string, name: string, nowMillis: number): Moment {
  const read =
    readMoment(text, nowMillis) ??
    'it must be a time such as 2026-01-31T12:00:00Z, 14:05 (today) or 10m (ago)';
  if (typeof read !== 'string') return read;
  throw new ToolError('invalid-argument', `invalid ${name} ${safeJsonString(text)}: ${read}`);
}

/**
 * Returns the time, or undefined if the text has no known form. If it has a known form but not
 * exactly one meaning, returns the reason as a string.
 */
function readMoment(typed: string, now: number): Moment | string | undefined {
  if (typed.length > MAX_TEXT_LENGTH) return undefined;
  if (/^\d+ ?M\b/.test(typed)) return 'M can mean minutes or months; write min or months';
  const bare = typed.trim().replace(/^["[](.*)["\]]$/, '$1');
  const text = bare
    .replace(/^(-\d+)M\b/, '$1months')
    .replace(/\s+/g, ' ')
    .toLowerCase();
  const ageMillis = text === 'now' ? 0 : readAge(text);
  if (ageMillis !== undefined) return { millis: now - ageMillis, ageMillis };
  const millis = readEpoch(text, now) ?? readCalendar(text, now);
  return typeof millis === 'number' ? { millis } : millis;
}

/**
 * Reads an age and returns it in ms: `1d12h`, `-10min`, `2.days.ago`, `an hour ago`, `last week`. A
 * time in the future, such as `+5min`, has a negative age.
 */
function readAge(text: string): number | undefined {
  // Counts in words become digits: "an hour" becomes "1 hour", and "two days" becomes "2 days".
  const counted = text.replace(/\b[a-z]+(?=[ .])/g, (word) =>
    /^(an?|last)$/.test(word) ? '1' : String(COUNTS.split(' ').indexOf(word) + 1 || word),
  );
  let age = 0;
  const rest = counted.replace(/(\d+(?:\.\d+)?)[ .]?([a-z]+),?[ .]?/g, (_, count, unit) => {
    age += Number(count) * (unitMillis(unit) ?? Number.NaN);
    return '';
  });
  if (rest === counted || !(age <= MAX_AGE_MILLIS)) return undefined;
  if (rest === '' || (rest === '-' && text[0] === '-') || rest === 'ago') return age;
  return (rest === '+' && text[0] === '+') || rest === 'left' ? -age : undefined;
}

/**
 * Reads seconds, milliseconds or microseconds since 1970. Without a leading `@` the number must be
 * within three years of the present, so that a revision is not taken for a time.
 */
function readEpoch(text: string, now: number): number | undefined {
  const [, at, digits] = /^(@)?(\d{1,10}(?:\.\d+)?|\d{13}|\d{16})(?: [+-]\d{4})?$/.exec(text) ?? [];
  const millis = Math.round(Number(digits?.replace(/^\d{10}(?=\d)/, '$&.')) * 1000);
  return at || Math.abs(now - millis) < 3 * YEAR_MILLIS ? millis : undefined;
}

/**
 * Reads a day, a time of day and a zone, in any order. Each part is removed from the text once it
 * has been recognized, and what remains must be the day. Returns ms since 1970, or else what
 * {@link readMoment} returns for a text that it cannot use.
 */
function readCalendar(text: string, now: number): number | string | undefined {
  if (mayBePeriod(text))
    return 'it can mean a period or a zone; give a period as --since and --until, and a zone as -0500';
  let rest = normalizeCalendarText(text);
  const take: Take = (pattern) => {
    const groups = pattern.exec(rest)?.slice(1) ?? [];
    rest = rest.replace(pattern, ' ').replace(/[ ,]+/g, ' ').trim();
    return groups;
  };
  const [hour, minute = '0', second = '0', fraction = '', half] = take(
    /(?:^| )(?:at )?(\d\d?):([0-5]\d)(?::([0-5]\d)(?:[.,](\d+))?)?(?!\d)(?: ?([ap])m\b)?/,
  );
  const hours = half ? (Number(hour) % 12) + (half === 'p' ? 12 : 0) : Number(hour ?? 0);
  const seconds = (hours * 60 + Number(minute)) * 60 + Number(second);
  const clock = seconds * 1000 + Number(fraction.padEnd(3, '0').slice(0, 3));
  const zone = takeZone(take, now);
  if (zone === undefined || clock > DAY || (half && Number(hour) > 12)) return undefined;
  const today = Math.floor((now + zone(now)) / DAY) * DAY;
  const day = rest === '' && hour !== undefined ? today : readDay(rest, today);
  if (typeof day !== 'number') return day;
  return resolveInZone(day + clock, zone, hour !== undefined);
}

/** Rewrites the forms that other programs print, so that the time of day stands apart as `H:MM`. */
function normalizeCalendarText(text: string): string {
  return (
    text
      // Go prints its monotonic clock after the zone, and JavaScript the zone's name.
      .replace(/ m=[+-][\d.]+$|(?<=[+-]\d{4}) \(.*\)$/, '')
      .replace(/ \((.*)\)$/, ' $1')
      .replace(/^(\d{4})-?(\d\d)-?(\d\d)t(\d\d)-?(\d\d)-?(\d\d)/, '$1-$2-$3 $4:$5:$6')
      .replace(/(-\d\d?)t(?=\d)|(\/\d{4}):/, '$1$2 ')
      .replace(/\bnoon\b/, '12:00')
      .replace(/\bmidnight\b/, '0:00')
      .replace(/(?<=^| )\d\d?(?= ?[ap]m\b)/, '$&:00')
  );
}

/**
 * Returns the moment at which the clocks of a zone show a date and time. When the clocks change for
 * daylight saving, a time may be skipped or occur twice; the reason is then returned as a string.
 * @param asUtc the date and time in ms since 1970, as if the zone were UTC
 */
function resolveInZone(
  asUtc: number,
  zone: Zone,
  hasTimeOfDay: boolean,
): number | string | undefined {
  // The zone's offset is either that of the day before or that of the day after.
  const candidates = [-DAY, DAY].map((shift) => asUtc - zone(asUtc + shift));
  const [first, other = first] = candidates.filter((moment) => moment + zone(moment) === asUtc);
  // A date without a time means the start of the day. It is not refused even in a zone whose clocks
  // skip or repeat midnight on that day.
  if (!hasTimeOfDay) return first ?? candidates[0];
  if (first === undefined) return 'the clocks of this time zone skip that time';
  if (other === undefined || first === other) return first;
  return `it occurs twice in this time zone; write ${timeText(first)} or ${timeText(other)}`;
}

/**
 * Whether a text such as `9:00-10:00` may mean a period, and not 9:00 in the zone -10:00. A text
 * with a year is always taken for a timestamp with its zone.
 */
function mayBePeriod(text: string): boolean {
  const [, first, second] = /(?:^| )(\d\d?):[\d:]+-(\d\d?)/.exec(text) ?? [];
  return Number(first) <= Number(second) && !/\d{4}/.test(text);
}

/** Returns the local zone if the text has none, and undefined for one that is not known. */
function takeZone(take: Take, now: number): Zone | undefined {
  const [sign, hours, minutes = '0'] = take(
    /(?:^| )(?:gmt|utc)?([+-])([01]?\d|2[0-3])(?::?([0-5]\d))?(?: [a-z]{2,4}[tck]$| \1\d+$| |$)/,
  );
  if (sign) return () => Number(`${sign}1`) * (Number(hours) * 60 + Number(minutes)) * MINUTE;
  const [timeZone] = take(/(?:^| )([a-z]+\/[a-z][\w/+-]+)$/);
  if (timeZone !== undefined) return zoneNamed(timeZone);
  const names = ZONES.match(/[a-z]+/g)?.join('|');
  const [name] = take(new RegExp(`(?:^| )(${names})(?: |$)`));
  const listed = new RegExp(` ${name}:(\\S+)`).exec(ZONES)?.[1];
  if (listed === undefined) return offsetMillis;
  const offsets = listed.split(',').map((each) => Number(each) * HOUR);
  const [offset = Number.NaN] = offsets.includes(offsetMillis(now)) ? [offsetMillis(now)] : offsets;
  return Number.isNaN(offset) ? undefined : () => offset;
}

function zoneNamed(timeZone: string): Zone | undefined {
  try {
    const format = new Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' });
    return (millis) =>
      -Date.parse(`1970-01-01T00:00${/[+-]\d\d:\d\d/.exec(format.format(millis)) ?? 'Z'}`);
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    return undefined;
  }
}

/**
 * Reads a day such as `yesterday`, `last friday` or `fri jan 30`. Both `today` and the result are
 * the start of a day in ms since 1970, as if the zone were UTC.
 */
function readDay(text: string, today: number): number | string | undefined {
  const near = ['yesterday', 'today', 'tomorrow'].indexOf(text);
  if (near >= 0) return today + (near - 1) * DAY;
  const [, last, word, date] = /^(last[ .])?([a-z]+)(?: (.+))?$/.exec(text) ?? [];
  const weekday = indexIn(WEEKDAYS, word);
  if (weekday < 0) return readDate(text, today);
  const day = date === undefined ? today : readDate(date, today);
  if (typeof day !== 'number') return day;
  const daysSince = (new Date(day).getUTCDay() - weekday + 7) % 7;
  if (date === undefined) return today - (daysSince || (last ? 7 : 0)) * DAY;
  return daysSince === 0 ? day : 'that date falls on a different day of the week';
}

/**
 * Reads a date, unless it can mean two days, as `01/02/2026` can. A date without a year is the
 * latest such day up to tomorrow, because a log that was written in another zone may already have
 * tomorrow's date.
 */
function readDate(text: string, today: number): number | undefined {
  const thisYear = new Date(today + DAY).getUTCFullYear();
  const readings = [
    /^(?<year>\d{4})[-/.](?<month>\d\d?)[-/.](?<day>\d\d?)$/,
    /^(?<day>\d\d?)[-/.](?<month>\d\d?)[-/.](?<year>\d{4})$/,
    /^(?<month>\d\d?)[-/.](?<day>\d\d?)[-/.](?<year>\d{4})$/,
    /^(?<month>[a-z]+) (?<day>\d\d?)(st|nd|rd|th)?( (?<year>\d{4}))?$/,
    /^(?<day>\d\d?)(st|nd|rd|th)?[-/ ](?<month>[a-z]+)([-/ ](?<year>\d{4}))?$/,
    // A line of Kubernetes' logs begins with its severity, the month and the day: I0131.
    /^[iwef](?<month>\d\d)(?<day>\d\d)$/,
  ].flatMap((pattern) => {
    const { year, month, day } = pattern.exec(text)?.groups ?? {};
    const index = Number(month) > 0 ? Number(month) - 1 : indexIn(MONTHS, month);
    const found = (year ? [Number(year)] : [thisYear, thisYear - 1])
      .map((each) => new Date(0).setUTCFullYear(each, index, Number(day)))
      .find((at) => new Date(at).getUTCMonth() === index && (year || at <= today + DAY));
    return found ?? [];
  });
  return new Set(readings).size === 1 ? readings[0] : undefined;
}

/** Returns the position of the name that begins with a word of three or more letters, or -1. */
function indexIn(names: string, word = ''): number {
  return names.split(' ').findIndex((name) => word.length >= 3 && name.startsWith(word));
}

function offsetMillis(millis: number): number {
  return -new Date(millis).getTimezoneOffset() * MINUTE;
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
