import { Cron } from 'croner';
import { doublingMillis } from '../../backoff.js';
import { isError } from '../../errors.js';
import { formatGoMillis, parseGoDuration } from '../../go-format.js';
import { MINUTE, SECOND } from '../../period.js';
import type { Clock } from './clock.js';
import { pause } from './pause.js';

/*
 * Schedules in the syntax of a crontab, and the loop that runs backups by them, for `backup run
 * --schedule` and for a server's own backups.
 *
 * The library croner computes the times. Users bring their schedules from k3s, RKE2 and Kubernetes'
 * CronJobs, which use Go's robfig/cron. That accepts some spellings that croner refuses or reads
 * differently, so the functions at the end of this file rewrite them first.
 */

/** Maximum length of a single wait, so that a change of the clock is noticed. */
const MAX_WAIT_MILLIS = MINUTE;
const FIRST_RETRY_MILLIS = 1000;
const MAX_RETRY_MILLIS = 5 * MINUTE;
/** Work that has run this long, and past the next scheduled time, is reported as overdue. */
const OVERDUE_MILLIS = 10 * MINUTE;

const TIME_ZONE = /^(?:CRON_)?TZ=(\S*)\s*/;
const INTERVAL = /^@every(?:\s+|$)/;

type Times = Pick<Schedule, 'last' | 'next'>;

/**
 * Times at which something is due, as in a crontab. Times are milliseconds since the Unix epoch.
 */
export class Schedule {
  readonly #times: Times;

  private constructor(times: Times) {
    this.#times = times;
  }

  /**
   * Parses `MINUTE HOUR DAY MONTH WEEKDAY`, with an optional leading field for seconds, a name such
   * as `@daily`, or `@every 90m`. Times are in this machine's time zone, unless the text begins
   * with `CRON_TZ=ZONE` or `TZ=ZONE`.
   * @throws Error if the text is invalid, or names a time that never occurs
   */
  static parse(text: string): Schedule {
    const zone = TIME_ZONE.exec(text.trim())?.[1];
    const rest = text.trim().replace(TIME_ZONE, '');
    let times: Times | undefined;
    try {
      const timezone = zone === undefined ? undefined : timeZoneOf(zone);
      times = INTERVAL.test(rest)
        ? intervalTimes(rest.replace(INTERVAL, ''))
        : cronTimes(rest, timezone);
    } catch (error) {
      if (!isError(error)) throw error;
      const reason = error.message.replace(/^(CronPattern|time): /, '');
      throw new Error(`the schedule "${text}" is wrong: ${reason}`, { cause: error });
    }
    if (times === undefined) {
      throw new Error(`the schedule "${text}" names a time that never comes`);
    }
    return new Schedule(times);
  }

  /** Returns the last scheduled time that is not later than `now`; undefined if there is none. */
  last(now: number): number | undefined {
    return this.#times.last(now);
  }

  /** Returns the first scheduled time after `now`. */
  next(now: number): number {
    return this.#times.next(now);
  }
}

/** Reads the name of a zone as Go does. Returns undefined for the zone of this machine. */
function timeZoneOf(name: string): string | undefined {
  if (name === 'Local') return undefined;
  try {
    return new Intl.DateTimeFormat('en', { timeZone: name || 'UTC' }).resolvedOptions().timeZone;
  } catch (error) {
    throw new Error(`there is no time zone "${name}"`, { cause: error });
  }
}

/** Returns undefined if no time in the future matches. */
function cronTimes(pattern: string, timezone: string | undefined): Times | undefined {
  const cron = new Cron(plainCronPattern(pattern), { paused: true, ...(timezone && { timezone }) });
  if (cron.getPattern() === undefined || cron.nextRun() === null) return undefined;
  return {
    // Add 1 ms, because the library returns only times strictly before the given one.
    last: (now) => cron.previousRuns(1, new Date(now + 1))[0]?.getTime(),
    next: (now) => cron.nextRun(new Date(now))?.getTime() ?? Number.POSITIVE_INFINITY,
  };
}

/**
 * Counts the intervals from the Unix epoch, so that all members agree on the times, and a restart
 * does not move them. As in robfig/cron, an interval is a whole number of seconds, at least one.
 */
function intervalTimes(duration: string): Times {
  const nanos = parseGoDuration(duration);
  if (nanos <= 0) throw new Error('the interval must be above 0');
  const millis = Math.max(1, Math.floor(nanos / 1e9)) * SECOND;
  const last = (now: number): number => now - (now % millis);
  return { last, next: (now) => last(now) + millis };
}

export interface ScheduledWork {
  readonly schedule: Schedule;
  readonly clock: Clock;
  /**
   * The scheduled task. It must do nothing if it has already been done since `due`, perhaps by
   * another process.
   * @param due in milliseconds since the Unix epoch
   */
  readonly work: (due: number) => Promise<void>;
  /**
   * Called when `work` failed.
   * @param retryMillis time until the retry; undefined if there is no retry before the next
   *   scheduled time
   */
  readonly onFailure: (error: unknown, retryMillis: number | undefined) => void | Promise<void>;
  /**
   * Called every ten minutes while `work` runs past the next scheduled time. Work that hangs would
   * otherwise stop the schedule without a failure.
   * @param running how long the work has run, such as `10m0s`
   */
  readonly onOverdue?: ((running: string) => void) | undefined;
  /** Stops the schedule. `work` must also stop when this signal is aborted. */
  readonly signal: AbortSignal;
}

