import { formatGoMillis } from './go-format.js';
import type { Logger } from './logger.js';

/**
 * A request that takes longer than this many milliseconds is logged with its steps. As in etcd, the
 * threshold is not configurable.
 */
export const TRACED_MILLIS = 100;

/** Number of traces per second that are logged before sampling starts. */
const TRACES_PER_SECOND = 100;
/** Once sampling has started, one in this many traces is logged for the rest of the second. */
const FURTHER_TRACES = 100;

/**
 * Limits the number of traces. When the disk stalls, all waiting requests become slow at the same
 * time, and thousands of log lines would make them slower. etcd's logger has the same limits for
 * lines with the same message.
 */
export class TraceLimit {
  #startMillis = Number.NEGATIVE_INFINITY;
  #count = 0;

  /**
   * Counts a trace, and returns whether to log it.
   * @param nowMillis monotonic ms
   */
  allows(nowMillis: number): boolean {
    if (nowMillis - this.#startMillis >= 1000) {
      this.#startMillis = nowMillis;
      this.#count = 0;
    }
    this.#count++;
    return this.#count <= TRACES_PER_SECOND || this.#count % FURTHER_TRACES === 0;
  }
}

/** A part of a request. */
export interface TraceStep {
  readonly text: string;
  /** When the step ended, in monotonic ms. */
  readonly ended: number;
}

/** A request that took longer than {@link TRACED_MILLIS}. */
export interface RequestTrace {
  readonly operation: 'range' | 'put' | 'delete_range' | 'transaction';
  /** Facts about the request and its response. */
  readonly fields: Readonly<Record<string, unknown>>;
  /** When the request started and ended, in monotonic ms. */
  readonly started: number;
  readonly ended: number;
  /** The steps, ordered by end time. {@link logTrace} omits short steps. */
  readonly steps: readonly TraceStep[];
}

/**
 * Logs the steps of a slow request with etcd's texts and fields (etcd: pkg/traceutil/trace.go).
 * @param wallMillis the current time in ms since the Unix epoch
 */
export function logTrace(logger: Logger, trace: RequestTrace, wallMillis: number): void {
  const { operation, fields, started, ended, steps } = trace;
  const leastMillis = TRACED_MILLIS / (steps.length + 1);
  const texts: string[] = [];
  let before = started;
  for (const step of steps) {
    const millis = step.ended - before;
    before = step.ended;
    if (millis > leastMillis) texts.push(`'${step.text}'  (duration: ${formatGoMillis(millis)})`);
  }
  const details = Object.entries(fields).map(([name, value]) => `${name}:${value}; `);
  const startMillis = wallMillis - (ended - started);
  logger.info('trace', {
    // The id only has to distinguish traces in the log. etcd uses a random number.
    trace_id: Math.trunc(startMillis * 1000) % 2 ** 31,
    operation,
    detail: `{${details.join('')}}`,
    duration: formatGoMillis(ended - started),
    start: new Date(startMillis),
    end: new Date(wallMillis),
    steps: texts,
    step_count: texts.length,
  });
}
