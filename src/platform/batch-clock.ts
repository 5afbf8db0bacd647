import type { Clock } from './clock.js';

const SETTLED = Promise.resolve();

/**
 * A monotonic clock that is read only once for all events of one batch: the time is kept until the
 * pending microtasks have run. Requests that arrive together start at the same time, and responses
 * that are sent together end at the same time. Reading the clock for each request would take longer
 * than writing the request's line in the audit log.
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
    // A promise callback takes a third of the time of `queueMicrotask`.
    void SETTLED.then(this.#forget);
    return this.#now;
  }
}
