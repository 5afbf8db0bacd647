import type { Clock } from '../../base/platform/time/clock.js';

/** Work that can pause at each `yield` and continue in a later turn of the event loop. */
export type Steps<Result = void> = Generator<void, Result, void>;

/** Work also ends after this many ms, because units take ten times as long before V8 compiles them. */
const TURN_MILLIS = 2;

/** How much longer than {@link TURN_MILLIS} unfinished work may run if other work makes turns long. */
export interface Priority {
  /** Its share of the time that the other work took. Without it, the work would starve. */
  readonly share: number;
  readonly longestMillis: number;
}

export const USUAL: Priority = { share: 1 / 2, longestMillis: 30 };
/** For one large revision, of which its watchers get nothing until all of it is done. */
export const URGENT: Priority = { share: 4, longestMillis: 150 };

/** The units of a longer turn, as a multiple of the usual ones. */
const LONGEST_TURN_FACTOR = 256;
/** The clock is read after this many units. */
const UNITS_PER_LOOK = 128;

/**
 * The time that all budgets of an event loop have used up. It does not count as other work, or the
 * budgets would lengthen each other's turns.
 */
const USED = new WeakMap<object, { millis: number }>();

/**
 * Limits the work in one turn of the event loop. One unit is about the work of finding or sending
 * one event, which takes one or two microseconds.
 */
export class TurnBudget {
  priority: Priority = USUAL;
  readonly #clock: Pick<Clock, 'defer' | 'monotonicMillis'>;
  readonly #units: number;
  readonly #used: { millis: number };
  #left: number;
  /** The value of `#left` at which the clock is read next. */
  #nextLook = 0;
  #startMillis = 0;
  #endMillis: number | undefined;
  /** When the budget ran out, without the time of all budgets; undefined if it did not. */
  #pausedMillis: number | undefined;
  /** The time of other work before the last turn. */
  #waitedMillis = 0;

  constructor(clock: Pick<Clock, 'defer' | 'monotonicMillis'>, units: number) {
    this.#used = USED.get(clock) ?? { millis: 0 };
    USED.set(clock, this.#used);
    this.#clock = clock;
    this.#units = units;
    this.#left = units;
    this.#nextLook = units - UNITS_PER_LOOK;
  }

  /** Records work done. Returns true if the remaining work must wait for another turn. */
  spend(units: number): boolean {
    this.#left -= units;
    if (this.#left <= this.#nextLook) this.#look();
    return this.#left <= 0;
  }

  #look(): void {
    const now = this.#clock.monotonicMillis();
    this.#endMillis ??= now + this.#begin(now);
    if (now >= this.#endMillis) this.#left = 0;
    this.#pausedMillis = undefined;
    if (this.#left <= 0) {
      this.#used.millis += now - this.#startMillis;
      this.#startMillis = now;
      this.#pausedMillis = now - this.#used.millis;
    }
    this.#nextLook = Math.max(0, this.#left - UNITS_PER_LOOK);
  }

  /** Returns the length of this turn in ms. */
  #begin(now: number): number {
    // Small amounts add up over several turns, so that a single event schedules nothing.
    this.#clock.defer(() => this.renew());
    this.#startMillis = now;
    const other = now - this.#used.millis;
    const waited = other - (this.#pausedMillis ?? other);
    // A single long wait, as for a garbage collection, must not be followed by a long turn.
    const millis = this.priority.share * Math.min(waited, 2 * this.#waitedMillis);
    this.#waitedMillis = waited;
    if (millis <= TURN_MILLIS) return TURN_MILLIS;
    this.#left += (LONGEST_TURN_FACTOR - 1) * this.#units;
    return Math.min(millis, this.priority.longestMillis);
  }

  /** Called when a new turn begins. */
  renew(): void {
    this.#left = this.#units;
    this.#nextLook = this.#units - UNITS_PER_LOOK;
    this.#endMillis = undefined;
  }
}
