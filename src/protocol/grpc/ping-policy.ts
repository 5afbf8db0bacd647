import { HOUR } from '../../base/period.js';

/** Number of tolerated strikes (pings that came too soon). One more closes the connection. */
const MAX_PING_STRIKES = 2;

/** Minimum interval between pings on a connection without open calls: two hours. */
const IDLE_PING_GAP_MILLIS = 2 * HOUR;

/**
 * Counts the keep-alive pings that a client sends too soon after the previous one, by the rules of
 * Go's gRPC server. Times are milliseconds of a monotonic clock.
 */
export class PingPolicy {
  readonly #minGapMillis: number;
  #lastPing = Number.NEGATIVE_INFINITY;
  #strikes = 0;
  #forgiven = false;
  /** Number of DATA and HEADERS frames that the server has sent. */
  framesSent = 0;

  /** @param minGapMillis minimum interval between pings while calls are open */
  constructor(minGapMillis: number) {
    this.#minGapMillis = minGapMillis;
  }

  /**
   * Must be called when the server sends data or headers. Clears the strikes and allows the next
   * ping.
   */
  forgive(): void {
    this.#forgiven = true;
    this.framesSent++;
  }

  /** Counts a ping. Returns false if the connection must be closed with `too_many_pings`. */
  allow(nowMillis: number, openCalls: number): boolean {
    const gap = nowMillis - this.#lastPing;
    this.#lastPing = nowMillis;
    if (this.#forgiven) {
      this.#forgiven = false;
      this.#strikes = 0;
      return true;
    }
    const minimum = openCalls > 0 ? this.#minGapMillis : IDLE_PING_GAP_MILLIS;
    if (gap < minimum) this.#strikes += 1;
    return this.#strikes <= MAX_PING_STRIKES;
  }
}
