import type { Clock } from '../../base/platform/time/clock.js';

/** Work that can pause at each `yield` and continue in a later turn of the event loop. */
export type Steps<Result = void> = Generator<void, Result, void>;

/** Work also ends after this many ms, because units take ten times as long before V8 compiles them. */
const TURN_MILLIS = 2;
/**
 * By default, unfinished work may take this share of the time for which it has waited, if that is
 * more. It would otherwise starve on a member whose other work makes the turns long.
 */
const WAITED_SHARE = 1 / 3;
/** Bounds of such a longer turn: its time in ms, and its units as a multiple of the usual ones. */
const LONGEST_TURN_MILLIS = 30;
const LONGEST_TURN_FACTOR = 16;
/** The clock is read after this many units. */
const UNITS_PER_LOOK = 128;

/**
 * Limits the work in one turn of the event loop. One unit is about the work of finding or sending
 * one event, which takes one or two microseconds.
 */
export class TurnBudget {
  readonly #clock: Pick<Clock, 'defer' | 'monotonicMillis'>;
  readonly #units: number;
  readonly #share: number;
  #left: number;
  /** The value of `#left` at which the clock is read next. */
  #nextLook = 0;
  #endMillis: number | undefined;
  /** When the budget ran out; undefined if it did not in the last turn. */
  #pausedMillis: number | undefined;

  constructor(
    clock: Pick<Clock, 'defer' | 'monotonicMillis'>,
    units: number,
    share: number = WAITED_SHARE,
  ) {
    this.#share = share;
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
    if (this.#endMillis === undefined) {
      // Small amounts add up over several turns, so that a single event schedules nothing.
      this.#clock.defer(() => this.renew());
      const share = this.#share * (now - (this.#pausedMillis ?? now));
      this.#endMillis = now + Math.min(Math.max(TURN_MILLIS, share), LONGEST_TURN_MILLIS);
      if (share > TURN_MILLIS) this.#left += (LONGEST_TURN_FACTOR - 1) * this.#units;
    }
    if (now >= this.#endMillis) this.#left = 0;
    this.#pausedMillis = this.#left <= 0 ? now : undefined;
    this.#nextLook = Math.max(0, this.#left - UNITS_PER_LOOK);
  }

  /** Called when a new turn begins. */
  renew(): void {
    this.#left = this.#units;
    this.#nextLook = this.#units - UNITS_PER_LOOK;
    this.#endMillis = undefined;
  }
}
