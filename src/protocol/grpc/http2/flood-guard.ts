import type { Clock } from '../../../base/platform/time/clock.js';
import type { PingPolicy } from '../ping-policy.js';
import { calm } from './connection-error.js';
import { MAX_HASTY_RESETS, MAX_IDLE_FRAMES, MAX_RESETS, RateBudget } from './limits.js';

/**
 * Ends the connection of a client that causes too many stream resets or sends too many idle frames
 * (frames that cause work but carry no data).
 */
export class FloodGuard {
  readonly #clock: Pick<Clock, 'monotonicMillis'>;
  readonly #sent: Pick<PingPolicy, 'framesSent'>;
  readonly #idleFrames = new RateBudget(MAX_IDLE_FRAMES);
  readonly #resets = new RateBudget(MAX_RESETS);
  readonly #hastyResets = new RateBudget(MAX_HASTY_RESETS);
  /** Value of `sent.framesSent` at the last idle frame. */
  #framesSent = 0;

  /**
   * @param sent counts the frames that the server has sent; for each, the client may send one more
   *   idle frame
   */
  constructor(clock: Pick<Clock, 'monotonicMillis'>, sent: Pick<PingPolicy, 'framesSent'>) {
    this.#clock = clock;
    this.#sent = sent;
  }

  /**
   * Counts a frame that causes work and carries no data.
   * @throws ConnectionError if there are too many
   */
  idleFrame(): void {
    const { framesSent } = this.#sent;
    const earned = framesSent - this.#framesSent;
    this.#framesSent = framesSent;
    if (!this.#idleFrames.spend(this.#clock.monotonicMillis(), earned)) {
      throw calm('too many frames');
    }
  }

  /**
   * Counts a stream that ended by a reset.
   * @param isHasty whether the client sent the reset before a response could have reached it
   * @throws ConnectionError if there are too many
   */
  reset(isHasty: boolean): void {
    const budget = isHasty ? this.#hastyResets : this.#resets;
    if (!budget.spend(this.#clock.monotonicMillis())) throw calm('too many resets');
  }
}
