import { MinHeap } from '../../base/min-heap.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { etcdError } from '../../protocol/proto/errors.js';
import { type Lease, refreshSeconds } from './lease.js';

/** A due checkpoint: a lease and its remaining time in whole seconds, rounded up. */
export interface DueCheckpoint {
  readonly id: bigint;
  readonly remainingTtlSeconds: number;
}

export interface LeaseSettings {
  /** Interval between checkpoints of one lease, in ms. If undefined, no checkpoints are written. */
  readonly leaseCheckpointMillis?: number | undefined;
}

export interface LeaseExpiryOptions extends LeaseSettings {
  readonly clock: Pick<Clock, 'monotonicMillis'>;
  /**
   * If an expired lease is not revoked within this many ms, {@link LeaseExpiry.takeExpired} returns
   * it again.
   */
  readonly retryMillis: number;
  /**
   * Number of revocations per second that the server can carry out. After an election, the expiry
   * times of leases are spread accordingly. Default: 1000.
   */
  readonly revokeRate?: number;
}

const DEFAULT_REVOKE_RATE = 1000;

/**
 * Entries of revoked leases are purged from a queue when the queue's length exceeds twice the
 * number of leases plus this constant.
 */
const MAX_STALE_ENTRIES = 1024;

/** The event that ends the wait when a renewal finds that its lease has already expired. */
type WaitEnd = 'revoked' | 'demoted';

/**
 * The expiry times of leases. Only the leader tracks them. When a lease expires, the leader
 * proposes its revocation through the log. A wrong clock can therefore end a lease too early or too
 * late, but cannot make the members diverge (etcd: server/lease/lessor.go).
 */
export class LeaseExpiry {
  readonly #leases: ReadonlyMap<bigint, Lease>;
  readonly #options: LeaseExpiryOptions;
  readonly #expiries = new MinHeap<Lease>();
  readonly #checkpoints = new MinHeap<Lease>();
  #primary = false;

  /** @param leases the existing leases, which the owner adds and removes */
  constructor(leases: ReadonlyMap<bigint, Lease>, options: LeaseExpiryOptions) {
    this.#leases = leases;
    this.#options = options;
  }

  /** Whether this member leads and therefore decides when leases expire. */
  get isPrimary(): boolean {
    return this.#primary;
  }

  /** Discards all expiry times. Called when the leases are reloaded. */
  reset(): void {
    this.#clearQueues();
    this.#primary = false;
  }

