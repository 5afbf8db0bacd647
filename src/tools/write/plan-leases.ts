import { EMPTY_BYTES } from '../../base/bytes.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import type { KeySource } from '../sources/source.js';
import type { WritePolicy } from './write-policy.js';
import type { WriteReport } from './write-report.js';

/** Maximum number of leases for which it is cached whether the cluster has them. */
const MAX_KNOWN_LEASES = 100_000;

/** etcd raises a short TTL to 1.5 election timeouts, and allows a timeout of up to 50 seconds. */
const MAX_RAISED_SECONDS = 75;

interface LeaseOptions extends Pick<WritePolicy, 'lostLeases'> {
  readonly client: { readonly lease: Pick<Client['lease'], 'timeToLive' | 'grant'> };
  readonly cluster?: KeySource | undefined;
  readonly callOptions?: (() => CallOptions) | undefined;
}

/** Applies the policy to the leases that the keys of a plan have, and the cluster lacks. */
export class PlanLeases {
  readonly #source: KeySource | undefined;
  readonly #options: LeaseOptions;
  readonly #report: WriteReport;
  readonly #exists = new Map<bigint, boolean>();
  readonly #taken = new Set<bigint>();
  #isOwnCluster: Promise<boolean> | undefined;

  constructor(source: KeySource | undefined, options: LeaseOptions, report: WriteReport) {
    this.#source = source;
    this.#options = options;
    this.#report = report;
    if (options.lostLeases === 'grant') report.grantedLeases ??= 0;
  }

  /** Whether a key of this lease is written without it. */
  async drops(ID: bigint): Promise<boolean> {
    const { lostLeases, client, callOptions } = this.#options;
    if (lostLeases !== 'drop') return false;
    let exists = this.#exists.get(ID);
    if (exists === undefined) {
      const { TTL, grantedTTL } = await client.lease.timeToLive({ ID }, callOptions?.());
      exists = TTL >= 0 && !(await this.isAnother(ID, grantedTTL));
    }
    if (this.#exists.size < MAX_KNOWN_LEASES) this.#exists.set(ID, exists);
    return !exists;
  }

  /**
   * Whether the cluster's lease of this id is not that of the source, as far as their TTLs show.
   * Applications may choose ids, and keys would vanish with a lease that was never theirs.
   */
  async isAnother(ID: bigint, grantedSeconds: number): Promise<boolean> {
    if (this.#source === this.#options.cluster) return false;
    const own = await this.#source?.leaseSeconds(ID);
    if (own === undefined) return false;
    const isSame = own <= grantedSeconds && grantedSeconds <= Math.max(own, MAX_RAISED_SECONDS);
    if (!isSame && this.#taken.size < MAX_KNOWN_LEASES) this.#taken.add(ID);
    return !isSame;
  }

  /** Returns why a key of this lease is not written, unless it is that the lease has ended. */
  reasonFor(ID: bigint): string | undefined {
    return this.#taken.has(ID) ? 'had a lease whose id now belongs to another lease' : undefined;
  }

  /**
   * Grants a lease that the cluster lacks, with its original id and its full TTL, as the restore of
   * a snapshot does. Returns false if the policy forbids that, or the source has no TTL for it.
   * @param key one of the lease's keys
   */
  async grant(ID: bigint, key: Buffer): Promise<boolean> {
    const { lostLeases, client, callOptions } = this.#options;
    if (lostLeases !== undefined && lostLeases !== 'grant') return false;
    const TTL = await this.#source?.leaseSeconds(ID);
    if (TTL === undefined || (lostLeases === undefined && (await this.#hasEnded(key))))
      return false;
    try {
      const options = { ...callOptions?.(), expected: 'LeaseExist' } as const;
      if (!this.#report.isDryRun) await client.lease.grant({ ID, TTL }, options);
    } catch (error) {
      // The client repeats a grant whose answer was lost, and the second attempt then finds the
      // lease.
      if (!isEtcdError(error, 'LeaseExist')) throw error;
    }
    this.#report.grantedLeases = (this.#report.grantedLeases ?? 0) + 1;
    return true;
  }

  /** Whether a lease that the source has, and the cluster lacks, may have ended in that cluster. */
  async #hasEnded(key: Buffer): Promise<boolean> {
    const [source, target] = [this.#source, this.#options.cluster];
    if (source === undefined || target === undefined) return true;
    // A running source has the lease right now, so it is not the cluster that lacks it.
    if (source.kind === 'cluster') return false;
    const { isSameCluster } = await import('./same-cluster.js');
    this.#isOwnCluster ??= isSameCluster({ source, target, scope: { key, rangeEnd: EMPTY_BYTES } });
    return this.#isOwnCluster;
  }
}
