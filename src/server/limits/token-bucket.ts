/** An idle bucket saves up this much time. It also makes up for timers that fire late. */
const BURST_MILLIS = 100;

/**
 * A token bucket that may go into debt: whoever finds it out of debt may take any amount. A request
 * that is larger than the bucket therefore passes, and those after it wait. Times are in ms.
 */
export class TokenBucket {
  /** The most tokens that the bucket holds. */
  readonly capacity: number;
  readonly #perMilli: number;
  /** The time at which the bucket is, or was, exactly empty. */
  #emptyAt = Number.NEGATIVE_INFINITY;

  constructor(perSecond: number) {
    this.#perMilli = perSecond / 1000;
    this.capacity = this.#perMilli * BURST_MILLIS;
  }

  /** Returns the time until the debt is paid. */
  waitMillis(now: number): number {
    return Math.max(0, this.#emptyAt - now);
  }

  /** A negative amount gives tokens back. */
  take(amount: number, now: number): void {
    this.#emptyAt = Math.max(this.#emptyAt, now - BURST_MILLIS) + amount / this.#perMilli;
  }

  isFull(now: number): boolean {
    return this.#emptyAt <= now - BURST_MILLIS;
  }
}
