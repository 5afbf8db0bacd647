import type { KeyText } from '../../base/bytes.js';
import {
  type Counter,
  type Histogram,
  silentCounter,
  silentHistogram,
} from '../../base/metrics.js';
import { finish, type Steps, sortByInSteps, sortInSteps } from '../../base/steps.js';
import { etcdError } from '../../protocol/proto/errors.js';
import type { Backend } from '../../storage/backend/backend.js';
import type { LeaseAttachments } from '../../storage/mvcc/types.js';
import { AttachmentChanges } from './attachment-changes.js';
import { type Lease, MAX_LEASE_TTL_SECONDS } from './lease.js';
import { LeaseClock } from './lease-clock.js';
import { type DueCheckpoint, LeaseExpiry, type LeaseExpiryOptions } from './lease-expiry.js';
import { decodeLease, encodeLease, leaseKey } from './lease-row.js';

export interface LessorMetrics {
  readonly granted: Counter;
  readonly revoked: Counter;
  readonly renewed: Counter;
  /** The TTLs of granted leases, in seconds. */
  readonly ttlSeconds: Histogram;
}

const silentLessorMetrics: LessorMetrics = {
  granted: silentCounter,
  revoked: silentCounter,
  renewed: silentCounter,
  ttlSeconds: silentHistogram,
};

export interface LessorOptions extends LeaseExpiryOptions {
  readonly backend: Backend;
  readonly minimumTtlSeconds: number;
  /**
   * Whether applied checkpoints are stored. This needs cluster version 3.6 or the feature
   * `LeaseCheckpointPersist`.
   */
  readonly persistsCheckpoints: () => boolean;
  readonly metrics?: LessorMetrics | undefined;
}

/** A lease with the fields that only the lessor changes. */
interface HeldLease extends Lease {
  readonly attached: Set<KeyText>;
}

/**
 * The leases and their keys.
 *
 * Grant, revoke, checkpoint, attach and detach run when an entry is applied and depend only on the
 * log. Expiry times exist only on the leader, in {@link LeaseExpiry}.
 */
export class Lessor implements LeaseAttachments {
  readonly clock: LeaseClock;
  readonly #options: LessorOptions;
  readonly #metrics: LessorMetrics;
  readonly #leases = new Map<bigint, HeldLease>();
  readonly #leaseByKey = new Map<KeyText, bigint>();
  readonly #changes = new AttachmentChanges();
  /** Expiry times, which only the leader has. */
  readonly #expiry: LeaseExpiry;

  constructor(options: LessorOptions) {
    this.#options = options;
    this.#metrics = options.metrics ?? silentLessorMetrics;
    this.clock = new LeaseClock(options.clock);
    this.#expiry = new LeaseExpiry(this.#leases, { ...options, clock: this.clock });
  }

