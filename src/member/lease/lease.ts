import type { KeyText } from '../../base/bytes.js';

/** A granted lease. */
export interface Lease {
  readonly id: bigint;
  /** The granted TTL, in seconds. */
  readonly ttlSeconds: number;
  /**
   * Remaining time at the last checkpoint, in seconds. 0 if there is no checkpoint; the full TTL
   * then applies.
   */
  remainingTtlSeconds: number;
  /** Expiry time, monotonic ms; Infinity on members that do not lead. */
  expiryMillis: number;
  /** Time of the next checkpoint, monotonic ms; undefined if none is scheduled. */
  checkpointDueMillis: number | undefined;
  /** The attached keys. Changes made by an entry that is still being applied are not included. */
  readonly keys: ReadonlySet<KeyText>;
  /** Functions that are called once when the lease is revoked or this member stops leading. */
  readonly endWaiters: Set<() => void>;
}

/** The largest TTL that a client may request, in seconds (etcd: server/lease/lessor.go). */
export const MAX_LEASE_TTL_SECONDS = 9_000_000_000;

/**
 * Returns how long a lease lasts after a refresh, in seconds: what remained at its last checkpoint,
 * or its full TTL.
 */
export function refreshSeconds(lease: Lease): number {
  return lease.remainingTtlSeconds > 0 ? lease.remainingTtlSeconds : lease.ttlSeconds;
}

/**
 * Returns the smallest TTL that is granted, in seconds: one and a half election timeouts, rounded
 * up, so that a lease survives the election of a new leader.
 */
export function minimumLeaseTtlSeconds(electionTicks: number, heartbeatMillis: number): number {
  return Math.ceil((Math.floor((3 * electionTicks) / 2) * heartbeatMillis) / 1000);
}
