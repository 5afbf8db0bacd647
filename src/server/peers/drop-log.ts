import type { Clock } from '../../base/platform/time/clock.js';

/** Minimum interval between two log lines about dropped messages. */
const DROP_LOG_MILLIS = 1000;

/** Counts dropped messages and limits how often they are logged. */
export class DropLog {
  readonly #clock: Pick<Clock, 'monotonicMillis'>;
  #lastMillis = Number.NEGATIVE_INFINITY;
  /** Number of drops since the last log line. */
  #drops = 0;

  constructor(clock: Pick<Clock, 'monotonicMillis'>) {
    this.#clock = clock;
  }

  /**
   * Counts a dropped message. Returns the number of drops to log now, or 0 if it is too early to
   * log.
   */
  count(): number {
    this.#drops++;
    const now = this.#clock.monotonicMillis();
    if (now - this.#lastMillis < DROP_LOG_MILLIS) return 0;
    this.#lastMillis = now;
    const drops = this.#drops;
    this.#drops = 0;
    return drops;
  }
}
