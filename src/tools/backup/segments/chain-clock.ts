import type { Clock } from '../../../base/platform/time/clock.js';
import type { Period } from '../period.js';

/** A smaller correction of the wall clock does not count as a jump. */
export const JUMP_MILLIS = 60_000;

/**
 * Dates the changes after one full backup. Its times never go back, so that a clock which is set
 * back does not make the earlier ones ambiguous. They stand still until the next full backup.
 */
export class ChainClock {
  readonly #clock: Pick<Clock, 'wallMillis' | 'monotonicMillis'>;
  #highest: number;
  #latest: number;
  #offset: number;

  /** @param untilMillis the last time that the backup has */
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
