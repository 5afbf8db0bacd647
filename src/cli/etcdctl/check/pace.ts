import type { Clock } from '../../../base/platform/time/clock.js';

/** Timers fire late, so writes that are overdue by up to this time are still made. */
const CATCH_UP_MILLIS = 20;

/**
 * Spreads the writes of `check perf` evenly over time. If the server is too slow for the rate,
 * overdue writes are skipped, so that they do not arrive later in a burst.
 */
export class Pace {
  readonly #clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>;
  readonly #intervalMillis: number;
  readonly #endMillis: number;
  readonly #signal: AbortSignal;
  #due: number;

  /** @param signal ends the writes early when aborted */
  constructor(
    clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>,
    options: { readonly perSecond: number; readonly seconds: number },
    signal: AbortSignal,
  ) {
    this.#clock = clock;
    this.#intervalMillis = 1000 / options.perSecond;
    this.#due = clock.monotonicMillis();
    this.#endMillis = this.#due + options.seconds * 1000;
    this.#signal = signal;
  }

  /**
   * Resolves with true when the next write may start, or with false if the time is up or `signal`
   * is aborted.
   */
  async next(): Promise<boolean> {
    const now = this.#clock.monotonicMillis();
    this.#due = Math.max(this.#due + this.#intervalMillis, now - CATCH_UP_MILLIS);
    const pause = this.#due - now;
    if (this.#due >= this.#endMillis || this.#signal.aborted) return false;
    if (pause > 0) await new Promise<void>((wake) => this.#clock.setTimer(pause, wake));
    return !this.#signal.aborted;
  }
}
