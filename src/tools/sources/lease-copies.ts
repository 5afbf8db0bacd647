import type { CallOptions } from '../../client/caller.js';
import type { LeaseClient } from '../../client/lease-client.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import type { KeySource } from './source.js';

export interface LeaseCopiesOptions {
  readonly lease: Pick<LeaseClient, 'grant'>;
  /** Returns the options of a call that starts now. */
  readonly callOptions: () => CallOptions;
  /** Whether to only count the leases. Default: false. */
  readonly isDryRun?: boolean | undefined;
}

/**
 * Grants leases of a source in a cluster, with the same id and the whole TTL, as the restore of a
 * snapshot does. Their owners can renew them there.
 */
export class LeaseCopies {
  readonly #source: Pick<KeySource, 'leaseSeconds'>;
  readonly #options: LeaseCopiesOptions;
  #granted = 0;

  constructor(source: Pick<KeySource, 'leaseSeconds'>, options: LeaseCopiesOptions) {
    this.#source = source;
    this.#options = options;
  }

  get granted(): number {
    return this.#granted;
  }

  /** Grants a lease. Returns false if the source lacks it. */
  readonly supply = async (ID: bigint): Promise<boolean> => {
    const { lease, callOptions, isDryRun = false } = this.#options;
    const TTL = await this.#source.leaseSeconds(ID);
    if (TTL === undefined) return false;
    try {
      if (!isDryRun) await lease.grant({ ID, TTL }, { ...callOptions(), expected: 'LeaseExist' });
    } catch (error) {
      // The client repeats a grant whose answer was lost.
      if (!isEtcdError(error, 'LeaseExist')) throw error;
    }
    this.#granted++;
    return true;
  };
}
