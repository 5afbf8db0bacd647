import type { Logger } from '../../base/logger.js';
import type { Counter, Gauge } from '../../base/metrics.js';
import type { Clock, Timer } from '../../base/platform/time/clock.js';
import { etcdError, GrpcCode, RpcError } from '../../protocol/proto/errors.js';
import { RecordChunk, USUAL_RECORD_BYTES } from './record-chunk.js';

/**
 * Maximum total size of the unwritten records, in bytes. Above this size, new requests must wait.
 */
const MAX_QUEUED_AUDIT_BYTES = 8 * 1024 * 1024;
/** Maximum number of requests that wait for the audit log; further ones are refused. */
const MAX_AUDIT_WAITS = 10_000;
/** Time for which records are collected before they are written together, ms. */
const GATHER_MILLIS = 10;
/** Delay before the next attempt after a failed write, ms. */
const RETRY_MILLIS = 1000;
/** Maximum number of chunks written at once. */
const MAX_BATCH_CHUNKS = 16;
/** Maximum number of empty chunks kept for reuse. */
const MAX_FREE_CHUNKS = 16;
/**
 * Tolerance for the offset between the wall clock and the monotonic clock, ms. Changes up to this
 * size come from the resolution of the clocks and are ignored.
 */
const CLOCK_TOLERANCE_MILLIS = 2;

/** The result of writing some chunks. */
export interface AuditProgress {
  /** Number of records whose lines were written, counted from the first record. */
  readonly records: number;
  /** Why the remaining records were not written; undefined if all records were written. */
  readonly failure?: string | undefined;
}

/** Formats records as lines and writes them. Only one {@link write} may run at a time. */
export interface AuditSink {
  /**
   * @param from number of records to skip at the beginning, because their lines were written
   * earlier
   */
  write(chunks: readonly Uint8Array[], from: number): Promise<AuditProgress>;
  close(): Promise<void>;
}

/**
 * Thrown for a request that was refused before it started, because it could not be logged or the
 * server was stopping. Such a request is not logged.
 */
export class AuditRefusal extends RpcError {}

export interface AuditMetrics {
  readonly lines: Counter;
  readonly queuedBytes: Gauge;
  readonly waits: Counter;
  readonly refusals: Counter;
  readonly writeFailures: Counter;
  readonly lostLines: Counter;
}

export interface AuditQueueOptions {
  readonly sink: AuditSink;
  readonly clock: Pick<Clock, 'setTimer' | 'wallMillis' | 'monotonicMillis'>;
  readonly logger: Logger;
  readonly metrics: AuditMetrics;
  /** Time after which a request that waits for room is refused, ms. */
  readonly timeoutMillis: number;
  /** Default {@link MAX_QUEUED_AUDIT_BYTES}. */
  readonly maxQueuedBytes?: number;
}

interface Waiter {
  readonly run: () => void;
  readonly refuse: (error: RpcError) => void;
  readonly timer: Timer;
}

/**
 * Queues records in order until they are written. No record is dropped while the server runs: if
 * the disk fails or cannot keep up, new requests wait and are refused after a timeout.
 */
export class AuditQueue {
  readonly #options: AuditQueueOptions;
  readonly #limit: number;
  /** The chunk to which records are added. */
  #open: RecordChunk | undefined;
  /** Closed chunks that are not being written yet. */
  #full: RecordChunk[] = [];
  readonly #free: RecordChunk[] = [];
  /** Size of the chunks that are closed or being written, bytes. */
  #unwrittenBytes = 0;
  #offset = Number.NaN;
  #gathering: Timer | undefined;
  #draining: Promise<void> | undefined;
  #retry: (() => void) | undefined;
  /** Waiting requests, oldest first. */
  readonly #waiters = new Set<Waiter>();
  #closing = false;
  #closed = false;

  constructor(options: AuditQueueOptions) {
    this.#options = options;
    this.#limit = options.maxQueuedBytes ?? MAX_QUEUED_AUDIT_BYTES;
  }

  /** Whether a request may start at once. If not, it must call {@link admit}. */
  get hasRoom(): boolean {
    return this.#isBelowLimit() && this.#waiters.size === 0;
  }

