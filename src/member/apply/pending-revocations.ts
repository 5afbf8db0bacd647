import type { RaftCore } from '../../raft/core.js';
import { EntryType } from '../../raft/types.js';
import { decodeApplied } from './requests.js';
import { decodeLoggedRequest } from './store-request.js';

/**
 * The leases that entries in a leader's log will revoke when it applies them. Its followers may
 * have applied them already. Each entry is read at most once.
 */
export class PendingRevocations {
  readonly #core: Pick<RaftCore, 'log' | 'term'>;
  /** The index of each lease's last revocation, in ascending order. */
  readonly #indexes = new Map<bigint, number>();
  #read = { term: 0, index: 0 };

  constructor(core: Pick<RaftCore, 'log' | 'term'>) {
    this.#core = core;
  }

  /** Call it only on a leader, whose log only grows during its term. */
  has(id: bigint, appliedIndex: number): boolean {
    this.#readEntries(appliedIndex);
    for (const [revoked, index] of this.#indexes) {
      if (index > appliedIndex) break;
      this.#indexes.delete(revoked);
    }
    return this.#indexes.has(id);
  }

  #readEntries(appliedIndex: number): void {
    const { log, term } = this.#core;
    const isSameTerm = term === this.#read.term;
    if (!isSameTerm) this.#indexes.clear();
    const first = Math.max(appliedIndex, isSameTerm ? this.#read.index : 0) + 1;
    const last = log.lastIndex();
    for (const { type, index, data } of log.slice(first, last + 1, Number.POSITIVE_INFINITY)) {
      if (type !== EntryType.Normal || data.length === 0) continue;
      const logged = decodeLoggedRequest(data);
      if (logged?.kind !== 'leaseRevoke') continue;
      const { ID } = decodeApplied(logged.kind, logged.request);
      this.#indexes.delete(ID);
      this.#indexes.set(ID, index);
    }
    this.#read = { term, index: last };
  }
}
