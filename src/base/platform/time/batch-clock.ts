import { inMicrotask } from '../../microtask.js';
import type { Clock } from './clock.js';

/**
 * A monotonic clock that is read only once for all events of one batch: the time is cached until
 * the pending microtasks have run. Requests that arrive together get the same start time, and
 * responses that are sent together get the same end time. Reading the clock for each request would
 * take longer than writing the request's line in the audit log.
 */
export class BatchClock {
  readonly #clock: Pick<Clock, 'monotonicMillis'>;
  #now = 0;
  #holds = false;
  readonly #forget = (): void => {
    this.#holds = false;
  };

  constructor(clock: Pick<Clock, 'monotonicMillis'>) {
    this.#clock = clock;
  }

  monotonicMillis(): number {
    if (this.#holds) return this.#now;
    this.#now = this.#clock.monotonicMillis();
    this.#holds = true;
    inMicrotask(this.#forget);
    return this.#now;
  }
}
