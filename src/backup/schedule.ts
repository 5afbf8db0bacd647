import { Cron } from 'croner';
import { isError } from '../base/errors.js';
import type { Clock } from '../platform/clock.js';
import { pause } from '../platform/pause.js';
import { latestBackup } from './catalog.js';
import type { Manifest } from './manifest.js';
import type { BackupStore } from './store.js';

/** Maximum length of a single wait, so that a change of the clock is noticed. */
const MAX_WAIT_MILLIS = 60 * 1000;
const FIRST_RETRY_MILLIS = 1000;
const MAX_RETRY_MILLIS = 5 * 60 * 1000;

/** Times at which something is due, as in a crontab. Times are milliseconds since the Unix epoch. */
export class Schedule {
  readonly #cron: Cron;

  private constructor(cron: Cron) {
    this.#cron = cron;
  }

  /**
   * Parses `MINUTE HOUR DAY MONTH WEEKDAY`, with an optional leading field for seconds, or
   * `@daily`. Times are in this machine's time zone.
   * @throws Error if the text is invalid, or names a time that never occurs
   */
  static parse(text: string): Schedule {
    let cron: Cron;
    try {
      cron = new Cron(text, { paused: true });
    } catch (error) {
      if (!isError(error)) throw error;
      const reason = error.message.replace(/^CronPattern: /, '');
      throw new Error(`the schedule "${text}" is wrong: ${reason}`, { cause: error });
    }
    if (cron.getPattern() === undefined || cron.nextRun() === null) {
      throw new Error(`the schedule "${text}" names a time that never comes`);
    }
    return new Schedule(cron);
  }

  /** Returns the last scheduled time that is not later than `now`; undefined if there is none. */
  last(now: number): number | undefined {
    // Add 1 ms, because the library returns only times strictly before the given one.
    return this.#cron.previousRuns(1, new Date(now + 1))[0]?.getTime();
  }

  /** Returns the first scheduled time after `now`. */
  next(now: number): number {
    return this.#cron.nextRun(new Date(now))?.getTime() ?? Number.POSITIVE_INFINITY;
  }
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

async function handle(due: number, options: ScheduledWork): Promise<void> {
  const { schedule, clock, work, onFailure, signal } = options;
  for (let failures = 0; !signal.aborted; failures++) {
    try {
      await work(due);
      return;
    } catch (error) {
      if (signal.aborted) return;
      const now = clock.wallMillis();
      const left = schedule.next(now) - now;
      // Wait at most half of the remaining time, so that another attempt fits in before the next
      // scheduled time.
      const retryMillis = Math.min(
        FIRST_RETRY_MILLIS * 2 ** failures,
        MAX_RETRY_MILLIS,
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

/**
 * Returns the latest usable backup of a cluster if it was started between `since` and `now`. A
 * backup with a later time does not count: it was made while a clock was wrong.
 * @throws StoreError
 */
export async function backupSince(
  store: BackupStore,
  clusterId: string,
  since: number,
  now: number,
): Promise<Manifest | undefined> {
  const latest = await latestBackup(store, clusterId, now);
  return latest !== undefined && Date.parse(latest.startedAt) >= since ? latest : undefined;
}
