import { parseGoDuration } from '../../base/go-format.js';
import type { Clock, Timer } from '../../base/platform/time/clock.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { sleep } from '../../base/platform/time/real-timers.js';
import { ActionQueue } from '../action-queue.js';
import type { ClockControl } from '../member.js';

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
export class TestClock implements Clock, ClockControl {
  readonly #pending = new Set<PendingTimer>();
  /** Only one call of `advance` runs at a time, so that the steps stay small. */
  readonly #advances = new ActionQueue();
  /** How far this clock is ahead of the real clock. */
  #aheadMillis = 0;
  readonly #isIdle: () => boolean;
  #advancing = new AbortController();

  /** @param isIdle whether no message or write is under way, so that a step needs no pause */
  constructor(isIdle: () => boolean) {
    this.#isIdle = isIdle;
  }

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

  async advance(duration: string | number): Promise<void> {
    const millis =
      typeof duration === 'number' ? duration : parseGoDuration(duration) / NANOS_PER_MILLI;
    if (!Number.isFinite(millis) || millis < 0) throw new Error(`invalid duration: ${duration}`);
    const { signal } = this.#advancing;
    await this.#advances.run(() => this.#pass(millis, signal));
  }

  /** Ends the calls of `advance` that are under way. */
  stopAdvancing(): void {
    this.#advancing.abort();
    this.#advancing = new AbortController();
  }

  async #pass(millis: number, signal: AbortSignal): Promise<void> {
    for (let rest = millis; rest > 0 && !signal.aborted;) {
      const step = Math.min(rest, Math.max(STEP_MILLIS, this.#isIdle() ? this.#untilNext() : 0));
      rest -= step;
      this.#aheadMillis += step;
      this.#fireDue();
      await new Promise<void>((resolve) => nodeClock.defer(resolve));
      if (!this.#isIdle()) await sleep(PAUSE_MILLIS);
    }
    const now = this.monotonicMillis();
    for (const timer of this.#pending) {
      timer.real.cancel();
      timer.real = nodeClock.setTimer(Math.max(0, timer.dueMillis - now), () => this.#fire(timer));
    }
    await sleep(SETTLE_MILLIS);
  }

  #untilNext(): number {
    let next = Number.POSITIVE_INFINITY;
    for (const { dueMillis } of this.#pending) next = Math.min(next, dueMillis);
    return next - this.monotonicMillis();
  }

  #fireDue(): void {
    const now = this.monotonicMillis();
    const due = [...this.#pending].filter(({ dueMillis }) => dueMillis <= now);
    for (const timer of due.sort((a, b) => a.dueMillis - b.dueMillis)) {
      if (!this.#pending.has(timer)) continue;
      timer.real.cancel();
      this.#fire(timer);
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
