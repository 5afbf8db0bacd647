import { EMPTY_BYTES, type KeyText, keyText } from '../../../base/bytes.js';
import { isOneKey, isWithin } from '../../../base/range-bounds.js';
import { MAX_KEYS } from '../../../member/replay/outcomes/known-keys.js';
import {
  type LoggedRequest,
  loggedRequestOf,
  operationOf,
} from '../../../member/replay/outcomes/logged-request.js';
import type { Outcome } from '../../../member/replay/outcomes/outcome.js';
import {
  forEachWrite,
  type KeyWrite,
  type Put,
  writeOf,
} from '../../../member/replay/outcomes/writes.js';
import type { EntryFields } from '../../../protocol/proto/hot/entry.js';
import { type EntrySearch, writeFilter } from '../../wal/entry-search.js';

/**
 * Lets `wal grep KEY` show the end of the lease that deleted a key. The entry that revokes a lease
 * names no key, so this class tracks which leases the log's puts have given to the wanted keys.
 */
export class LeaseTrail {
  /** Whether the search asks for keys, whatever their values. */
  readonly isActive: boolean;
  readonly #isWanted: (put: Put) => boolean;
  /** The leases that each key may have. There are several if an outcome is unknown. */
  readonly #leases = new Map<KeyText, Set<bigint>>();
  readonly #keys = new Map<bigint, Set<KeyText>>();

  constructor(search: EntrySearch) {
    const filter = search.value === undefined ? writeFilter(search) : undefined;
    this.isActive = filter !== undefined;
    this.#isWanted = ({ key }) => {
      const end = Buffer.concat([key, Buffer.of(0)]);
      return filter?.({ isDelete: false, key, end, value: EMPTY_BYTES }) === true;
    };
  }

  /**
   * Whether {@link take} must get an entry. This is cheaper than working out the entry's outcome.
   */
  isAffectedBy(entry: EntryFields): boolean {
    if (!this.isActive) return false;
    const logged = loggedRequestOf(entry);
    let isAffected = logged.kind === 'leaseRevoke' && this.#keys.has(logged.request.ID);
    forEachWrite(operationOf(logged), (write) => {
      const attaches = write.kind === 'put' && Boolean(write.lease) && this.#isWanted(write);
      isAffected ||= attaches || this.#trackedIn(write).length > 0;
    });
    return isAffected;
  }

  /** Returns whether the entry ends a lease that a wanted key has, or may have. */
  take(entry: EntryFields, outcome: Outcome): boolean {
    if (outcome.changesKeys === false) return false;
    const logged = loggedRequestOf(entry);
    if (logged.kind === 'leaseRevoke') {
      const keys = [...(this.#keys.get(logged.request.ID) ?? [])];
      for (const key of outcome.changesKeys ? keys : []) this.#detach(key, logged.request.ID);
      return keys.length > 0;
    }
    for (const [write, isCertain] of writesOf(logged, outcome)) {
      if (write.kind === 'put' && write.lease === undefined) continue;
      for (const key of isCertain ? this.#trackedIn(write) : []) {
        for (const lease of this.#leases.get(key) ?? []) this.#detach(key, lease);
      }
      if (write.kind === 'put' && write.lease && this.#isWanted(write))
        this.#attach(keyText(write.key), write.lease);
    }
    return false;
  }

  #trackedIn(write: KeyWrite): KeyText[] {
    if (write.kind === 'delete' && !isOneKey(write.range))
      return [...this.#leases.keys()].filter((key) => isWithin(key, write.range));
    const key = write.kind === 'put' ? keyText(write.key) : write.range.start;
    return this.#leases.has(key) ? [key] : [];
  }

  #attach(key: KeyText, lease: bigint): void {
    if (this.#leases.size >= MAX_KEYS) return;
    this.#leases.set(key, (this.#leases.get(key) ?? new Set<bigint>()).add(lease));
    this.#keys.set(lease, (this.#keys.get(lease) ?? new Set<KeyText>()).add(key));
  }

  #detach(key: KeyText, lease: bigint): void {
    const [leases, keys] = [this.#leases.get(key), this.#keys.get(lease)];
    if (leases?.delete(lease) && leases.size === 0) this.#leases.delete(key);
    if (keys?.delete(key) && keys.size === 0) this.#keys.delete(lease);
  }
}

/** Returns the writes that a request may have made, and whether it has made each for certain. */
function writesOf(logged: LoggedRequest, { kind, succeeded }: Outcome): [KeyWrite, boolean][] {
  const isDecided = logged.kind === 'txn' && succeeded !== undefined;
  const operations = isDecided
    ? logged.request[succeeded ? 'success' : 'failure'].map(({ request }) => request)
    : [operationOf(logged)];
  const writes: [KeyWrite, boolean][] = [];
  for (const operation of operations) {
    const isCertain = kind === 'applied' && writeOf(operation) !== undefined;
    forEachWrite(operation, (write) => writes.push([write, isCertain]));
  }
  return writes;
}
