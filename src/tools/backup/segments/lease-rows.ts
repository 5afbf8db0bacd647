/**
 * A watch shows which lease a key has, but not when leases are granted or revoked. So a segment
 * stores a row for each lease that its keys use, and a restore keeps those leases that still have
 * keys.
 */
import type { KeyText } from '../../../base/bytes.js';
import { Lease } from '../../../protocol/proto/gen/leasepb/lease.js';
import { keyOf, leaseOf } from '../../../protocol/proto/hot/key-value.js';
import type { Row } from '../../../storage/backend/backend.js';
import { isTombstoneKey } from '../../../storage/mvcc/revision-key.js';

/**
 * TTL given to a restored lease if the lease ended before its real TTL could be read. The cluster
 * deleted the keys of such a lease soon afterwards.
 */
export const UNKNOWN_TTL_SECONDS = 60;

/** Returns the row of a lease in etcd's database. */
export function leaseRow(id: bigint, ttlSeconds: number | undefined): Row {
  const key = Buffer.alloc(8);
  key.writeBigInt64BE(id);
  const lease = { ID: id, TTL: ttlSeconds ?? UNKNOWN_TTL_SECONDS, RemainingTTL: 0 };
  return [key, Buffer.from(Lease.encode(lease).finish())];
}

/** {@link UsedLeases.prune} does nothing until at least this many leases are held in memory. */
const PRUNE_FROM = 10_000;

/**
 * Tracks which leases have keys attached at the revision that is being restored. Only these leases
 * are restored, because the others have probably been revoked by their owners.
 */
export class UsedLeases {
  readonly #leaseOfKey = new Map<KeyText, bigint>();
  #rows = new Map<bigint, Row>();
  #pruneAt = PRUNE_FROM;

  /** Adds a row of the bucket `key`. Rows must be added in revision order. */
  addKey([revision, keyValue]: Row): void {
    const lease = isTombstoneKey(revision) ? 0n : leaseOf(keyValue);
    if (lease === 0n && this.#leaseOfKey.size === 0) return;
    const key = keyOf(keyValue).toString('latin1');
    if (lease === 0n) this.#leaseOfKey.delete(key);
    else this.#leaseOfKey.set(key, lease);
  }

  /**
   * Adds a lease row from a segment. In each segment, the row of a lease comes before the puts that
   * use the lease.
   */
  addLease([key, value]: Row): void {
    this.#rows.set(key.readBigInt64BE(), [Buffer.from(key), Buffer.from(value)]);
  }

  /** Forgets leases without keys if there are many. Call it between segments. */
  prune(): void {
    if (this.#rows.size < this.#pruneAt) return;
    const used = new Set(this.#leaseOfKey.values());
    this.#rows = new Map([...this.#rows].filter(([id]) => used.has(id)));
    this.#pruneAt = Math.max(PRUNE_FROM, 2 * this.#rows.size);
  }

  /**
   * Returns the rows of the leases in use, sorted.
   * @param stored the leases of the full backup
   */
  async rows(stored: AsyncIterable<readonly Row[]>): Promise<Row[]> {
    const used = new Map<bigint, Row>();
    for (const id of this.#leaseOfKey.values()) {
      if (!used.has(id)) used.set(id, this.#rows.get(id) ?? leaseRow(id, undefined));
    }
    for await (const rows of stored) {
      for (const row of rows) {
        const id = row[0].readBigInt64BE();
        if (used.has(id) && !this.#rows.has(id)) used.set(id, row);
      }
    }
    return [...used.values()].sort(([a], [b]) => a.compare(b));
  }
}
