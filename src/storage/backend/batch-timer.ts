import type { Clock, Timer } from '../../base/platform/time/clock.js';

/** Limits after which a batch is committed even if nobody calls `commit`. */
export interface BatchLimits {
  /** Milliseconds between two commits; default 100. */
  readonly batchIntervalMillis?: number;
  /**
   * A batch with this many writes is committed at the end of the current turn of the event loop.
   * Default: 10,000.
   */
  readonly batchLimit?: number;
}

/** etcd's defaults of --backend-batch-interval and --backend-batch-limit. */
const DEFAULT_BATCH_INTERVAL_MILLIS = 100;
const DEFAULT_BATCH_LIMIT = 10_000;

/**
 * Decides when a batch of writes must be committed. Calls `onDue` only from a timer, never during a
 * write, so that the writes of one turn of the event loop stay in one batch.
 *
 * The WAL has made the writes durable already, but a batch must still wait no longer than in etcd.
 * Only the database records that the last entries are committed: `--force-new-cluster` drops the
 * entries after its index, and a copy of the database lacks them.
 */
export class BatchTimer {
  readonly #clock: Clock;
  readonly #intervalMillis: number;
  readonly #limit: number;
  readonly #onDue: () => void;
  #timer: Timer | undefined;
  #writes = 0;
  #lastCommitMillis: number;

  constructor(clock: Clock, limits: BatchLimits, onDue: () => void) {
    this.#clock = clock;
    // As in etcd's configuration, zero selects the default.
    this.#intervalMillis = limits.batchIntervalMillis || DEFAULT_BATCH_INTERVAL_MILLIS;
    this.#limit = limits.batchLimit || DEFAULT_BATCH_LIMIT;
    this.#onDue = onDue;
    this.#lastCommitMillis = clock.monotonicMillis();
  }

  noteWrites(count: number): void {
    const before = this.#writes;
    this.#writes += count;
    if (before < this.#limit && this.#writes >= this.#limit) this.hurry();
    else this.#timer ??= this.#clock.setTimer(this.#millisToNextTick(), this.#onDue);
  }

  /** etcd commits at each tick of a periodic timer. This keeps its ticks, but sleeps while idle. */
  #millisToNextTick(): number {
    const sinceCommit = this.#clock.monotonicMillis() - this.#lastCommitMillis;
    return Math.ceil(this.#intervalMillis - (sinceCommit % this.#intervalMillis));
  }

  /** Makes the batch due at the end of this turn of the event loop. */
  hurry(): void {
    this.#timer?.cancel();
    this.#timer = this.#clock.setTimer(0, this.#onDue);
  }

  /** Restarts the count. Called after the batch is sealed, and when the backend closes. */
  reset(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#writes = 0;
    this.#lastCommitMillis = this.#clock.monotonicMillis();
  }
}
