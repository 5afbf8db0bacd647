import type { Clock, Timer } from '../../../base/platform/time/clock.js';
import type { StreamTable } from './stream-table.js';

/** A deadline is distant if it is at least this many ms away. */
export const DISTANT_MILLIS = 1000;

/**
 * Starts the timers for the distant deadlines of a connection's calls, but only for the calls that
 * are still open after a while. Most calls have a deadline and end within milliseconds. No two have
 * the same time left, so Node.js would create and remove a list of timers for each of them.
 */
export class DistantDeadlines {
  readonly #clock: Pick<Clock, 'setTimer'>;
  readonly #streams: StreamTable;
  #timer: Timer | undefined;

  constructor(clock: Pick<Clock, 'setTimer'>, streams: StreamTable) {
    this.#clock = clock;
    this.#streams = streams;
  }

  /** Call it for each new call with a distant deadline. */
  note(): void {
    this.#timer ??= this.#clock.setTimer(DISTANT_MILLIS / 2, this.#startTimers);
  }

  stop(): void {
    this.#timer?.cancel();
  }

  readonly #startTimers = (): void => {
    this.#timer = undefined;
    for (const stream of this.#streams.all()) stream.watchDeadline();
  };
}