  /** Called after a lease was granted. */
  add(lease: Lease): void {
    if (!this.#primary) return;
    this.#setExpiry(lease, 0);
    this.#expiries.push(lease, lease.expiryMillis);
    this.scheduleCheckpoint(lease);
  }

  /** Called after a lease was revoked. */
  remove(lease: Lease): void {
    endWaits(lease);
    // Without this cleanup, revoked leases with long TTLs would stay in the queues until their TTL
    // is over.
    this.#dropStale(this.#expiries);
    this.#dropStale(this.#checkpoints);
  }

  /**
   * Called when this member begins to lead. Every lease gets the time that remained at its last
   * checkpoint, or its full TTL if it has no checkpoint. `extendMillis` is added in both cases.
   * Delays some leases if many would expire together.
   * @param handedMillis the time that leases had left when the previous leader resigned. They get
   *   just that, but at least `extendMillis`, in which their clients can find this leader.
   */
  promote(extendMillis: number, handedMillis?: ReadonlyMap<bigint, number>): void {
    this.#primary = true;
    this.#clearQueues();
    const now = this.#options.clock.monotonicMillis();
    for (const lease of this.#leases.values()) {
      const handed = handedMillis?.get(lease.id);
      if (handed === undefined) this.#setExpiry(lease, extendMillis);
      else lease.expiryMillis = now + Math.max(handed, extendMillis);
    }
    spreadExpiries(this.#leases.values(), now, this.#options.revokeRate ?? DEFAULT_REVOKE_RATE);
    for (const lease of this.#leases.values()) {
      this.#expiries.push(lease, lease.expiryMillis);
      this.scheduleCheckpoint(lease);
    }
  }

  /**
   * Called when this member stops leading. Leases do not expire here until the next {@link
   * promote}.
   */
  demote(): void {
    if (!this.#primary) return;
    this.#primary = false;
    this.#clearQueues();
    for (const lease of this.#leases.values()) {
      lease.expiryMillis = Number.POSITIVE_INFINITY;
      endWaits(lease);
    }
  }

  /**
   * Resolves at once if the lease can be renewed. If it has expired, waits until it is revoked or
   * this member stops leading, and then throws.
   * @throws EtcdError NotPrimaryLessor, LeaseNotFound; the reason of `signal` if it is aborted
   */
  async renewable(id: bigint, signal?: AbortSignal): Promise<void> {
    const lease = this.#primaryLease(id);
    if (!this.#hasExpired(lease)) return;
    const end = await this.#waitForEnd(lease, signal);
    throw etcdError(end === 'revoked' ? 'LeaseNotFound' : 'NotPrimaryLessor');
  }

  /**
   * Renews a lease for its full TTL.
   * @throws EtcdError NotPrimaryLessor, LeaseNotFound
   */
  renew(id: bigint): Lease {
    const lease = this.#primaryLease(id);
    if (this.#hasExpired(lease)) throw etcdError('LeaseNotFound');
    lease.remainingTtlSeconds = 0;
    this.#setExpiry(lease, 0);
    this.scheduleCheckpoint(lease);
    return lease;
  }

  /**
   * Keeps a lease alive for which a renewal has arrived. The renewal itself may have to wait for
   * the disk.
   */
  prolong(id: bigint): void {
    const lease = this.#leases.get(id);
    if (!this.#primary || lease === undefined || this.#hasExpired(lease)) return;
    const renewed = this.#options.clock.monotonicMillis() + lease.ttlSeconds * 1000;
    lease.expiryMillis = Math.max(lease.expiryMillis, renewed);
  }

  /** Whether this member leads and the lease has expired. */
  isExpired(id: bigint): boolean {
    const lease = this.#leases.get(id);
    return this.#primary && lease !== undefined && this.#hasExpired(lease);
  }

  /**
   * Returns the milliseconds until expiry. Zero or negative once the lease has expired; Infinity on
   * members that do not lead.
   */
  remainingMillis(lease: Lease): number {
    return lease.expiryMillis - this.#options.clock.monotonicMillis();
  }

  /** The number of queue entries, including those of revoked leases. */
  get queued(): number {
    return this.#expiries.size + this.#checkpoints.size;
  }

  /**
   * Returns up to `limit` expired leases. Leases that are neither revoked nor renewed within the
   * retry time are returned again.
   */
  takeExpired(limit: number): bigint[] {
    const now = this.#options.clock.monotonicMillis();
    const expired: bigint[] = [];
    while (expired.length < limit && (this.#expiries.peekPriority() ?? Infinity) <= now) {
      const lease = this.#expiries.pop() as Lease;
      if (!this.#isCurrent(lease)) continue;
      // A renewal does not move the queue entry, so the lease may expire later than its place in
      // the queue says.
      if (lease.expiryMillis > now) {
        this.#expiries.push(lease, lease.expiryMillis);
        continue;
      }
      expired.push(lease.id);
      this.#expiries.push(lease, now + this.#options.retryMillis);
    }
    return expired;
  }

  /** Returns up to `limit` leases that are due for a checkpoint. */
  takeDueCheckpoints(limit: number): DueCheckpoint[] {
    const now = this.#options.clock.monotonicMillis();
    const due: DueCheckpoint[] = [];
    while (due.length < limit && (this.#checkpoints.peekPriority() ?? Infinity) <= now) {
      const lease = this.#checkpoints.pop() as Lease;
      if (!this.#isCurrent(lease) || lease.checkpointDueMillis === undefined) continue;
      // As with expiries, a renewal changes the due time but not the queue entry.
      if (lease.checkpointDueMillis > now) {
        this.#checkpoints.push(lease, lease.checkpointDueMillis);
        continue;
      }
      lease.checkpointDueMillis = undefined;
      if (lease.expiryMillis <= now) continue;
      const remainingTtlSeconds = Math.ceil((lease.expiryMillis - now) / 1000);
      // A lease with its full TTL needs no checkpoint.
      if (remainingTtlSeconds >= lease.ttlSeconds) continue;
      due.push({ id: lease.id, remainingTtlSeconds });
    }
    return due;
  }

  /**
   * Sets when the next checkpoint of a lease is due. Does nothing if this member does not lead, if
   * checkpoints are disabled, or if the lease expires before the checkpoint would be due.
   */
  scheduleCheckpoint(lease: Lease): void {
    if (!this.#primary) return;
    const interval = this.#options.leaseCheckpointMillis;
    if (interval === undefined || refreshSeconds(lease) * 1000 <= interval) return;
    const queued = lease.checkpointDueMillis !== undefined;
    lease.checkpointDueMillis = this.#options.clock.monotonicMillis() + interval;
    if (!queued) this.#checkpoints.push(lease, lease.checkpointDueMillis);
  }

  #primaryLease(id: bigint): Lease {
    if (!this.#primary) throw etcdError('NotPrimaryLessor');
    const lease = this.#leases.get(id);
    if (lease === undefined) throw etcdError('LeaseNotFound');
    return lease;
  }

  #hasExpired(lease: Lease): boolean {
    return lease.expiryMillis <= this.#options.clock.monotonicMillis();
  }

  #waitForEnd(lease: Lease, signal: AbortSignal | undefined): Promise<WaitEnd> {
    return new Promise((resolve, reject) => {
      const finish = (): void => {
        signal?.removeEventListener('abort', abort);
        resolve(this.#leases.has(lease.id) ? 'demoted' : 'revoked');
      };
      const abort = (): void => {
        lease.endWaiters.delete(finish);
        reject(signal?.reason);
      };
      lease.endWaiters.add(finish);
      signal?.addEventListener('abort', abort, { once: true });
    });
  }

  /** Whether a queued lease still exists. Another lease may have been granted under its id. */
  #isCurrent(lease: Lease): boolean {
    return this.#leases.get(lease.id) === lease;
  }

  #dropStale(queue: MinHeap<Lease>): void {
    if (queue.size <= 2 * this.#leases.size + MAX_STALE_ENTRIES) return;
    queue.retain((lease) => this.#isCurrent(lease));
  }

  #setExpiry(lease: Lease, extendMillis: number): void {
    const now = this.#options.clock.monotonicMillis();
    lease.expiryMillis = now + refreshSeconds(lease) * 1000 + extendMillis;
  }

  #clearQueues(): void {
    this.#expiries.clear();
    this.#checkpoints.clear();
    for (const lease of this.#leases.values()) lease.checkpointDueMillis = undefined;
  }
}

function endWaits(lease: Lease): void {
  const waiters = [...lease.endWaiters];
  lease.endWaiters.clear();
  for (const wake of waiters) wake();
}

/**
 * Spreads the expiry times of leases after an election. The new leader refreshes all leases, so
 * many may expire at the same time. This function delays some leases, so that revoking the leases
 * that expire in any one second needs at most three quarters of the revoke rate. The last quarter
 * is left for other leases.
 *
 * @param leases all leases, already refreshed
 * @param now monotonic ms
 * @param revokeRate revocations per second that the server can carry out
 */
function spreadExpiries(leases: Iterable<Lease>, now: number, revokeRate: number): void {
  const byExpiry = [...leases].sort((a, b) => a.expiryMillis - b.expiryMillis);
  const first = byExpiry[0];
  if (first === undefined || byExpiry.length < revokeRate) return;
  const perSecond = Math.floor((3 * revokeRate) / 4);
  let windowBase = first.expiryMillis - now;
  let windowEnd = windowBase + 1000;
  let inWindow = 0;
  for (const lease of byExpiry) {
    const remaining = lease.expiryMillis - now;
    if (remaining > windowEnd) {
      windowBase = remaining;
      windowEnd = windowBase + 1000;
      inWindow = 1;
      continue;
    }
    inWindow++;
    if (inWindow <= perSecond) continue;
    const delay = 1000 * (inWindow / perSecond) - (remaining - windowBase);
    windowEnd = windowBase + delay;
    lease.expiryMillis += delay;
  }
}
