import { FairQueue } from '../../base/fair-queue.js';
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
  /** The client of the stream. */
  readonly account: object;
  /** Whether the sender is waiting for its turn. Only {@link SendTurns} changes this. */
  isScheduled: boolean;
  /** Sends responses for up to about `units` units of work. Returns the number of units used. */
  send(units: number): number;
}

/**
 * Schedules the sending of responses at the end of a turn of the event loop, so that everything
 * caused by one batch of writes is sent together. Large amounts are spread over several turns, in
 * which the clients take turns by cost.
 */
export class SendTurns {
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #waiting = new FairQueue<Sender>();
  #isScheduled = false;

  constructor(clock: Pick<Clock, 'defer'>) {
    this.#clock = clock;
  }

  /** Schedules a sender that has something to send. */
  add(sender: Sender): void {
    if (sender.isScheduled) return;
    sender.isScheduled = true;
    this.#waiting.push(sender.account, sender);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#clock.defer(() => this.#run());
  }

  #run(): void {
    for (let left = TURN_UNITS; left > 0; ) {
      const sender = this.#waiting.shift();
      if (sender === undefined) break;
      sender.isScheduled = false;
      const units = SENDER_UNITS + sender.send(left);
      this.#waiting.charge(units);
      left -= units;
    }
    this.#isScheduled = this.#waiting.size > 0;
    if (this.#isScheduled) this.#clock.defer(() => this.#run());
  }
}