  /**
   * Loads the leases from the backend. The store attaches their keys later, when it is restored.
   */
  restore(): void {
    this.#leases.clear();
    this.#leaseByKey.clear();
    this.#expiry.reset();
    for (const [, value] of this.#options.backend.range('lease', Buffer.alloc(0))) {
      const row = decodeLease(value);
      const ttlSeconds = Math.max(row.ttlSeconds, this.#options.minimumTtlSeconds);
      this.#leases.set(row.id, this.#newLease(row.id, ttlSeconds, row.remainingTtlSeconds));
    }
  }

  get isPrimary(): boolean {
    return this.#expiry.isPrimary;
  }

  /** The number of leases. */
  get size(): number {
    return this.#leases.size;
  }

  get(id: bigint): Lease | undefined {
    return this.#leases.get(id);
  }

  has(id: bigint): boolean {
    return this.#leases.has(id);
  }

  /** Whether the lease exists and has no keys. */
  isUnused(id: bigint): boolean {
    return this.#leases.get(id)?.attached.size === 0;
  }

  get attachedKeys(): number {
    return this.#leaseByKey.size;
  }

  leaseOf(key: KeyText): bigint {
    return this.#leaseByKey.get(key) ?? 0n;
  }

  /** @throws EtcdError LeaseNotFound */
  attach(id: bigint, key: KeyText): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) throw etcdError('LeaseNotFound');
    this.#changes.note(key, this.leaseOf(key));
    lease.attached.add(key);
    this.#leaseByKey.set(key, id);
  }

  /** Detaches a key. Does nothing if the lease was already revoked. */
  detach(id: bigint, key: KeyText): void {
    this.#changes.note(key, this.leaseOf(key));
    this.#leases.get(id)?.attached.delete(key);
    if (this.#leaseByKey.get(key) === id) this.#leaseByKey.delete(key);
  }

  /**
   * Until {@link endChanges}, readers see the attachments unchanged. This is needed because an
   * entry may be applied over several turns of the event loop.
   */
  beginChanges(): void {
    this.#changes.begin();
  }

  endChanges(): void {
    this.#changes.end();
  }

  /**
   * Creates a lease. Raises a TTL below the minimum to the minimum.
   * @param ttlSeconds the requested TTL
   * @returns the granted TTL, in seconds
   * @throws EtcdError LeaseTTLTooLarge, LeaseExist (checked in this order)
   */
  grant(id: bigint, ttlSeconds: number): number {
    if (ttlSeconds > MAX_LEASE_TTL_SECONDS) throw etcdError('LeaseTTLTooLarge');
    if (this.#leases.has(id)) throw etcdError('LeaseExist');
    const granted = Math.max(ttlSeconds, this.#options.minimumTtlSeconds);
    const lease = this.#newLease(id, granted, 0);
    this.#leases.set(id, lease);
    this.#expiry.add(lease);
    this.#persist(lease);
    this.#metrics.granted.inc();
    this.#metrics.ttlSeconds.observe(granted);
    return granted;
  }

  /**
   * Removes a lease. `deleteKeys` deletes the attached keys in byte order, in one write
   * transaction. If this takes several turns of the event loop, the caller must hold the backend
   * (`Backend.hold`), so that one batch contains all changes.
   * @throws EtcdError LeaseNotFound
   */
  *revoke(id: bigint, deleteKeys: (keys: readonly KeyText[]) => Steps<void>): Steps<void> {
    const lease = this.#leases.get(id);
    if (lease === undefined) throw etcdError('LeaseNotFound');
    const { attached } = lease;
    if (attached.size > 0) yield* deleteKeys(yield* sortInSteps(attached));
    this.#leases.delete(id);
    this.#options.backend.delete('lease', leaseKey(id));
    this.#metrics.revoked.inc();
    this.#expiry.remove(lease);
  }

  /**
   * Applies a checkpoint.
   * @param remainingTtlSeconds 0 resets the lease to its full TTL
   * @throws EtcdError LeaseNotFound
   */
  checkpoint(id: bigint, remainingTtlSeconds: number): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) throw etcdError('LeaseNotFound');
    lease.remainingTtlSeconds = remainingTtlSeconds;
    if (this.#options.persistsCheckpoints()) this.#persist(lease);
    this.#expiry.scheduleCheckpoint(lease);
  }

  /** Whether a checkpoint must be reset through the log before the lease is renewed. */
  needsCheckpointReset(id: bigint): boolean {
    return (this.#leases.get(id)?.remainingTtlSeconds ?? 0) > 0;
  }

  /** See {@link LeaseExpiry.promote}. */
  promote(extendMillis: number, handedMillis?: ReadonlyMap<bigint, number>): void {
    this.#expiry.promote(extendMillis, handedMillis);
  }

  /** See {@link LeaseExpiry.demote}. */
  demote(): void {
    this.#expiry.demote();
  }

  /** See {@link LeaseExpiry.renewable}. */
  renewable(id: bigint, signal?: AbortSignal): Promise<void> {
    return this.#expiry.renewable(id, signal);
  }

  /**
   * Renews a lease for its full TTL.
   * @returns the granted TTL, in seconds
   * @throws EtcdError NotPrimaryLessor, LeaseNotFound
   */
  renew(id: bigint): number {
    const { ttlSeconds } = this.#expiry.renew(id);
    this.#metrics.renewed.inc();
    return ttlSeconds;
  }

  /** See {@link LeaseExpiry.prolong}. */
  prolong(id: bigint): void {
    this.#expiry.prolong(id);
  }

  /** See {@link LeaseExpiry.isExpired}. */
  isExpired(id: bigint): boolean {
    return this.#expiry.isExpired(id);
  }

  /** See {@link LeaseExpiry.remainingMillis}. */
  remainingMillis(lease: Lease): number {
    return this.#expiry.remainingMillis(lease);
  }

  /** See {@link LeaseExpiry.queued}. */
  get queued(): number {
    return this.#expiry.queued;
  }

  /** See {@link LeaseExpiry.takeExpired}. */
  takeExpired(limit: number): bigint[] {
    return this.#expiry.takeExpired(limit);
  }

  /** See {@link LeaseExpiry.takeDueCheckpoints}. */
  takeDueCheckpoints(limit: number): DueCheckpoint[] {
    return this.#expiry.takeDueCheckpoints(limit);
  }

  /** Returns all leases, in no particular order. */
  all(): Iterable<Lease> {
    return this.#leases.values();
  }

  /** Returns all leases, ordered by expiry time. */
  list(): Lease[] {
    return finish(this.listInSteps());
  }

  /** Like {@link list}, but runs in short steps, so it suits any number of leases. */
  listInSteps(): Steps<Lease[]> {
    const leases: Lease[] = [...this.#leases.values()];
    return sortByInSteps(leases, (a, b) => a.expiryMillis - b.expiryMillis || 0);
  }

  #newLease(id: bigint, ttlSeconds: number, remainingTtlSeconds: number): HeldLease {
    const changes = this.#changes;
    const attached = new Set<KeyText>();
    return {
      id,
      ttlSeconds,
      remainingTtlSeconds,
      expiryMillis: Number.POSITIVE_INFINITY,
      checkpointDueMillis: undefined,
      attached,
      get keys() {
        return changes.visible(id, attached);
      },
      endWaiters: new Set(),
    };
  }

  #persist(lease: Lease): void {
    this.#options.backend.put('lease', leaseKey(lease.id), encodeLease(lease));
  }
}
