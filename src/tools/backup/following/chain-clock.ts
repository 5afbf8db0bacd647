import type { Period } from '../../../base/period.js';
import type { Clock } from '../../../base/platform/time/clock.js';

/** A change of the wall clock counts as a jump if it is at least this large. */
export const JUMP_MILLIS = 60_000;

/**
 * The clock with which the changes after one full backup are dated. A restore to a time needs times
 * that ascend with the revisions. So if the wall clock is set back from 12:10 to 12:00, this clock
 * stays at 12:10, until the wall clock has caught up or a new full backup is made.
 */
export class ChainClock {
  readonly #clock: Pick<Clock, 'wallMillis' | 'monotonicMillis'>;
  /** The highest reading of the wall clock. */
  #highest: number;
  /** The last time that was returned. */
  #latest: number;
  /** The wall clock minus the monotonic clock. It changes only if the wall clock is set. */
  #offset: number;

  /** @param untilMillis the time up to which the backup and its segments are complete */
  constructor(clock: Pick<Clock, 'wallMillis' | 'monotonicMillis'>, untilMillis: number) {
    this.#clock = clock;
    this.#highest = untilMillis;
    this.#latest = untilMillis;
    this.#offset = clock.wallMillis() - clock.monotonicMillis();
  }

  /** Returns the time to store for a reading of the wall clock. */
  timeOf(wallMillis: number): number {
    const millis = wallMillis < this.#highest ? this.#highest + 1 : wallMillis;
    this.#highest = Math.max(this.#highest, wallMillis);
    this.#latest = Math.max(this.#latest, millis);
    return this.#latest;
  }

  /** Returns the times that the wall clock has skipped since the last call, if it has jumped. */
  skipped(): Period | undefined {
    const [before, wallMillis] = [this.#offset, this.#clock.wallMillis()];
    this.#offset = wallMillis - this.#clock.monotonicMillis();
    if (this.#offset - before < JUMP_MILLIS) return undefined;
    return { fromMillis: this.#latest, untilMillis: wallMillis };
  }
}