/**
 * Runs `work` at each scheduled time until the signal is aborted, beginning with the most recent
 * scheduled time in the past. Failed work is retried with growing pauses until the next scheduled
 * time. If several scheduled times pass while `work` runs, or because the clock was changed, `work`
 * runs only for the last of them.
 */
export async function runOnSchedule(options: ScheduledWork): Promise<void> {
  const { schedule, clock, signal } = options;
  let handled: number | undefined;
  while (!signal.aborted) {
    const now = clock.wallMillis();
    const due = schedule.last(now);
    if (due !== undefined && due !== handled) {
      await handle(due, options);
      handled = due;
    } else {
      await pause(Math.min(schedule.next(now) - now, MAX_WAIT_MILLIS), options);
    }
  }
}

/**
 * Runs the work for one scheduled time, and retries it until it succeeds or the next one is due.
 */
async function handle(due: number, options: ScheduledWork): Promise<void> {
  const { schedule, clock, onFailure, signal } = options;
  for (let failures = 0; !signal.aborted; failures++) {
    try {
      await attempt(due, options);
      return;
    } catch (error) {
      if (signal.aborted) return;
      const now = clock.wallMillis();
      const left = schedule.next(now) - now;
      // Wait at most half of the remaining time, so that another attempt fits in before the next
      // scheduled time.
      const retryMillis = Math.min(
        doublingMillis(FIRST_RETRY_MILLIS, MAX_RETRY_MILLIS, failures),
        Math.max(FIRST_RETRY_MILLIS, left / 2),
      );
      const isLast = retryMillis >= left;
      await onFailure(error, isLast ? undefined : retryMillis);
      if (isLast) return;
      await pause(retryMillis, options);
    }
    if (schedule.last(clock.wallMillis()) !== due) return;
  }
}

/** Runs the work once, and reports it as overdue while it takes too long. */
async function attempt(due: number, options: ScheduledWork): Promise<void> {
  const { schedule, clock, work, onOverdue } = options;
  let runningMillis = 0;
  const watch = clock.setPeriodic(OVERDUE_MILLIS, () => {
    runningMillis += OVERDUE_MILLIS;
    if (clock.wallMillis() >= schedule.next(due)) onOverdue?.(formatGoMillis(runningMillis));
  });
  try {
    await work(due);
  } finally {
    watch.cancel();
  }
}

interface Field {
  readonly min: number;
  readonly max: number;
  /** Names of the values, beginning with that of `min`. */
  readonly names?: readonly string[];
}

/** Second, minute, hour, day, month, weekday. */
const FIELDS: readonly Field[] = [
  { min: 0, max: 59 },
  { min: 0, max: 59 },
  { min: 0, max: 23 },
  { min: 1, max: 31 },
  { min: 1, max: 12, names: 'jan feb mar apr may jun jul aug sep oct nov dec'.split(' ') },
  { min: 0, max: 6, names: 'sun mon tue wed thu fri sat'.split(' ') },
];

/** `FIRST[-LAST][/STEP]` */
const ITEM = /^([*?]|\+?\d+|[a-z]{3})(?:-(\+?\d+|[a-z]{3}))?(?:\/(\+?\d+))?$/i;

/**
 * Rewrites each field of a crontab line as `*` or as a list of numbers. Anything that robfig/cron
 * would refuse stays as it is, so that croner accepts it or says what is wrong.
 */
function plainCronPattern(text: string): string {
  const words = text.split(/\s+/);
  if (words.length < FIELDS.length - 1) return text;
  // Only a line with more than five fields begins with the seconds.
  const fields = FIELDS.slice(words.length < FIELDS.length ? 1 : 0);
  return words
    .map((word, at) => {
      const field = fields[at];
      return field === undefined ? word : plainField(word, field);
    })
    .join(' ');
}

function plainField(word: string, field: Field): string {
  const items = word.split(',').filter((item) => item !== '');
  const plain = items.map((item) => plainItem(item, field));
  if (items.length === 0 || plain.includes(undefined)) {
    return plain.map((item, at) => item ?? items[at]).join() || word;
  }
  // `*` must not be written out as a list of all values, because cron treats the two differently.
  // If the day of the month and the weekday are both lists, a date needs to match only one of them.
  // If one is `*`, the date must match the other.
  return plain.includes('*') ? '*' : plain.join();
}

function plainItem(item: string, field: Field): string | undefined {
  const [, from, to, stepText] = ITEM.exec(item) ?? [];
  const step = Number(stepText ?? 1);
  if (from === undefined || step === 0) return undefined;
  const isAll = from === '*' || from === '?';
  if (isAll && step === 1) return '*';
  const first = isAll ? field.min : numberOf(from, field);
  const isOpen = isAll || (to === undefined && stepText !== undefined);
  const last = isOpen ? field.max : numberOf(to ?? from, field);
  if (!(field.min <= first && first <= last && last <= field.max)) return undefined;
  const length = Math.floor((last - first) / step) + 1;
  return Array.from({ length }, (_, index) => first + index * step).join();
}

/** Returns NaN for an unknown name. */
function numberOf(text: string, { min, names = [] }: Field): number {
  const index = names.indexOf(text.toLowerCase());
  return index < 0 ? Number(text) : min + index;
}
