import { quoteGo } from './go-format.js';
import { DAY, HOUR, MINUTE, WEEK } from './period.js';
import { ToolError } from './tool-error.js';

/*
 * What a duration means in etcdkit's own flags: ages, retention and the checks of backups. The time
 * limits that etcd's tools have, such as `--command-timeout`, are Go's (`go-format.ts`).
 *
 * `m` is a minute in Go and systemd, but a month in restic and Borg. It counts as a minute, except
 * where it says how long backups are kept, because people mean months there too.
 */

const YEAR = 365.25 * DAY;

interface Unit {
  readonly names: RegExp;
  /** For a month and a year, systemd's average. */
  readonly millis: number;
  /** Set if the length varies in the calendar. */
  readonly longestMillis?: number;
}

const UNITS: readonly Unit[] = [
  { names: /^(us|usec)$/, millis: 0.001 },
  { names: /^(ms|msec)$/, millis: 1 },
  { names: /^(s|secs?|seconds?)$/, millis: 1000 },
  { names: /^(m|mins?|minutes?)$/, millis: MINUTE },
  { names: /^(h|hrs?|hours?)$/, millis: HOUR },
  { names: /^(d|days?)$/, millis: DAY },
  { names: /^(w|weeks?)$/, millis: WEEK },
  { names: /^(M|mo|months?)$/, millis: YEAR / 12, longestMillis: 31 * DAY },
  { names: /^(y|years?)$/, millis: YEAR, longestMillis: 366 * DAY },
];

const LENGTH = /^(\d{1,9}(min|mo|[smhdwMy])){1,5}$/;
/** Matches the unit `m`, unless hours before it or seconds after it show that it means minutes. */
const BARE_M = /(?<=\d)(?<!h\d+)m(?![a-z]|\d+s)/g;

/** A value has several plausible meanings, one of which would do harm. */
export class AmbiguousValueError extends ToolError {
  /** Matches the flags that the value may have come from, without their dashes. */
  readonly flags: RegExp;
  /** For each meaning, a function that rewrites the value of such a flag to say just that. */
  readonly readings: readonly ((value: string) => string)[];

  constructor(message: string, flags: RegExp, readings: AmbiguousValueError['readings']) {
    super('invalid-argument', message);
    this.flags = flags;
    this.readings = readings;
  }
}

/** Returns the length of a unit such as `h` or `days`, or undefined if there is no such unit. */
export function unitMillis(name: string): number | undefined {
  return unitOf(name)?.millis;
}

/**
 * Parses an age such as `30m` or `1d12h`, which something must not exceed.
 * @throws ToolError, also for 0
 */
export function parseAge(text: string, flag: string): number {
  const millis = parseLength(text, flag);
  // With months in place of minutes, a check of the age would never fail.
  requireClearUnit(text, flag, /M/g, new RegExp(`^${flag.slice(2)}$`));
  return millis;
}

/**
 * Parses a period such as `14d` or `6mo`, for which backups are kept. Months and years have their
 * greatest length, so the period is never shorter than by the calendar.
 * @throws ToolError, also for 0
 */
export function parseKeptPeriod(text: string, flag: string): number {
  const millis = parseLength(text, flag);
  refuseBareM(text, flag);
  return millis;
}

/** @throws AmbiguousValueError if a text that says how long backups are kept has the unit `m` */
export function refuseBareM(text: string, flag: string): void {
  requireClearUnit(text, flag, BARE_M, /^(keep|keep-within|window)$/);
}

function requireClearUnit(text: string, flag: string, unit: RegExp, flags: RegExp): void {
  if (text.search(unit) < 0) return;
  const readings = ['mo', 'min'].map((name) => (value: string) => value.replace(unit, name));
  const clear = readings.map((rewrite) => rewrite(text)).join(' or ');
  const message = `${flag} ${quoteGo(text)} could mean months or minutes: write ${clear}`;
  throw new AmbiguousValueError(message, flags, readings);
}

function parseLength(text: string, flag: string): number {
  let millis = 0;
  for (const [, count, name = ''] of LENGTH.test(text) ? text.matchAll(/(\d+)(\D+)/g) : []) {
    const unit = unitOf(name);
    millis += Number(count) * (unit?.longestMillis ?? unit?.millis ?? 0);
  }
  if (millis > 0) return millis;
  const message = `invalid ${flag} ${quoteGo(text)}: it must be a duration such as 14d, with the units s, min, h, d, w, mo and y`;
  throw new ToolError('invalid-argument', message);
}

function unitOf(name: string): Unit | undefined {
  return UNITS.find(({ names }) => names.test(name));
}
