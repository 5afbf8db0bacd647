import { formatGoMillis } from '../../../base/go-format.js';
import type { LogFields, Logger } from '../../../base/logger.js';
import type { Counter } from '../../../base/metrics.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import {
  logTrace,
  TRACED_MILLIS,
  TraceLimit,
  type TraceStep,
} from '../../../base/request-trace.js';
import { EtcdError } from '../../../protocol/proto/errors.js';
import { RangeRequest } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { rangeText, txnText } from '../../../protocol/proto/text/logged-request.js';

/** A kind of read, as the metric etcd_server_request_duration_seconds names it. */
export type ReadKind = 'Range' | 'ReadonlyTxn';

export interface ReadMetrics {
  /** Records how long a range took in the store, in seconds: etcd_server_range_duration_seconds. */
  readonly observeRange: (seconds: number, succeeded: boolean) => void;
  /** Records how long a read took, in seconds: etcd_server_request_duration_seconds. */
  readonly observeRead: (kind: ReadKind, seconds: number, succeeded: boolean) => void;
  readonly slowApplies: Counter;
}

export interface ReadObserverOptions {
  readonly clock: Pick<Clock, 'monotonicMillis' | 'wallMillis'>;
  /** Measures whole requests; see `BatchClock`. */
  readonly requestClock: Pick<Clock, 'monotonicMillis'>;
  readonly logger: Logger;
  /** Default: none. */
  readonly metrics?: ReadMetrics | undefined;
  /** Reads that take longer than this many ms are logged. */
  readonly warningMillis: number;
}

/** A slow read that succeeded. Times are monotonic milliseconds. */
export interface SlowRead {
  readonly kind: ReadKind;
  /** The encoded request. */
  readonly request: Buffer;
  readonly arrived: number;
  /** When the leader confirmed the read, or the arrival time if no confirmation was needed. */
  readonly agreed: number;
  /** When the read from the store began, after all waiting; undefined if it was not measured. */
  readonly begun: number | undefined;
  readonly ended: number;
  /** The response as text, without keys and values. */
  readonly summary: string;
  /** Number of keys in a range, or number of results in a transaction. */
  readonly count: number;
  readonly revision: number;
}

const AGREEMENT = 'agreement among raft nodes before linearized reading';

const LOGGED: Readonly<Record<ReadKind, { prefix: string; text: (request: Buffer) => string }>> = {
  Range: { prefix: 'read-only range ', text: rangeText },
  ReadonlyTxn: { prefix: 'read-only txn ', text: txnText },
};

/**
 * Reading one key takes less time than reading the clock twice. Therefore only one in this many
 * single-key reads is measured, and the reads after it are recorded with the same duration.
 */
const KEYS_PER_MEASUREMENT = 16;

/** Measures reads, and logs slow ones. Times are monotonic milliseconds. */
export class ReadObserver {
  readonly #options: ReadObserverOptions;
  readonly #traces = new TraceLimit();
  /** Number of further single-key reads to record with the last measured duration. */
  #unmeasured = 0;
  #keySeconds = 0;

  constructor(options: ReadObserverOptions) {
    this.#options = options;
  }

  now(): number {
    return this.#options.clock.monotonicMillis();
  }

  /**
   * Returns the time for the start or end of a request. All requests of a batch get the same time.
   */
  requestTime(): number {
    return this.#options.requestClock.monotonicMillis();
  }

  /**
   * Called before reading from the store, after all waiting.
   * @returns the current time; undefined if this read need not be measured
   */
  begin(isKey: boolean): number | undefined {
    return isKey && this.#unmeasured > 0 ? undefined : this.now();
  }

