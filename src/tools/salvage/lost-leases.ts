import { type LoggedRequest, operationOf } from '../../member/replay/outcomes/logged-request.js';
import type { StoredFacts } from '../../member/replay/outcomes/stored-facts.js';
import type { Replay } from '../../member/replay/state/replay.js';
import { forEachWrite } from '../../protocol/proto/requests/writes.js';
import { readStoredFacts } from '../replay/outcomes/read-facts.js';
import type { Losses } from './context/losses.js';
import type { Remains } from './context/remains.js';

/** Long enough to start the clients again, and the TTL of Kubernetes' events. */
const ASSUMED_TTL_SECONDS = 3600;
/** The report names at most this many leases. */
const MAX_NAMED = 3;

/**
 * Grants again the leases that puts in the WAL name, if their grants may be lost. A replay would
 * otherwise refuse these puts. A lease keeps its id, so that its client can renew it, and a later
 * revocation in the WAL deletes its keys.
 */
export class LostLeases {
  readonly #replay: Replay;
  readonly #granted = new Set<bigint>();
  readonly #revoked = new Set<bigint>();
  readonly #databases: readonly StoredFacts[];
  /** The last entry whose grant may be lost. */
  #lostUpTo: number | undefined;

  private constructor(replay: Replay, databases: readonly StoredFacts[]) {
    this.#replay = replay;
    this.#databases = databases;
  }

  static async of(replay: Replay, { fs, members }: Remains): Promise<LostLeases> {
    const databases: StoredFacts[] = [];
    for (const { database } of members) {
      const facts = database && (await readStoredFacts(fs, database.path));
      if (typeof facts === 'object' && facts.hasAllLeases && facts.appliedIndex > 0)
        databases.push(facts);
    }
    return new LostLeases(replay, databases);
  }

  /** Notes that grants up to an entry may be lost, with the stored leases or with these entries. */
  noteLoss(index: number): void {
    this.#lostUpTo = index;
  }

  /** Notes the lease that a request revokes, if any. The member has refused later puts with it. */
  noteRevocation(logged: LoggedRequest): void {
    if (logged.kind !== 'leaseRevoke') return;
    this.#revoked.add(logged.request.ID);
    this.#granted.delete(logged.request.ID);
  }

  /** Grants the leases that a request needs, unless they are known not to have existed. */
  grantFor(logged: LoggedRequest): void {
    const lostUpTo = this.#lostUpTo;
    if (lostUpTo === undefined) return;
    // A database that has applied the lost entries would have the lease, unless it has ended.
    const isRefuted = (id: bigint): boolean =>
      this.#databases.some(
        ({ appliedIndex, leases }) => appliedIndex >= lostUpTo && !leases.has(id),
      );
    forEachWrite(operationOf(logged), (write) => {
      const id = write.kind === 'put' ? write.lease : undefined;
      if (!id || this.#revoked.has(id) || this.#replay.store.hasLease(id) || isRefuted(id)) return;
      this.#replay.grant(id, ASSUMED_TTL_SECONDS);
      this.#granted.add(id);
    });
  }

  report(losses: Losses): void {
    const ids = [...this.#granted].map((id) => id.toString(16));
    if (ids.length === 0) return;
    const more = ids.length > MAX_NAMED ? ` and ${ids.length - MAX_NAMED} more` : '';
    losses.add(
      'leases',
      `the WAL attaches keys to leases that are not granted in any source (${ids.slice(0, MAX_NAMED).join(', ')}${more}). They get a TTL of ${ASSUMED_TTL_SECONDS} s, after which their keys expire unless a client renews them`,
    );
  }
}
