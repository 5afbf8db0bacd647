import { parseGoDuration } from '../base/go-format.js';
import type { Clock, Timer } from '../base/platform/time/clock.js';
import { nodeClock } from '../base/platform/time/node-clock.js';
import { ActionQueue } from './action-queue.js';

const NANOS_PER_MILLI = 1e6;
/**
 * The clock advances in steps of this size, which is at most a heartbeat interval. The members can
 * exchange messages after each step, so advancing the clock causes no elections.
 */
const STEP_MILLIS = 50;
/** Real time between two steps. */
const PAUSE_MILLIS = 1;
/** Real time to wait after the last step, so that the members can finish the work that is due. */
const SETTLE_MILLIS = 10;

/** The longest timer interval. Node.js replaces longer intervals with 1 ms. */
const MAX_TIMER_MILLIS = 2 ** 31 - 1;

interface PendingTimer {
  readonly dueMillis: number;
  readonly callback: () => void;
  real: Timer;
}

/** The clock of a test server. It runs like the real clock, and a test can also move it forward. */
export class TestClock implements Clock {
  readonly #pending = new Set<PendingTimer>();
  /** Only one call of `advance` runs at a time, so that the steps stay small. */
  readonly #advances = new ActionQueue();
  /** How far this clock is ahead of the real clock. */
  #aheadMillis = 0;

  wallMillis(): number {
    return nodeClock.wallMillis() + this.#aheadMillis;
  }

  monotonicMillis(): number {
    return nodeClock.monotonicMillis() + this.#aheadMillis;
  }

  setTimer(delayMillis: number, callback: () => void): Timer {
    const timer: PendingTimer = {
      dueMillis: this.monotonicMillis() + delayMillis,
      callback,
      real: nodeClock.setTimer(delayMillis, () => this.#fire(timer)),
    };
    this.#pending.add(timer);
    return { cancel: () => this.#cancel(timer) };
  }

  defer(callback: () => void): void {
    nodeClock.defer(callback);
  }

  setPeriodic(intervalMillis: number, callback: () => void): Timer {
    const interval = Math.min(intervalMillis, MAX_TIMER_MILLIS);
    let dueMillis = this.monotonicMillis() + interval;
    const next = (): Timer =>
      this.setTimer(Math.max(0, dueMillis - this.monotonicMillis()), () => {
        dueMillis = Math.max(dueMillis, this.monotonicMillis() - interval) + interval;
        timer = next();
        callback();
      });
    let timer = next();
    return { cancel: () => timer.cancel() };
  }

  /**
   * Moves the clock forward, so that timers fire and leases expire. Resolves when the members have
   * handled these events. Advancing by an hour takes more than a minute of real time.
   * @param duration a Go duration such as `'30s'`, or a number of milliseconds
   * @throws Error if the duration is invalid or negative
   */
  async advance(duration: string | number): Promise<void> {
    const millis =
      typeof duration === 'number' ? duration : parseGoDuration(duration) / NANOS_PER_MILLI;
    if (!Number.isFinite(millis) || millis < 0) throw new Error(`invalid duration: ${duration}`);
    await this.#advances.run(() => this.#pass(millis));
  }

  async #pass(millis: number): Promise<void> {
    for (let rest = millis; rest > 0; rest -= STEP_MILLIS) {
      this.#aheadMillis += Math.min(rest, STEP_MILLIS);
      this.#fireDue();
      await pause(PAUSE_MILLIS);
    }
    await pause(SETTLE_MILLIS);
  }

  #fireDue(): void {
    const now = this.monotonicMillis();
    const pending = [...this.#pending].sort((a, b) => a.dueMillis - b.dueMillis);
    for (const timer of pending) {
      if (!this.#pending.has(timer)) continue;
      timer.real.cancel();
      if (timer.dueMillis <= now) this.#fire(timer);
      else timer.real = nodeClock.setTimer(timer.dueMillis - now, () => this.#fire(timer));
    }
  }

  #fire(timer: PendingTimer): void {
    this.#pending.delete(timer);
    timer.callback();
  }

  #cancel(timer: PendingTimer): void {
    this.#pending.delete(timer);
    timer.real.cancel();
  }
}

function pause(millis: number): Promise<void> {
  return new Promise((resolve) => {
    nodeClock.setTimer(millis, resolve);
  });
}