  /**
   * Records how long a read from the store took.
   * @param begun the result of {@link begin}
   * @returns the current time; if the read was not measured, the shared time of its batch
   */
  found(begun: number | undefined, isKey: boolean): number {
    const { metrics } = this.#options;
    if (begun === undefined) {
      this.#unmeasured--;
      metrics?.observeRange(this.#keySeconds, true);
      return this.requestTime();
    }
    const now = this.now();
    const seconds = (now - begun) / 1000;
    metrics?.observeRange(seconds, true);
    if (isKey) {
      this.#keySeconds = seconds;
      this.#unmeasured = KEYS_PER_MEASUREMENT - 1;
    }
    return now;
  }

  /**
   * Records a successful read.
   * @param started when the measurement began
   * @param arrived when the request arrived
   * @returns whether the read was so slow that it must be passed to {@link report}
   */
  finished(kind: ReadKind, started: number, now: number, arrived: number = started): boolean {
    const { metrics, warningMillis } = this.#options;
    // If a single-key read began and ended in the same batch, both times are equal. Record it with
    // the last measured duration of such a read.
    const seconds = now === started ? this.#keySeconds : (now - started) / 1000;
    metrics?.observeRead(kind, seconds, true);
    return now - started > warningMillis || now - arrived > TRACED_MILLIS;
  }

  /** Records a read that failed. */
  failed(kind: ReadKind, started: number, request: Buffer, error: unknown): void {
    const { metrics, warningMillis } = this.#options;
    const millis = this.now() - started;
    metrics?.observeRead(kind, millis / 1000, false);
    // These two errors come only from the store, so they show that the read reached it.
    const isFromStore =
      error instanceof EtcdError && (error.reason === 'Compacted' || error.reason === 'FutureRev');
    if (kind === 'Range' && isFromStore) metrics?.observeRange(millis / 1000, false);
    if (millis > warningMillis) {
      const text = error instanceof Error ? error.message : String(error);
      this.#warn(kind, started, request, '', text);
    }
    const ended = started + millis;
    if (kind === 'Range' && millis > TRACED_MILLIS && this.#traces.allows(ended)) {
      const { serializable } = RangeRequest.decode(request);
      const steps = serializable ? [] : [{ text: AGREEMENT, ended }];
      this.#trace('range', rangeFields(request), started, ended, steps);
    }
  }

  /**
   * Logs a warning about a slow read, and a trace of its steps. The warning and the trace each have
   * their own threshold, and are logged only if the read exceeded it.
   */
  report(read: SlowRead): void {
    const { kind, request, arrived, agreed, begun, ended, summary, count, revision } = read;
    const started = kind === 'Range' ? arrived : agreed;
    if (ended - started > this.#options.warningMillis) this.#warn(kind, started, request, summary);
    if (ended - arrived <= TRACED_MILLIS || !this.#traces.allows(ended)) return;
    const steps = [
      { text: AGREEMENT, ended: agreed },
      { text: 'wait for other reads', ended: begun ?? ended },
      { text: 'range keys from bolt db', ended },
    ];
    if (kind === 'Range') {
      const fields = { response_count: count, response_revision: revision };
      this.#trace('range', { ...rangeFields(request), ...fields }, arrived, ended, steps);
      return;
    }
    const fields = { read_only: true, number_of_response: count, response_revision: revision };
    this.#trace('transaction', fields, arrived, ended, steps);
  }

  #trace(
    operation: 'range' | 'transaction',
    fields: LogFields,
    started: number,
    ended: number,
    steps: readonly TraceStep[],
  ): void {
    const { logger, clock } = this.#options;
    logTrace(logger, { operation, fields, started, ended, steps }, clock.wallMillis());
  }

  /** Logs a slow read. Keys appear in the log, values do not. */
  #warn(kind: ReadKind, started: number, request: Buffer, response: string, error?: string): void {
    const { logger, metrics, warningMillis } = this.#options;
    const { prefix, text } = LOGGED[kind];
    metrics?.slowApplies.inc();
    logger.warn('apply request took too long', {
      took: formatGoMillis(this.now() - started),
      'expected-duration': formatGoMillis(warningMillis),
      prefix,
      request: text(request),
      response,
      ...(error === undefined ? {} : { error }),
    });
  }
}

function rangeFields(request: Buffer): LogFields {
  const { key, rangeEnd } = RangeRequest.decode(request);
  return { range_begin: key, range_end: rangeEnd };
}
