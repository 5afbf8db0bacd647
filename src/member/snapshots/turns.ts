import type { Clock } from '../../base/platform/time/clock.js';

/** Maximum time that background work may occupy the event loop without a break, in ms. */
const TURN_MILLIS = 4;
/** Ratio of the time given to waiting requests to the time given to the background work. */
const SHARE_OF_OTHERS = 5;
/**
 * If a turn of the event loop takes less than this many milliseconds, it is assumed to have
 * processed no requests. The background work then continues, because any pending requests are just
 * waiting for the disk.
 */
const IDLE_MILLIS = 0.2;
/** Maximum number of turns of the event loop that one pause of the background work may last. */
const MAX_TURNS = 64;

export interface TurnsParts {
  readonly clock: Pick<Clock, 'defer' | 'monotonicMillis'>;
  /**
   * Number of writes that wait to be applied. If there are none, the background work pauses for
   * only one turn of the event loop.
   */
  readonly pendingRequests?: number;
}

/** Interrupts long background work, so that requests can be processed in between. */
export class Turns {
  readonly #parts: TurnsParts;
  readonly #clock: TurnsParts['clock'];
  #started: number;

  constructor(parts: TurnsParts) {
    this.#parts = parts;
    this.#clock = parts.clock;
    this.#started = parts.clock.monotonicMillis();
  }

  async yield(): Promise<void> {
    const ours = this.#clock.monotonicMillis() - this.#started;
    if (ours < TURN_MILLIS) return;
    let others = 0;
    for (let turn = 0; turn < MAX_TURNS && others < ours * SHARE_OF_OTHERS; turn++) {
      const before = this.#clock.monotonicMillis();
      await new Promise<void>((resolve) => this.#clock.defer(resolve));
      const millis = this.#clock.monotonicMillis() - before;
      others += millis;
      if (millis < IDLE_MILLIS || (this.#parts.pendingRequests ?? 0) === 0) break;
    }
    this.#started = this.#clock.monotonicMillis();
  }
}
