import type { Logger } from '../../base/logger.js';
import type { Counter } from '../../base/metrics.js';
import type { Clock, Timer } from '../../base/platform/time/clock.js';
import { etcdError } from '../../protocol/proto/errors.js';
import type { ReadState } from '../../raft/types.js';

/** Time after which an unanswered read index request is retried, in ms. */
export const READ_RETRY_MILLIS = 500;
/**
 * Maximum number of waiting reads. The limit applies separately to reads that wait for a round and
 * to reads that wait for an applied index.
 */
export const MAX_WAITING_READS = 100_000;

export interface ReadMetrics {
  /** Counts rounds that timed out, and late answers to earlier rounds. */
  readonly slowReads: Counter;
  /** Counts rounds that failed because the leader changed. */
  readonly failedReads: Counter;
}

export interface ReadRoundsOptions {
  readonly clock: Pick<Clock, 'setTimer'>;
  /** Asks Raft for a read index with this 8-byte context. */
  readonly ask: (context: Buffer, isRetry: boolean) => void;
  /** Returns an id that no other member uses. */
  readonly nextId: () => bigint;
  /** Timeout of a read, in ms. */
  readonly timeoutMillis: number;
  readonly logger: Logger;
  readonly metrics?: ReadMetrics | undefined;
}

/** Reads that are served by the same round and therefore share their promises. */
interface ReadGroup {
  /** Resolves to the index that must be applied before the reads are served. */
  readonly index: Promise<number>;
  /** Resolves when that index is applied. */
  applied: Promise<void> | undefined;
  /** Number of reads. */
  reads: number;
  readonly resolve: (index: number) => void;
  readonly reject: (error: unknown) => void;
}

interface Round {
  readonly group: ReadGroup;
  /** The context of each read index request of this round. An answer to any of them is valid. */
  readonly contexts: bigint[];
  retry: Timer;
  readonly timeout: Timer;
}

/**
 * Serves linearizable reads. In each round, one read index request serves all reads that were
 * waiting when the request was sent. Later reads wait for the next round, because the index in the
 * answer may be too old for them.
 */
export class ReadRounds {
  readonly #options: ReadRoundsOptions;
  /** The reads that wait for the next round. */
  #waiting: ReadGroup | undefined;
  #round: Round | undefined;
  #unapplied = 0;

  constructor(options: ReadRoundsOptions) {
    this.#options = options;
  }

  /** Whether {@link begin} would start a round. */
  get hasWaiting(): boolean {
    return this.#waiting !== undefined && this.#round === undefined;
  }

  /** Number of reads that have received their read index and are waiting for it to be applied. */
  get unapplied(): number {
    return this.#unapplied;
  }

  /** Returns the index that must be applied before the read is served. */
  wait(): Promise<number> {
    return this.#join()?.index ?? Promise.reject(etcdError('RequestTooManyRequests'));
  }

  /**
   * Resolves when the read can be served.
   * @param whenApplied resolves when an index is applied; must be the same function for all reads
   */
  read(whenApplied: (index: number) => Promise<void>): Promise<void> {
    const group = this.#join();
    if (group === undefined) return Promise.reject(etcdError('RequestTooManyRequests'));
    group.applied ??= this.#applied(group, whenApplied);
    return group.applied;
  }

  async #applied(group: ReadGroup, whenApplied: (index: number) => Promise<void>): Promise<void> {
    const index = await group.index;
    this.#unapplied += group.reads;
    try {
      await whenApplied(index);
    } finally {
      this.#unapplied -= group.reads;
    }
  }

  /** Adds a read to the next round. Returns undefined if too many reads are already waiting. */
  #join(): ReadGroup | undefined {
    this.#waiting ??= newGroup();
    if (this.#waiting.reads >= MAX_WAITING_READS) return undefined;
    this.#waiting.reads++;
    return this.#waiting;
  }

  /** Starts a round for the waiting reads, unless a round is already running. */
  begin(): void {
    const group = this.#waiting;
    if (group === undefined || this.#round !== undefined) return;
    const { clock, timeoutMillis } = this.#options;
    const round: Round = {
      group,
      contexts: [],
      retry: clock.setTimer(READ_RETRY_MILLIS, () => this.#ask(round)),
      timeout: clock.setTimer(timeoutMillis, () => this.#timeOut()),
    };
    this.#waiting = undefined;
    this.#round = round;
    this.#askOnce(round);
  }

  /** Handles an answer from Raft. Ignores answers to earlier rounds. */
  answer({ index, context }: ReadState): void {
    const round = this.#round;
    if (context.length !== 8) return;
    if (round?.contexts.includes(context.readBigUInt64BE(0)) !== true) {
      this.#options.metrics?.slowReads.inc();
      return;
    }
    this.#finish(round);
    round.group.resolve(index);
  }

  /**
   * Retries the read index request, because Raft drops requests that arrive before the leader has
   * committed an entry of its term.
   */
  askAgain(): void {
    if (this.#round !== undefined) this.#askOnce(this.#round);
  }

  /** Rejects the reads of the current round, for example when the leader changes. */
  failRound(error: unknown): void {
    if (this.#round !== undefined) this.#options.metrics?.failedReads.inc();
    this.#fail(error);
  }

  /** Rejects all reads that still wait for their index. */
  close(error: unknown): void {
    this.#fail(error);
    this.#waiting?.reject(error);
    this.#waiting = undefined;
  }

  #ask(round: Round): void {
    const { clock, logger } = this.#options;
    logger.warn('waiting for ReadIndex response took too long, retrying', {
      'sent-request-id': round.contexts.at(-1),
      'retry-timeout': `${READ_RETRY_MILLIS}ms`,
    });
    round.retry = clock.setTimer(READ_RETRY_MILLIS, () => this.#ask(round));
    this.#askOnce(round);
  }

  #timeOut(): void {
    const { logger, metrics, timeoutMillis } = this.#options;
    logger.warn('timed out waiting for read index response (local node might have slow network)', {
      timeout: `${timeoutMillis / 1000}s`,
    });
    metrics?.slowReads.inc();
    this.#fail(etcdError('Timeout'));
  }

  #askOnce(round: Round): void {
    const id = this.#options.nextId();
    round.contexts.push(id);
    const context = Buffer.allocUnsafe(8);
    context.writeBigUInt64BE(id);
    this.#options.ask(context, round.contexts.length > 1);
  }

  #fail(error: unknown): void {
    const round = this.#round;
    if (round === undefined) return;
    this.#finish(round);
    round.group.reject(error);
  }

  #finish(round: Round): void {
    round.retry.cancel();
    round.timeout.cancel();
    this.#round = undefined;
  }
}

function newGroup(): ReadGroup {
  let settle: Pick<ReadGroup, 'resolve' | 'reject'> | undefined;
  const index = new Promise<number>((resolve, reject) => {
    settle = { resolve, reject };
  });
  return { index, applied: undefined, reads: 0, ...(settle as NonNullable<typeof settle>) };
}
