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
  /**
   * Whether it gets its share after every wait, and keeps what it could not use for its next turn.
   * Otherwise a single long wait, as for a garbage collection, is not followed by a long turn.
   */
  readonly isOwed: boolean;
}

export const USUAL: Priority = { share: 1 / 2, longestMillis: 30, isOwed: false };
/** For a change that all current watchers wait for. */
export const URGENT: Priority = { share: 4, longestMillis: 150, isOwed: false };
/** For one large revision, of which its watchers get nothing until all of it is done. */
export const LARGE_REVISION: Priority = { share: 4, longestMillis: 250, isOwed: true };
/** A revision is large if it has more events than this. */
export const LARGE_REVISION_EVENTS = 1000;

/**
 * The longest turn shrinks by this part of the time that other budgets took since the last one, but
 * not below {@link LEAST_PART} of it. Together they then take less than twice the longest turn.
 */
const YIELDED_PART = 1 / 2;
const LEAST_PART = 1 / 5;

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
  /** The time of all budgets when this one ran out. */
  #usedAtPause = 0;
  /** The part of its share that the work has not got yet. */
  #owedMillis = 0;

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
      this.#usedAtPause = this.#used.millis;
    }
    this.#nextLook = Math.max(0, this.#left - UNITS_PER_LOOK);
  }

  /** Returns the length of this turn in ms. */
  #begin(now: number): number {
    // Small amounts add up over several turns, so that a single event schedules nothing.
    this.#clock.defer(() => this.renew());
    this.#startMillis = now;
    const millis = this.#share(now - this.#used.millis);
    if (millis <= TURN_MILLIS) return TURN_MILLIS;
    this.#left += (LONGEST_TURN_FACTOR - 1) * this.#units;
    return millis;
  }

  /** @param other the time so far, without that of all budgets */
  #share(other: number): number {
    const { share, longestMillis, isOwed } = this.priority;
    const paused = this.#pausedMillis;
    const waited = other - (paused ?? other);
    const owed = paused === undefined ? 0 : this.#owedMillis;
    const due = isOwed ? share * waited + owed : share * Math.min(waited, 2 * this.#waitedMillis);
    const yielded = YIELDED_PART * (this.#used.millis - this.#usedAtPause);
    const millis = Math.min(due, Math.max(longestMillis - yielded, LEAST_PART * longestMillis));
    this.#waitedMillis = waited;
    this.#owedMillis = isOwed ? Math.min(due - millis, longestMillis) : 0;
    return millis;
  }

  /** Called when a new turn begins. */
  renew(): void {
    this.#left = this.#units;
    this.#nextLook = this.#units - UNITS_PER_LOOK;
    this.#endMillis = undefined;
  }
}
