import { durationText, SECOND } from '../../../base/period.js';
import { diagnosedMessage } from '../../../client/errors.js';
import { StoreError } from '../../stores/store.js';
import type { FollowerOptions } from './follower-options.js';

/** The backup follower could not store anything for too long. `cause` is the last failure. */
export class GaveUpError extends Error {
  override readonly name = 'GaveUpError';
}

/**
 * Tracks for how long the backup follower has been unable to store changes, because the cluster or
 * the store fails. It reports each failure, and ends the program after `giveUpMillis`.
 */
export class Outage {
  readonly #options: FollowerOptions;
  /** The time of the first failure since the last success. */
  #sinceMillis: number | undefined;
  /** The last failure of the store, unless something was stored after it. */
  #storeError: StoreError | undefined;

  constructor(options: FollowerOptions) {
    this.#options = options;
  }

  /** Time until the backup follower gives up. */
  get leftMillis(): number {
    const { clock, giveUpMillis = 0 } = this.#options;
    if (giveUpMillis === 0 || this.#sinceMillis === undefined) return Number.POSITIVE_INFINITY;
    return Math.max(0, this.#sinceMillis + giveUpMillis - clock.monotonicMillis());
  }

  /**
   * Reports a failure.
   * @throws GaveUpError if the failures have lasted too long
   */
  failed(error: unknown): void {
    const { clock, onEvent, onOutcome } = this.#options;
    const now = clock.monotonicMillis();
    this.#sinceMillis ??= now;
    if (error instanceof StoreError) this.#storeError = error;
    onOutcome?.(false);
    const millis = now - this.#sinceMillis;
    const lasting = millis < SECOND ? '' : ` for ${durationText(millis)}`;
    const problem = `cannot store changes${lasting}: ${diagnosedMessage(error)}`;
    if (this.leftMillis === 0) throw new GaveUpError(problem, { cause: error });
    onEvent({ kind: 'problem', problem });
  }

  /** Records that a segment or a full backup was stored. */
  stored(): void {
    this.#storeError = undefined;
    this.idle();
  }

  /**
   * Records that the cluster has answered, and has no new changes. That ends an outage of the
   * cluster. An outage of the store goes on until something has been stored.
   */
  idle(): void {
    if (this.#storeError !== undefined) return;
    this.#sinceMillis = undefined;
    this.#options.onOutcome?.(true);
  }

  /** @throws StoreError if the store has failed and has not taken anything since */
  requireStored(): void {
    if (this.#storeError !== undefined) throw this.#storeError;
  }
}
