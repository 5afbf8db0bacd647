import { type KeyText, keyText } from '../../base/bytes.js';
import { sizeFields } from '../../base/database-size.js';
import { toError } from '../../base/errors.js';
import { formatGoMillis } from '../../base/go-format.js';
import type { Logger } from '../../base/logger.js';
import type { Clock, Timer } from '../../base/platform/time/clock.js';
import { etcdError } from '../../protocol/proto/errors.js';
import { keyOf } from '../../protocol/proto/hot/key-value.js';
import { markFinished } from './compaction-marks.js';
import { type CompactionHashes, type KeyValueHash, KeyValueHasher } from './kv-hasher.js';
import type { MvccMetrics } from './metrics.js';
import {
  encodeMainRevision,
  encodeRevisionKey,
  mainRevisionOf,
  subRevisionOf,
} from './revision-key.js';
import type { MvccState } from './state.js';

/** Number of index keys compacted in one step, which takes about a millisecond. */
const INDEX_CHUNK_KEYS = 500;

/** Maximum number of rows, and of bytes of values, examined in one step. */
const STEP_ROWS = 1000;
const STEP_BYTES = 4 * 1024 * 1024;
/**
 * A compaction gets one step for each such time, in ms, that other work took in the last turn of the
 * event loop. With one step per turn, a busy client could keep it from ever catching up.
 */
const OTHER_WORK_MILLIS = 4;
export const MAX_TURN_STEPS = 8;

/** Default of `--compaction-batch-limit`: rows examined in one batch. */
const DEFAULT_COMPACTION_BATCH_LIMIT = 1000;
/** Default of `--compaction-sleep-interval`: milliseconds between two batches. */
const DEFAULT_COMPACTION_SLEEP_MILLIS = 10;
/**
 * On a busy member, the pause between two batches is much longer than asked for, and compactions
 * would fall ever further behind the writes. The next batch therefore has the limit's rows once for
 * each such delay in ms, but at most {@link MAX_BATCH_FACTOR} times.
 */
const DELAY_MILLIS = 25;
export const MAX_BATCH_FACTOR = 16;

export interface CompactionLimits {
  readonly compactionBatchLimit?: number | undefined;
  readonly compactionSleepMillis?: number | undefined;
}

export interface CompactionContext extends CompactionLimits {
  readonly state: MvccState;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: MvccMetrics;
  readonly hashes: CompactionHashes;
  /** Called once if the backend fails. No job runs afterwards. */
  onFatal(error: Error): void;
}

/** A compaction that was requested and is waiting to run. */
export interface CompactionJob {
  readonly revision: number;
  /** The revision of the previous compaction. */
  readonly previousRevision: number;
  /**
   * Whether the previous compaction had finished when this job was requested. If not, the hash that
   * this job computes is invalid.
   */
  readonly isPreviousFinished: boolean;
  /**
   * Resolves when the job may change the index: after a commit, and after the end of all hash
   * computations and long reads that were in progress.
   */
  readonly ready: Promise<unknown>;
}

/**
 * Runs compactions one after another, in small steps, and yields to the event loop between steps.
 * There is at most one job for each revision. Every pass reads all keys, so jobs that have piled up
 * share one pass.
 */
export class CompactionQueue {
  readonly #context: CompactionContext;
  #tail: Promise<void> = Promise.resolve();
  /** The job with the highest revision that may change the index. */
  #newestReady: CompactionJob | undefined;
  #finishedRevision = -1;
  /** Number of steps that may still follow in this turn of the event loop. */
  #spareSteps = 0;
  /** The last commit that {@link #hurry} asked for. */
  #committing: Promise<void> | undefined;
  #isStopped = false;
  #timer: Timer | undefined;
  #wake: (() => void) | undefined;

  constructor(context: CompactionContext) {
    this.#context = context;
  }

