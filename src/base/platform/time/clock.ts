export interface Timer {
  /** Stops the timer. Does nothing if it has already fired or was cancelled. */
  cancel(): void;
}

/**
 * Provides time and timers. This is an interface so that tests and the simulator can control them.
 */
export interface Clock {
  /** Wall clock in milliseconds since the Unix epoch. Do not use it to measure durations. */
  wallMillis(): number;
  /** Monotonic time in milliseconds, with a fractional part. Its origin is arbitrary. */
  monotonicMillis(): number;
  /** Calls `callback` once after `delayMillis` (>= 0). */
  setTimer(delayMillis: number, callback: () => void): Timer;
  /**
   * Calls `callback` once, after the event loop has processed its pending events. Events that
   * arrive in the same turn can then be handled together.
   */
  defer(callback: () => void): void;
  /** Calls `callback` every `intervalMillis` (> 0) until cancelled. */
  setPeriodic(intervalMillis: number, callback: () => void): Timer;
}
