import type { LogLevel } from '../../base/logger.js';

/** In each second, this many lines with the same level and message are always logged. */
const FIRST = 100;
/** After the first {@link FIRST} lines, only every hundredth line is logged. */
const THEREAFTER = 100;
const TICK_MILLIS = 1000;
/** Maximum number of distinct messages counted per second; further ones are always logged. */
const MAX_MESSAGES = 4096;

/** Drops lines that repeat often, like etcd's logger. */
export class LogSampler {
  readonly #counts = new Map<string, number>();
  #tickEnds = Number.NEGATIVE_INFINITY;

  /** Whether the line should be written. */
  admit(level: LogLevel, message: string, nowMillis: number): boolean {
    // Also start a new period if the clock was set back.
    if (nowMillis >= this.#tickEnds || nowMillis < this.#tickEnds - TICK_MILLIS) {
      this.#tickEnds = nowMillis + TICK_MILLIS;
      this.#counts.clear();
    }
    const key = `${level} ${message}`;
    const count = (this.#counts.get(key) ?? 0) + 1;
    if (count === 1 && this.#counts.size >= MAX_MESSAGES) return true;
    this.#counts.set(key, count);
    return count <= FIRST || (count - FIRST) % THEREAFTER === 0;
  }
}
