import { FairQueue } from '../../../base/fair-queue.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import type { Steps } from '../../../base/steps.js';
import type { ClientAccount } from '../../../protocol/grpc/clients/client-account.js';

/** Time for which a long read may block the event loop, ms. */
const TURN_MILLIS = 5;
/** Number of keys that short reads may return per turn. Reading them takes about `TURN_MILLIS`. */
const TURN_KEYS = 5000;
/** Copying this many bytes takes as long as looking up one key. */
const BYTES_PER_KEY = 2048;
/** Cost, in keys, of finding out that a read is too large for one turn. */
export const ATTEMPT_KEYS = 1000;
/** Reads of one key take turns only if their client has this many bytes left to read. */
const UNREAD_BYTES = 1024 * 1024;

/**
 * Divides each turn of the event loop between reads and other work. When the reads of a turn have
 * used their share, further reads wait for another turn, and their clients take turns by cost. The
 * number of waiting reads is limited by the number of open calls.
 */
export class ReadTurns {
  readonly #clock: Pick<Clock, 'defer' | 'monotonicMillis'>;
  #keys = 0;
  #isOver = false;
  readonly #waiting = new FairQueue<() => void>();

  constructor(clock: Pick<Clock, 'defer' | 'monotonicMillis'>) {
    this.#clock = clock;
  }

  /** Whether reads have to wait for a later turn; see {@link run}. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /** Whether a read of a single key has to wait. That is so only in a flood of large values. */
  isOverForKey(account: ClientAccount): boolean {
    return this.#isOver && account.unreadBytes >= UNREAD_BYTES;
  }

  /**
   * Runs `read` at once if this turn has time left for reads, otherwise in a later turn. `read`
   * must report its cost with {@link spend}.
   */
  run<T>(account: ClientAccount, read: () => T): T | Promise<T> {
    if (!this.#isOver) return read();
    return new Promise<T>((resolve, reject) => {
      this.#waiting.push(account, () => {
        try {
          resolve(read());
        } catch (error) {
          reject(error);
        }
      });
    });
  }

  /**
   * Adds the cost of a read. The cost is estimated, because reading the clock would cost as much as
   * a small read.
   */
  spend(account: ClientAccount, keys: number, bytes: number): void {
    const cost = keys + bytes / BYTES_PER_KEY;
    account.busyMillis += cost * (TURN_MILLIS / TURN_KEYS);
    this.#keys += cost;
    if (this.#keys >= TURN_KEYS) this.#endTurn();
  }

  #endTurn(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#clock.defer(() => this.#renew());
  }

  /**
   * Waits for a turn that has time left for reads, and reserves it for one long read. Other reads
   * then wait for a later turn. Returns the monotonic time at which the long read must pause.
   */
  async stretch(account: ClientAccount): Promise<number> {
    await this.run(account, () => this.spend(account, TURN_KEYS, 0));
    return this.#clock.monotonicMillis() + TURN_MILLIS;
  }

  /** Runs the first step at once, and the remaining steps over several turns. */
  async finish<T>(account: ClientAccount, steps: Steps<T>): Promise<T> {
    let step = steps.next();
    while (step.done !== true) {
      const end = await this.stretch(account);
      do step = steps.next();
      while (step.done !== true && this.#clock.monotonicMillis() < end);
    }
    return step.value;
  }

  #renew(): void {
    this.#keys = 0;
    this.#isOver = false;
    const end = this.#clock.monotonicMillis() + TURN_MILLIS;
    while (!this.#isOver) {
      const next = this.#waiting.shift();
      if (next === undefined) return;
      const before = this.#keys;
      next();
      // A read that failed has reported no cost.
      this.#waiting.charge(Math.max(this.#keys - before, 1));
      // Rows from the file, and code that is not compiled yet, take longer than estimated.
      if (this.#clock.monotonicMillis() >= end) this.#endTurn();
    }
  }
}