  /**
   * Queues a job. The promise resolves when the rows are deleted, which is before the deletion is
   * committed. It rejects with EtcdError Stopped if the queue is stopped first, or with the
   * backend's error.
   */
  add(job: CompactionJob): Promise<void> {
    // Handle a rejection immediately; otherwise it would count as unhandled while the job waits.
    const ready = job.ready.then(
      () => {
        if (job.revision > (this.#newestReady?.revision ?? -1)) this.#newestReady = job;
      },
      (error: unknown) => toError(error),
    );
    const done = this.#tail.then(async () => {
      try {
        const failure = await ready;
        if (failure !== undefined) throw failure;
        if (job.revision <= this.#finishedRevision) return;
        // A job whose hash is valid runs by itself, because members compare these hashes.
        await this.#run(job.isPreviousFinished ? job : (this.#newestReady ?? job));
      } catch (error) {
        this.#fail(error);
        throw error;
      }
    });
    this.#tail = done.catch(() => undefined);
    return done;
  }

  /** Resolves when all jobs queued so far have ended, successfully or not. */
  whenIdle(): Promise<void> {
    return this.#tail;
  }

  /**
   * Stops the running job at its next step and cancels the waiting ones. Resolves when no job is
   * running.
   */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#wake?.();
    await this.#tail;
  }

