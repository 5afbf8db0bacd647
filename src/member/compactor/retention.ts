import { formatGoMillis } from '../../base/go-format.js';
import type { LogFields } from '../../base/logger.js';
import { HOUR, MINUTE } from '../../base/period.js';

/**
 * Decides which revision may be compacted, using one of etcd's two modes (etcd:
 * server/etcdserver/api/v3compactor).
 */
export interface Retention {
  /** The mode as etcd's log names it: `periodic` or `revision`. */
  readonly mode: string;
  /** Time between two checks, in ms. */
  readonly tickMillis: number;
  /** The configured retention as fields for the log. */
  readonly logFields: LogFields;
  /**
   * Records the current revision. Called before each wait for a tick, even if compaction is paused.
   */
  observe(currentRevision: number): void;
  /** Returns the revision to compact at this tick, if any; `now` is monotonic, in ms. */
  due(currentRevision: number, now: number): number | undefined;
  /** Called after a compaction to `revision` succeeded. */
  succeeded(revision: number, now: number): void;
}

const REVISION_TICK_MILLIS = 5 * MINUTE;

/** Keeps a fixed number of revisions. Checks every five minutes. */
export class RevisionRetention implements Retention {
  readonly mode = 'revision';
  readonly tickMillis = REVISION_TICK_MILLIS;
  readonly logFields: LogFields;
  readonly #kept: number;
  #last = 0;

  constructor(kept: number) {
    this.#kept = kept;
    this.logFields = { 'revision-compaction-retention': kept };
  }

  /** Does nothing, because this mode needs only the current revision. */
  observe(): void {}

  due(currentRevision: number): number | undefined {
    const revision = currentRevision - this.#kept;
    return revision <= 0 || revision === this.#last ? undefined : revision;
  }

  succeeded(revision: number): void {
    this.#last = revision;
  }
}

/** Maximum interval between compactions, in ms. It applies if the retention period is longer. */
const MAX_INTERVAL_MILLIS = HOUR;
/** Number of times the revision is sampled per compaction interval. */
const TICKS_PER_INTERVAL = 10;

/** Keeps the revisions of a fixed period. The first compaction comes after a whole period. */
export class PeriodicRetention implements Retention {
  readonly mode = 'periodic';
  readonly tickMillis: number;
  readonly logFields: LogFields;
  readonly #intervalMillis: number;
  /** Number of samples that cover one period. */
  readonly #window: number;
  /** Revisions at the most recent ticks, oldest first. */
  readonly #samples: number[] = [];
  /** Minimum time from the last compaction to the next, in ms. The first wait begins at startup. */
  #wait: number;
  #last = 0;
  #lastSuccess: number;

  constructor(periodMillis: number, now: number) {
    this.#intervalMillis = Math.min(periodMillis, MAX_INTERVAL_MILLIS);
    this.tickMillis = this.#intervalMillis / TICKS_PER_INTERVAL;
    this.#window = Math.floor((periodMillis * TICKS_PER_INTERVAL) / this.#intervalMillis) + 1;
    this.logFields = { 'compact-period': formatGoMillis(periodMillis) };
    this.#wait = periodMillis;
    this.#lastSuccess = now;
  }

  observe(currentRevision: number): void {
    this.#samples.push(currentRevision);
    if (this.#samples.length > this.#window) this.#samples.shift();
  }

  due(_currentRevision: number, now: number): number | undefined {
    const [oldest = 0] = this.#samples;
    if (now - this.#lastSuccess < this.#wait || oldest === this.#last) return undefined;
    this.#wait = this.#intervalMillis;
    return oldest;
  }

  succeeded(revision: number, now: number): void {
    this.#last = revision;
    this.#lastSuccess = now;
  }
}
