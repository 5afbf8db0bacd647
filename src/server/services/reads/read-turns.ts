import type { Clock } from '../../../base/platform/time/clock.js';
import type { Steps } from '../../../base/steps.js';

/** Time for which a long read may block the event loop, ms. */
const TURN_MILLIS = 5;
/** Number of keys that short reads may return per turn. Reading them takes about `TURN_MILLIS`. */
const TURN_KEYS = 5000;
/** Copying this many bytes takes as long as looking up one key. */
const BYTES_PER_KEY = 2048;

/**
 * Divides each turn of the event loop between reads and other work. When the reads of a turn have
 * used their share, further reads wait, in order, for another turn. The number of waiting reads is
 * limited by the number of open calls.
 */
export class ReadTurns {
  readonly #clock: Pick<Clock, 'defer' | 'monotonicMillis'>;
  #keys = 0;
  #isOver = false;
  readonly #waiting: (() => void)[] = [];

  constructor(clock: Pick<Clock, 'defer' | 'monotonicMillis'>) {
    this.#clock = clock;
  }

  /** Whether reads have to wait for a later turn; see {@link run}. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /**
   * Runs `read` at once if this turn has time left for reads, otherwise in a later turn. `read`
   * must report its cost with {@link spend}.
   */
  run<T>(read: () => T): T | Promise<T> {
    if (!this.#isOver) return read();
    return new Promise<T>((resolve, reject) => {
      this.#waiting.push(() => {
        try {
          resolve(read());
        } catch (error) {
          reject(error);
        }
      });
    });
  }

  /**
   * Adds the cost of a read. The cost is estimated, because reading the clock would cost as much as
   * a small read.
   */
  spend(keys: number, bytes: number): void {
    this.#keys += keys + bytes / BYTES_PER_KEY;
    if (this.#keys < TURN_KEYS || this.#isOver) return;
    this.#isOver = true;
    this.#clock.defer(() => this.#renew());
  }

  /**
   * Waits for a turn that has time left for reads, and reserves it for one long read. Other reads
   * then wait for a later turn. Returns the monotonic time at which the long read must pause.
   */
  async stretch(): Promise<number> {
    await this.run(() => this.spend(TURN_KEYS, 0));
    return this.#clock.monotonicMillis() + TURN_MILLIS;
  }

  /** Runs the first step at once, and the remaining steps over several turns. */
  async finish<T>(steps: Steps<T>): Promise<T> {
    let step = steps.next();
    while (step.done !== true) {
      const end = await this.stretch();
      do step = steps.next();
      while (step.done !== true && this.#clock.monotonicMillis() < end);
    }
    return step.value;
  }

  #renew(): void {
    this.#keys = 0;
    this.#isOver = false;
    while (!this.#isOver) {
      const next = this.#waiting.shift();
      if (next === undefined) return;
      next();
    }
  }
}
