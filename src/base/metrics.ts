/**
 * The metric interfaces that instrumented code uses. The server passes Prometheus metrics with
 * etcd's names. Code that gets no metrics, for example in the simulator, uses the no-op
 * implementations.
 */

export interface Counter {
  /** Adds `amount`, which must not be negative. Default 1. */
  inc(amount?: number): void;
}

export interface Gauge {
  set(value: number): void;
  inc(amount?: number): void;
  dec(amount?: number): void;
}

export interface Histogram {
  /**
   * Records a value in the unit that the metric's name states (seconds, bytes, milliseconds).
   * @param times how often the value occurred, for values that were measured together; default 1
   */
  observe(value: number, times?: number): void;
}

const ignore = (): void => {};

export const silentCounter: Counter = { inc: ignore };
export const silentGauge: Gauge = { set: ignore, inc: ignore, dec: ignore };
export const silentHistogram: Histogram = { observe: ignore };
