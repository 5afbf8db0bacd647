import { type KeyText, keyText } from '../../../base/bytes.js';
import { KeyMap } from '../../../member/replay/outcomes/key-map.js';
import { MAX_KEYS } from '../../../member/replay/outcomes/known-keys.js';
import type { LoggedRequest } from '../../../member/replay/outcomes/logged-request.js';
import type { Outcome } from '../../../member/replay/outcomes/outcome.js';
import { type KeyWrite, keysOf } from '../../../protocol/proto/requests/writes.js';
import { requestedWrites } from './requested-writes.js';

/** Tracks which keys the requests of a log have attached to each lease. */
export class LeaseTrail {
  /** Whether keys were left out, because there were too many. */
  hasDroppedKeys = false;
  /** The leases that each key may have. There are several if an outcome is unknown. */
  readonly #leases = new KeyMap<Set<bigint>>();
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
    return this.#leases.size === 0 ? [] : [...this.#leases.keysIn(keysOf(write))];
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
