import { doublingMillis } from '../../base/backoff.js';
import { MINUTE } from '../../base/period.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { etcdError } from '../../protocol/proto/errors.js';

/** Number of wrong passwords in a row after which further attempts are delayed. */
export const FREE_FAILURES = 10;
/** The first delay between two attempts, in ms. Each further failure doubles it. */
const FIRST_DELAY_MILLIS = 125;
export const LONGEST_DELAY_MILLIS = 1000;
/**
 * Maximum time that an attempt waits, in ms. An attempt that would have to wait longer is refused.
 */
const LONGEST_WAIT_MILLIS = 5000;
/** A source is forgotten this long after its last failure, in ms. */
export const FORGET_MILLIS = 10 * MINUTE;
/**
 * Maximum number of sources (address and user name) whose failures are remembered. The oldest
 * source is dropped first.
 */
export const MAX_SOURCES = 10_000;

interface Source {
  failures: number;
  lastFailureMillis: number;
  /** Earliest time of the next attempt, monotonic ms. */
  nextMillis: number;
}

/**
 * Slows down password guessing. After repeated failures, delays further attempts for the same user
 * from the same address. Other addresses and other users are not affected.
 */
export class LoginLimiter {
  readonly #clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>;
  /** Ordered by the time of the last failure, oldest first. */
  readonly #sources = new Map<string, Source>();

  constructor(clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>) {
    this.#clock = clock;
  }

  get size(): number {
    return this.#sources.size;
  }

  /**
   * Resolves when an attempt may start.
   * @param source address and user name
   * @returns a function to call right before the password is checked. It throws
   *   RequestTooManyRequests if parallel attempts have meanwhile reached {@link FREE_FAILURES}, so
   *   that guessing in parallel has no advantage.
   * @throws EtcdError RequestTooManyRequests if too many attempts wait
   */
  async admit(source: string): Promise<() => void> {
    if (!this.#isSlowedDown(source)) {
      return () => {
        if (this.#isSlowedDown(source)) throw etcdError('RequestTooManyRequests');
      };
    }
    await this.#wait(source);
    return () => {};
  }

  #isSlowedDown(source: string): boolean {
    return (this.#find(source)?.failures ?? 0) >= FREE_FAILURES;
  }

  /** Drops all sources whose last failure is too old, then returns the record of `source`. */
  #find(source: string): Source | undefined {
    const now = this.#clock.monotonicMillis();
    for (const [oldest, { lastFailureMillis }] of this.#sources) {
      if (now - lastFailureMillis < FORGET_MILLIS) break;
      this.#sources.delete(oldest);
    }
    return this.#sources.get(source);
  }

  async #wait(source: string): Promise<void> {
    const known = this.#find(source);
    if (known === undefined) return;
    const now = this.#clock.monotonicMillis();
    const start = Math.max(now, known.nextMillis);
    if (start - now > LONGEST_WAIT_MILLIS) throw etcdError('RequestTooManyRequests');
    known.nextMillis = start + delayMillis(known.failures);
    if (start > now) {
      await new Promise<void>((resolve) => this.#clock.setTimer(start - now, resolve));
    }
  }

  noteFailure(source: string): void {
    const now = this.#clock.monotonicMillis();
    const known = this.#find(source) ?? { failures: 0, lastFailureMillis: 0, nextMillis: 0 };
    this.#sources.delete(source);
    const [oldest] = this.#sources.keys();
    if (oldest !== undefined && this.#sources.size >= MAX_SOURCES) this.#sources.delete(oldest);
    known.failures++;
    known.lastFailureMillis = now;
    if (known.failures >= FREE_FAILURES) {
      known.nextMillis = Math.max(known.nextMillis, now + delayMillis(known.failures));
    }
    this.#sources.set(source, known);
  }

  noteSuccess(source: string): void {
    this.#sources.delete(source);
  }
}

function delayMillis(failures: number): number {
  const doublings = Math.max(0, failures - FREE_FAILURES);
  return doublingMillis(FIRST_DELAY_MILLIS, LONGEST_DELAY_MILLIS, doublings);
}
