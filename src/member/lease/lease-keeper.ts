import type { Logger } from '../../base/logger.js';
import type { Counter } from '../../base/metrics.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { LeaseCheckpointRequest } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { LeaseExpirer } from './lease-expirer.js';
import type { DueCheckpoint } from './lease-expiry.js';
import type { Lessor } from './lessor.js';

export interface LeaseKeeperOptions {
  readonly lessor: Lessor;
  readonly clock: Pick<Clock, 'setPeriodic'>;
  readonly logger: Logger;
  /** Revokes a lease through the log. */
  readonly revoke: (id: bigint) => Promise<unknown>;
  /** Writes checkpoints to the log. */
  readonly checkpoint: (request: LeaseCheckpointRequest) => Promise<unknown>;
  /** Resolves when all entries committed so far are applied here. */
  readonly catchUp: () => Promise<void>;
  /** See {@link LeaseExpirerOptions.isStalled}. */
  readonly isStalled?: (() => boolean) | undefined;
  readonly expired?: Counter | undefined;
}

/** Runs on the leader: renews leases and revokes expired leases. */
export class LeaseKeeper {
  readonly #options: LeaseKeeperOptions;
  readonly #expirer: LeaseExpirer;
  #stopped = false;

  constructor(options: LeaseKeeperOptions) {
    this.#options = options;
    const { lessor, clock, isStalled, expired } = options;
    this.#expirer = new LeaseExpirer({
      lessor,
      clock,
      revoke: async (id) => {
        await options.revoke(id);
      },
      checkpoint: (due) => this.#checkpoint(due),
      onFailure: (error) => this.#noteFailure(error),
      isStalled,
      expired,
    });
  }

  start(): void {
    this.#expirer.start();
  }

  stop(): void {
    this.#stopped = true;
    this.#expirer.stop();
  }

  /**
   * Renews a lease for its full TTL.
   * @returns the granted TTL, in seconds
   * @throws EtcdError LeaseNotFound, NotPrimaryLessor, and the errors of `catchUp` and `checkpoint`
   */
  async renew(id: bigint, signal: AbortSignal): Promise<number> {
    const { lessor, catchUp } = this.#options;
    // The entry that granted the lease may not be applied yet.
    if (!lessor.has(id)) await catchUp();
    await lessor.renewable(id, signal);
    if (lessor.needsCheckpointReset(id)) await this.#checkpoint([{ id, remainingTtlSeconds: 0 }]);
    return lessor.renew(id);
  }

  async #checkpoint(due: readonly DueCheckpoint[]): Promise<void> {
    const checkpoints = due.map(({ id, remainingTtlSeconds }) => ({
      ID: id,
      remainingTTL: remainingTtlSeconds,
    }));
    await this.#options.checkpoint({ checkpoints });
  }

  #noteFailure(error: unknown): void {
    if (this.#stopped) return;
    this.#options.logger.warn('failed to revoke a lease or to write a lease checkpoint', {
      error: String(error),
    });
  }
}
