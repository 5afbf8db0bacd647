import type { Clock } from '../../base/platform/time/clock.js';
import type { Message } from '../../raft/types.js';

/**
 * Maximum total size of the waiting entries, in bytes. Further proposals are dropped, and their
 * clients get a timeout.
 */
const MAX_WAITING_BYTES = 64 * 1024 * 1024;

interface Waiting {
  readonly message: Message;
  readonly bytes: number;
  readonly deadlineMillis: number;
}

/**
 * Buffers proposals from other members as long as this member cannot accept them, either because
 * the leadership is being transferred or because the next leader is not known yet. Raft would drop
 * these proposals, and their clients would wait for a timeout.
 */
export class ForwardedProposals {
  readonly #clock: Pick<Clock, 'monotonicMillis'>;
  readonly #timeoutMillis: number;
  #waiting: Waiting[] = [];
  #bytes = 0;

  /** @param timeoutMillis how long the sending member waits for the result */
  constructor(clock: Pick<Clock, 'monotonicMillis'>, timeoutMillis: number) {
    this.#clock = clock;
    this.#timeoutMillis = timeoutMillis;
  }

  keep(message: Message): void {
    let bytes = 0;
    for (const { data } of message.entries) bytes += data.length;
    if (this.#bytes + bytes > MAX_WAITING_BYTES) return;
    this.#bytes += bytes;
    const deadlineMillis = this.#clock.monotonicMillis() + this.#timeoutMillis;
    this.#waiting.push({ message, bytes, deadlineMillis });
  }

  /** Removes all proposals and returns, in order, those that have not timed out. */
  takeAll(): Message[] {
    if (this.#waiting.length === 0) return [];
    const now = this.#clock.monotonicMillis();
    const inTime = this.#waiting.filter(({ deadlineMillis }) => deadlineMillis > now);
    this.clear();
    return inTime.map(({ message }) => message);
  }

  clear(): void {
    this.#waiting = [];
    this.#bytes = 0;
  }
}
