import type { Clock } from '../../base/platform/time/clock.js';

/** Work that can pause at each `yield` and continue in a later turn of the event loop. */
export type Steps<Result = void> = Generator<void, Result, void>;

/**
 * Limits the work in one turn of the event loop. One unit is about the work of finding or sending
 * one event, which takes one or two microseconds.
 */
export class TurnBudget {
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #units: number;
  #left: number;
  #isTouched = false;

  constructor(clock: Pick<Clock, 'defer'>, units: number) {
    this.#clock = clock;
    this.#units = units;
    this.#left = units;
  }

  /** Records work done. Returns true if the remaining work must wait for another turn. */
  spend(units: number): boolean {
    this.#left -= units;
    if (!this.#isTouched) {
      this.#isTouched = true;
      this.#clock.defer(() => this.renew());
    }
    return this.#left <= 0;
  }

  /** Called when a new turn begins. */
  renew(): void {
    this.#left = this.#units;
    this.#isTouched = false;
  }
}
