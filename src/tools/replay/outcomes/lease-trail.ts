import { type KeyText, keyText } from '../../../base/bytes.js';
import { isWithin } from '../../../base/range-bounds.js';
import { MAX_KEYS } from '../../../member/replay/outcomes/known-keys.js';
import type { LoggedRequest } from '../../../member/replay/outcomes/logged-request.js';
import type { Outcome } from '../../../member/replay/outcomes/outcome.js';
import { type KeyWrite, keysOf } from '../../../protocol/proto/requests/writes.js';
import { SortedRows } from '../../../storage/backend/sorted-rows.js';
import { requestedWrites } from './requested-writes.js';

/** Tracks which keys the requests of a log have attached to each lease. */
export class LeaseTrail {
  /** Whether keys were left out, because there were too many. */
  hasDroppedKeys = false;
  /** The leases that each key may have. There are several if an outcome is unknown. */
  readonly #leases = new SortedRows<Set<bigint>>();
  /** The keys of each lease, and whether each has that lease for certain. */
  readonly #keys = new Map<bigint, Map<KeyText, boolean>>();

  keysOf(lease: bigint): ReadonlyMap<KeyText, boolean> {
    return this.#keys.get(lease) ?? new Map();
  }

  take(logged: LoggedRequest, outcome: Outcome): void {
    if (logged.kind === 'leaseRevoke') {
      const [{ ID }, isApplied] = [logged.request, outcome.kind === 'applied'];
      if (!isApplied && outcome.changesKeys === false) return;
      for (const key of this.keysOf(ID).keys()) this.#detach(key, ID, isApplied);
    }
    if (outcome.changesKeys === false) return;
    for (const { write, isAlternative } of requestedWrites(logged, outcome)) {
      const isCertain = outcome.kind === 'applied' && !isAlternative;
      if (write.kind === 'put' && write.lease === undefined) continue;
      for (const key of this.#trackedIn(write)) {
        for (const lease of this.#leases.get(key) ?? []) this.#detach(key, lease, isCertain);
      }
      if (write.kind === 'put' && write.lease)
        this.attach(keyText(write.key), write.lease, isCertain);
    }
  }

  attach(key: KeyText, lease: bigint, isCertain: boolean): void {
    if (this.#leases.size >= MAX_KEYS) {
      this.hasDroppedKeys = true;
      return;
    }
    this.#leases.set(key, (this.#leases.get(key) ?? new Set<bigint>()).add(lease));
    this.#keys.set(lease, (this.#keys.get(lease) ?? new Map()).set(key, isCertain));
  }

  /** Call this where entries are missing, which may have written any key. */
  doubtAll(): void {
    for (const keys of this.#keys.values()) for (const key of keys.keys()) keys.set(key, false);
  }

  #trackedIn(write: KeyWrite): KeyText[] {
    if (this.#leases.size === 0) return [];
    const range = keysOf(write);
    const keys: KeyText[] = [];
    const cursor = this.#leases.cursor(range.start);
    for (; cursor.key !== undefined && isWithin(cursor.key, range); cursor.advance())
      keys.push(cursor.key);
    return keys;
  }

  #detach(key: KeyText, lease: bigint, isCertain: boolean): void {
    const [leases, keys] = [this.#leases.get(key), this.#keys.get(lease)];
    if (!isCertain) {
      keys?.set(key, false);
      return;
    }
    if (leases?.delete(lease) && leases.size === 0) this.#leases.delete(key);
    if (keys?.delete(key) && keys.size === 0) this.#keys.delete(lease);
  }
}
