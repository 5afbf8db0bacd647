import { FairQueue } from '../../../base/fair-queue.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import type { ClientAccount } from '../clients/client-account.js';

/** Time for which the input of clients may keep the event loop from other work, ms. */
export const INPUT_TURN_MILLIS = 3;

/** A connection with received bytes to process. */
export interface InputReader {
  readonly account: ClientAccount;
  /** Processes a chunk, or a part of it if that is much work. Returns the rest. */
  read(chunk: Buffer): Buffer | undefined;
  /** Stops further chunks until {@link resume}. */
  pause(): void;
  resume(): void;
}

interface WaitingInput {
  readonly reader: InputReader;
  readonly chunk: Buffer;
}

/**
 * Divides the event loop among the connections of a transport. Input is processed at once until it
 * has taken {@link INPUT_TURN_MILLIS}. Then the connections take turns by the time that they have
 * used, and everything else (Raft, timers, HTTP) runs between the turns. At most one chunk of each
 * connection waits here.
 */
export class InputTurns {
  readonly #clock: Pick<Clock, 'defer' | 'monotonicMillis'>;
  readonly #waiting = new FairQueue<WaitingInput>();
  #spentMillis = 0;
  #isOver = false;

  constructor(clock: Pick<Clock, 'defer' | 'monotonicMillis'>) {
    this.#clock = clock;
  }

  receive(reader: InputReader, chunk: Buffer): void {
    let rest: Buffer | undefined = chunk;
    while (rest !== undefined && !this.#isOver) rest = this.#read(reader, rest);
    if (rest === undefined) return;
    reader.pause();
    this.#waiting.push(reader, { reader, chunk: rest });
  }

  #read(reader: InputReader, chunk: Buffer): Buffer | undefined {
    const started = this.#clock.monotonicMillis();
    const rest = reader.read(chunk);
    const millis = this.#clock.monotonicMillis() - started;
    reader.account.busyMillis += millis;
    this.#spentMillis += millis;
    if (this.#spentMillis >= INPUT_TURN_MILLIS) {
      this.#isOver = true;
      this.#clock.defer(() => this.#renew());
    }
    return rest;
  }

  #renew(): void {
    this.#spentMillis = 0;
    this.#isOver = false;
    while (!this.#isOver) {
      const next = this.#waiting.shift();
      if (next === undefined) return;
      const { reader, chunk } = next;
      const before = this.#spentMillis;
      const rest = this.#read(reader, chunk);
      this.#waiting.charge(this.#spentMillis - before);
      if (rest === undefined) reader.resume();
      else this.#waiting.push(reader, { reader, chunk: rest });
    }
  }
}
