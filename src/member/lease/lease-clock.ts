import type { Clock } from '../../base/platform/time/clock.js';

/**
 * The time by which leases expire, in ms. It stands still while the member cannot accept renewals:
 * during a pause of the process, and while renewals wait for its disk. It never goes back.
 */
export class LeaseClock {
  readonly #clock: Pick<Clock, 'monotonicMillis'>;
  /** The time for which this clock has stood still. */
  #lagMillis = 0;
  /** The clock stops at this time until it is allowed to go on. */
  #limitMillis = Number.POSITIVE_INFINITY;

  constructor(clock: Pick<Clock, 'monotonicMillis'>) {
    this.#clock = clock;
  }

  monotonicMillis(): number {
    return Math.min(this.#clock.monotonicMillis() - this.#lagMillis, this.#limitMillis);
  }

  /** Lets the clock run for at most `millis` from now. Until the first call it has no limit. */
  allow(millis: number): void {
    const real = this.#clock.monotonicMillis();
    this.#lagMillis = Math.max(this.#lagMillis, real - this.#limitMillis);
    this.#limitMillis = real - this.#lagMillis + millis;
  }
}
