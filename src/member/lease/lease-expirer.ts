import { type Counter, silentCounter } from '../../base/metrics.js';
import type { Clock, Timer } from '../../base/platform/time/clock.js';
import type { DueCheckpoint } from './lease-expiry.js';
import type { Lessor } from './lessor.js';

/** Interval between two searches for expired leases, in ms. */
export const EXPIRY_INTERVAL_MILLIS = 500;
/** If a search is later than this, the process counts as paused, and leases lose no time. */
const MAX_LATE_MILLIS = 250;
/** Maximum number of expired leases that one search returns. */
const EXPIRED_PER_LOOK = 500;
/** Maximum number of revocations that run at the same time. */
export const CONCURRENT_REVOKES = 16;
/** Maximum number of checkpoints in one log entry. */
const CHECKPOINTS_PER_ENTRY = 1000;

export interface LeaseExpirerOptions {
  readonly lessor: Lessor;
  readonly clock: Pick<Clock, 'setPeriodic'>;
  /**
   * Revokes one lease through the log. If the promise rejects, a later search returns the lease
   * again.
   */
  readonly revoke: (id: bigint) => Promise<void>;
  /** Writes the remaining time of leases to the log, for the other members. */
  readonly checkpoint: (checkpoints: readonly DueCheckpoint[]) => Promise<void>;
  /** Called at each search. Returns whether renewals are waiting for a slow or hung disk. */
  readonly isStalled?: (() => boolean) | undefined;
  /** Called when a revocation or a checkpoint failed. */
  readonly onFailure: (error: unknown) => void;
  readonly expired?: Counter | undefined;
}

/**
 * Runs on the leader: revokes expired leases and writes due checkpoints. Both go through the log,
 * so all members apply the same changes.
 */
export class LeaseExpirer {
  readonly #options: LeaseExpirerOptions;
  readonly #waiting: bigint[] = [];
  #underWay = 0;
  #timer: Timer | undefined;

  constructor(options: LeaseExpirerOptions) {
    this.#options = options;
  }

  start(): void {
    this.#options.lessor.clock.allow(EXPIRY_INTERVAL_MILLIS + MAX_LATE_MILLIS);
    this.#timer = this.#options.clock.setPeriodic(EXPIRY_INTERVAL_MILLIS, () => this.#look());
  }

  stop(): void {
    this.#timer?.cancel();
    this.#options.lessor.clock.allow(Number.POSITIVE_INFINITY);
    this.#waiting.length = 0;
  }

  #look(): void {
    const { lessor, checkpoint, onFailure, isStalled } = this.#options;
    lessor.clock.allow(isStalled?.() ? 0 : EXPIRY_INTERVAL_MILLIS + MAX_LATE_MILLIS);
    if (!lessor.isPrimary) {
      this.#waiting.length = 0;
      return;
    }
    const due = lessor.takeDueCheckpoints(CHECKPOINTS_PER_ENTRY);
    if (due.length > 0) checkpoint(due).catch(onFailure);
    // Finish the waiting leases first. Other expired leases are found by the next search.
    if (this.#waiting.length > 0) return;
    this.#waiting.push(...lessor.takeExpired(EXPIRED_PER_LOOK));
    this.#startRevokes();
  }

  #startRevokes(): void {
    while (this.#underWay < CONCURRENT_REVOKES) {
      const id = this.#waiting.shift();
      if (id === undefined) return;
      // The lease may have been revoked or renewed while it waited.
      if (!this.#options.lessor.isExpired(id)) continue;
      this.#underWay++;
      this.#revoke(id).catch(this.#options.onFailure);
    }
  }

  async #revoke(id: bigint): Promise<void> {
    try {
      await this.#options.revoke(id);
      (this.#options.expired ?? silentCounter).inc();
    } finally {
      this.#underWay--;
      this.#startRevokes();
    }
  }
}
