import type { Clock } from '../../base/platform/time/clock.js';

/**
 * Units of work per turn of the event loop. One unit is the cost of a small response: a few
 * microseconds.
 */
const TURN_UNITS = 1024;
/** Fixed cost of passing data to a connection, in units. */
const SENDER_UNITS = 6;

/** A stream with responses to send. */
export interface Sender {
  /** Sends responses for up to about `units` units of work. Returns the number of units used. */
  send(units: number): number;
}

/**
 * Schedules the sending of responses at the end of a turn of the event loop, so that everything
 * caused by one batch of writes is sent together. Large amounts are spread over several turns.
 */
export class SendTurns {
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #waiting = new Set<Sender>();
  #isScheduled = false;

  constructor(clock: Pick<Clock, 'defer'>) {
    this.#clock = clock;
  }

  /** Schedules a sender that has something to send. */
  add(sender: Sender): void {
    this.#waiting.add(sender);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#clock.defer(() => this.#run());
  }

  remove(sender: Sender): void {
    this.#waiting.delete(sender);
  }

  #run(): void {
    let left = TURN_UNITS;
    // A sender that is added again during the loop moves to the end.
    for (const sender of this.#waiting) {
      if (left <= 0) break;
      this.#waiting.delete(sender);
      left -= SENDER_UNITS + sender.send(left);
    }
    this.#isScheduled = this.#waiting.size > 0;
    if (this.#isScheduled) this.#clock.defer(() => this.#run());
  }
}
