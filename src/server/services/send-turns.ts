import { FairQueue } from '../../base/fair-queue.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { TurnBudget } from '../../member/watch/turn-budget.js';

/**
 * Units of work per turn of the event loop. One unit is the cost of a small response: a few
 * microseconds.
 */
const TURN_UNITS = 1024;
/** Units of work that a sender may do before the next one has its turn. */
const SLICE_UNITS = 256;
/** Fixed cost of passing data to a connection, in units. */
const SENDER_UNITS = 6;
/** Up to this many senders do not wait for the end of the turn. */
const FEW_SENDERS = 4;

const SETTLED = Promise.resolve();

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
 * Sends everything that one batch of writes has caused together. A few senders do so right after
 * the batch, so that an event and the response to its write share one write to the socket. Large
 * amounts are spread over several turns of the event loop, in which the clients take turns by cost.
 */
export class SendTurns {
  readonly #clock: Pick<Clock, 'defer' | 'monotonicMillis'>;
  readonly #waiting = new FairQueue<Sender>();
  readonly #budget: TurnBudget;
  #isScheduled = false;

  constructor(clock: Pick<Clock, 'defer' | 'monotonicMillis'>) {
    this.#clock = clock;
    this.#budget = new TurnBudget(clock, TURN_UNITS);
  }

  /** Schedules a sender that has something to send. */
  add(sender: Sender): void {
    if (sender.isScheduled) return;
    sender.isScheduled = true;
    this.#waiting.push(sender.account, sender);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    void SETTLED.then(this.#begin);
  }

  readonly #begin = (): void => {
    if (this.#waiting.size <= FEW_SENDERS) this.#run();
    else this.#clock.defer(() => this.#run());
  };

  #run(): void {
    for (let isOver = this.#budget.spend(0); !isOver;) {
      const sender = this.#waiting.shift();
      if (sender === undefined) break;
      sender.isScheduled = false;
      const units = SENDER_UNITS + sender.send(SLICE_UNITS);
      this.#waiting.charge(units);
      isOver = this.#budget.spend(units);
    }
    this.#isScheduled = this.#waiting.size > 0;
    if (this.#isScheduled) this.#clock.defer(() => this.#run());
  }
}