  #fail(error: unknown): void {
    if (!this.#isStopped) {
      this.#isStopped = true;
      this.#context.onFatal(toError(error));
    }
  }

  async #run(job: CompactionJob): Promise<void> {
    const { clock, metrics, hashes } = this.#context;
    const started = clock.monotonicMillis();
    const hasher = await this.#compactIndex(job);
    metrics.indexCompactionMillis.observe(clock.monotonicMillis() - started);
    const deleted = await this.#compactRows(job, hasher);
    this.#finishedRevision = job.revision;
    const { result } = hasher;
    if (job.isPreviousFinished) {
      hashes.store(result);
    }
    const took = clock.monotonicMillis() - started;
    metrics.compactionTotalMillis.observe(took);
    metrics.lastCompactionUnixSeconds.set(Math.floor(clock.wallMillis() / 1000));
    this.#tell(result, deleted, took);
  }

  /**
   * Logs etcd's message for a finished compaction, which operators look for (etcd:
   * server/storage/mvcc/kvstore_compaction.go).
   */
  #tell({ revision, hash }: KeyValueHash, deleted: number, millis: number): void {
    const { logger, state } = this.#context;
    logger.info('finished scheduled compaction', {
      'compact-revision': revision,
      took: formatGoMillis(millis),
      'number-of-keys-compacted': deleted,
      hash,
      ...sizeFields(state.backend.size()),
    });
  }

  async #compactIndex(job: CompactionJob): Promise<KeyValueHasher> {
    const { index } = this.#context.state;
    let anyRetained = false;
    let next: KeyText | undefined = '';
    while (next !== undefined) {
      this.#requireRunning();
      const step = index.compactChunk(next, job.revision, INDEX_CHUNK_KEYS);
      anyRetained ||= step.anyRetained;
      next = step.next;
      if (next !== undefined) {
        await this.#nextStep();
      }
    }
    // The compacted index contains exactly the old revisions whose rows must be kept.
    const isKept = (key: Buffer, value: Buffer): boolean =>
      index.contains(keyText(keyOf(value)), mainRevisionOf(key), subRevisionOf(key));
    return new KeyValueHasher(job.previousRevision, job.revision, anyRetained ? isKept : undefined);
  }

  /** Deletes the rows of compacted revisions and returns how many were deleted. */
  async #compactRows(job: CompactionJob, hasher: KeyValueHasher): Promise<number> {
    const { state, clock, metrics } = this.#context;
    const batchLimit = this.#context.compactionBatchLimit || DEFAULT_COMPACTION_BATCH_LIMIT;
    const end = encodeMainRevision(job.revision + 1);
    let start = encodeRevisionKey(0, 0);
    let deleted = 0;
    /** Number of rows that this batch may still examine. */
    let left = batchLimit;
    for (;;) {
      this.#requireRunning();
      const began = clock.monotonicMillis();
      const limit = Math.min(STEP_ROWS, left);
      const { last, rows, deletedRows } = this.#compactSome(start, end, limit, hasher);
      deleted += deletedRows;
      left -= rows;
      if (last === undefined) {
        markFinished(state.backend, job.revision);
      }
      metrics.compactionPauseMillis.observe(clock.monotonicMillis() - began);
      if (last === undefined) return deleted;
      start = encodeRevisionKey(mainRevisionOf(last), subRevisionOf(last) + 1);
      // A step with large values takes long enough for a turn.
      if (rows < limit) this.#spareSteps = 0;
      if (left > 0) {
        await this.#nextStep();
        continue;
      }
      left = batchLimit * (await (this.#mustHurry(job) ? this.#hurry() : this.#endBatch()));
    }
  }

  /**
   * Compacts up to `limit` rows, fewer if they are large. `last` is the key of the last row, or
   * undefined if there are no more rows.
   */
  #compactSome(
    start: Buffer,
    end: Buffer,
    limit: number,
    hasher: KeyValueHasher,
  ): { readonly last: Buffer | undefined; readonly rows: number; readonly deletedRows: number } {
    const { state, metrics } = this.#context;
    let last: Buffer | undefined;
    let rows = 0;
    let deletedRows = 0;
    let bytes = 0;
    for (const [key, value] of state.backend.range('key', start, end, limit)) {
      const main = mainRevisionOf(key);
      if (!state.index.contains(keyText(keyOf(value)), main, subRevisionOf(key))) {
        state.backend.delete('key', key);
        deletedRows++;
      }
      hasher.add(key, value);
      last = key;
      rows++;
      bytes += value.length;
      if (bytes >= STEP_BYTES) break;
    }
    metrics.compactedRows.inc(deletedRows);
    const isDone = rows < limit && bytes < STEP_BYTES;
    return { last: isDone ? undefined : last, rows, deletedRows };
  }

  #requireRunning(): void {
    if (this.#isStopped) throw etcdError('Stopped');
  }

  async #nextStep(): Promise<void> {
    if (this.#spareSteps-- > 0) return;
    const { clock } = this.#context;
    const yielded = clock.monotonicMillis();
    await this.#pause((wake) => clock.defer(wake));
    const earned = Math.floor((clock.monotonicMillis() - yielded) / OTHER_WORK_MILLIS);
    this.#spareSteps = Math.min(earned, MAX_TURN_STEPS) - 1;
  }

  /**
   * Whether compactions are falling behind: the next one is waiting already. Pauses that the
   * operator has made longer still hold.
   */
  #mustHurry(job: CompactionJob): boolean {
    const { compactionSleepMillis = 0 } = this.#context;
    const isBehind = (this.#newestReady ?? job).revision > job.revision;
    return isBehind && compactionSleepMillis <= DEFAULT_COMPACTION_SLEEP_MILLIS;
  }

  /** Like {@link #endBatch}, but the next batch is made while this one is committed. */
  async #hurry(): Promise<number> {
    await this.#committing;
    this.#requireRunning();
    this.#committing = this.#context.state.backend.commit().catch((error) => this.#fail(error));
    await this.#nextStep();
    return MAX_BATCH_FACTOR;
  }

  /** Commits and sleeps. Returns the size of the next batch, as a multiple of the limit. */
  async #endBatch(): Promise<number> {
    const { state, clock, compactionSleepMillis } = this.#context;
    const millis = compactionSleepMillis ?? DEFAULT_COMPACTION_SLEEP_MILLIS;
    const due = clock.monotonicMillis() + millis;
    const sleeping = this.#pause((wake) => {
      this.#timer = clock.setTimer(millis, wake);
    });
    // The commit runs on another thread, so its time is part of the pause.
    await Promise.all([state.backend.commit(), sleeping]);
    const delays = Math.floor((clock.monotonicMillis() - due) / DELAY_MILLIS);
    return Math.max(1, Math.min(delays, MAX_BATCH_FACTOR));
  }

  /** Waits until the callback passed to `arrange` is called, or until the queue is stopped. */
  async #pause(arrange: (wake: () => void) => void): Promise<void> {
    if (this.#isStopped) return;
    await new Promise<void>((resolve) => {
      this.#wake = resolve;
      arrange(resolve);
    });
    this.#wake = undefined;
  }
}
