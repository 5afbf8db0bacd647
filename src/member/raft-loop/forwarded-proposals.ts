import type { Clock } from '../../base/platform/time/clock.js';
import { queueLimits } from '../../base/queue-limits.js';
import type { Message } from '../../raft/types.js';

interface Waiting {
  readonly message: Message;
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
  readonly #maxBytes: number;
  #waiting: Waiting[] = [];
  #bytes = 0;

  /**
   * @param timeoutMillis how long the sending member waits for the result
   * @param maxBytes beyond this total size, proposals are dropped, and their clients get a timeout
   */
  constructor(
    clock: Pick<Clock, 'monotonicMillis'>,
    timeoutMillis: number,
    maxBytes: number = queueLimits().peerBytes,
  ) {
    this.#maxBytes = maxBytes;
    this.#clock = clock;
    this.#timeoutMillis = timeoutMillis;
  }

  keep(message: Message): void {
    let bytes = 0;
    for (const { data } of message.entries) bytes += data.length;
    if (this.#bytes > 0 && this.#bytes + bytes > this.#maxBytes) return;
    this.#bytes += bytes;
    const deadlineMillis = this.#clock.monotonicMillis() + this.#timeoutMillis;
    this.#waiting.push({ message, deadlineMillis });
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