  #isBelowLimit(): boolean {
    return this.#unwrittenBytes + (this.#open?.length ?? 0) < this.#limit;
  }

  /**
   * Calls `run` as soon as there is room, or `refuse` if that takes too long. Requests are admitted
   * in the order of their arrival. A refused request has not started.
   */
  admit(run: () => void, refuse: (error: RpcError) => void): void {
    if (this.hasRoom) {
      run();
      return;
    }
    const { clock, metrics, timeoutMillis } = this.#options;
    const giveUp = (): void => {
      metrics.refusals.inc();
      refuse(new AuditRefusal(GrpcCode.Unavailable, 'etcdkit: the audit log cannot keep up'));
    };
    if (this.#waiters.size >= MAX_AUDIT_WAITS) {
      giveUp();
      return;
    }
    metrics.waits.inc();
    const timer = clock.setTimer(timeoutMillis, () => {
      this.#waiters.delete(waiter);
      giveUp();
    });
    const waiter: Waiter = { run, refuse, timer };
    this.#waiters.add(waiter);
  }

  /**
   * Returns a chunk with room for a record of `bytes` bytes, which the caller must add at once.
   * Returns undefined only after {@link close}: admitted requests always find room.
   */
  room(bytes: number): RecordChunk | undefined {
    const open = this.#open;
    return open?.fits(bytes) ? open : this.#nextChunk(bytes);
  }

  /** Writes the queued records, with one last attempt if that fails, and closes the sink. */
  async close(): Promise<void> {
    this.#closing = true;
    const { code, message } = etcdError('Stopped');
    for (const { refuse, timer } of this.#waiters) {
      timer.cancel();
      refuse(new AuditRefusal(code, message));
    }
    this.#waiters.clear();
    this.#retry?.();
    do {
      this.#handOver();
      await this.#draining;
    } while (this.#open !== undefined || this.#draining !== undefined);
    this.#closed = true;
    await this.#options.sink.close();
  }

  #nextChunk(bytes: number): RecordChunk | undefined {
    if (this.#closed) {
      this.#lose(1);
      return undefined;
    }
    this.#handOver();
    const isUsual = bytes <= USUAL_RECORD_BYTES;
    const chunk = (isUsual ? this.#free.pop() : undefined) ?? new RecordChunk(bytes);
    const now = this.#options.clock.monotonicMillis();
    chunk.reset(now, now + this.#wallOffset(now));
    this.#open = chunk;
    this.#gathering = this.#options.clock.setTimer(GATHER_MILLIS, () => this.#handOver());
    return chunk;
  }

  /**
   * Returns the difference between wall clock and monotonic clock, ms. Changes within the clocks'
   * resolution are ignored, so that timestamps in the log never go backwards.
   */
  #wallOffset(now: number): number {
    const offset = this.#options.clock.wallMillis() - now;
    if (!(Math.abs(offset - this.#offset) <= CLOCK_TOLERANCE_MILLIS)) this.#offset = offset;
    return this.#offset;
  }

  /** Closes the current chunk and starts to write. */
  #handOver(): void {
    this.#gathering?.cancel();
    this.#gathering = undefined;
    if (this.#open !== undefined) {
      this.#full.push(this.#open);
      this.#count(this.#open.length);
      this.#open = undefined;
    }
    if (this.#full.length === 0) return;
    this.#draining ??= this.#drain().finally(() => {
      this.#draining = undefined;
      if (this.#full.length > 0) this.#handOver();
    });
  }

  async #drain(): Promise<void> {
    while (this.#full.length > 0) {
      const chunks = this.#full.splice(0, MAX_BATCH_CHUNKS);
      await this.#writeAll(chunks);
      for (const chunk of chunks) {
        this.#count(-chunk.length);
        if (chunk.isUsual && this.#free.length < MAX_FREE_CHUNKS) this.#free.push(chunk);
      }
      this.#letIn();
    }
  }

  /** Writes all records and retries after each failure. Gives up only when the server stops. */
  async #writeAll(chunks: readonly RecordChunk[]): Promise<void> {
    const { sink, logger, metrics } = this.#options;
    const contents = chunks.map((chunk) => chunk.close());
    const records = chunks.reduce((sum, chunk) => sum + chunk.records, 0);
    let failed = false;
    let next = 0;
    while (next < records) {
      const progress = await sink.write(contents, next);
      metrics.lines.inc(progress.records - next);
      next = progress.records;
      if (progress.failure === undefined) {
        if (failed) logger.info('the audit log can be written again');
        return;
      }
      metrics.writeFailures.inc();
      if (!failed) logger.error('failed to write to the audit log', { error: progress.failure });
      failed = true;
      if (this.#closing) {
        this.#lose(records - next);
        return;
      }
      await this.#pause();
    }
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#options.clock.setTimer(RETRY_MILLIS, resolve);
      this.#retry = () => {
        timer.cancel();
        resolve();
      };
    });
  }

  #letIn(): void {
    for (const waiter of this.#waiters) {
      if (!this.#isBelowLimit()) return;
      this.#waiters.delete(waiter);
      waiter.timer.cancel();
      waiter.run();
    }
  }

  #count(bytes: number): void {
    this.#unwrittenBytes += bytes;
    this.#options.metrics.queuedBytes.set(this.#unwrittenBytes);
  }

  #lose(lines: number): void {
    this.#options.metrics.lostLines.inc(lines);
    this.#options.logger.error('lines of the audit log are lost', { lines });
  }
}
