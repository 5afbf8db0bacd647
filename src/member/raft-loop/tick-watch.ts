/** Number of missed ticks that count as a pause. */
const MISSED_TICKS = 3;

/**
 * Detects pauses of the process, during which another leader may have been elected. The time of the
 * last tick is not enough to detect them, because after a pause a tick runs before the messages of
 * the new leader are read.
 */
export class TickWatch {
  readonly #patienceMillis: number;
  #lastMillis: number;
  /** Time of the last tick that fired late. */
  #resumedMillis: number;

  constructor(tickMillis: number, nowMillis: number) {
    this.#patienceMillis = MISSED_TICKS * tickMillis;
    this.#lastMillis = nowMillis;
    this.#resumedMillis = nowMillis;
  }

  tick(nowMillis: number): void {
    if (nowMillis - this.#lastMillis > this.#patienceMillis) this.#resumedMillis = nowMillis;
    this.#lastMillis = nowMillis;
  }

  /** Whether the process ran without a pause since `sinceMillis`. Both times are monotonic ms. */
  wasSteady(sinceMillis: number, nowMillis: number): boolean {
    return (
      this.#resumedMillis < sinceMillis && nowMillis - this.#lastMillis <= this.#patienceMillis
    );
  }
}
