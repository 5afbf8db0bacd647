import { type KeyText, keyBytes } from '../../../base/bytes.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import type { LogOutcomes } from '../../../member/replay/outcomes/log-outcomes.js';
import {
  type LoggedRequest,
  loggedRequestOf,
} from '../../../member/replay/outcomes/logged-request.js';
import { isOpaque } from '../../../member/replay/outcomes/outcome-pass.js';
import type { LogEntry } from '../../../storage/offline/log-reader.js';
import type { EntryLog } from '../../../storage/offline/merged-log.js';
import { LeaseTrail } from './lease-trail.js';
import { type KeysByLease, StoredLeaseKeys } from './stored-lease-keys.js';

/** The keys that the expiry or revocation of a lease has deleted. */
export interface LeaseEnd {
  readonly keys: readonly { readonly key: Buffer; readonly isCertain: boolean }[];
  /** Whether the files show that it has deleted no others. */
  readonly isComplete: boolean;
}

/**
 * The entry that ends a lease names no key. This class finds the keys for `dump-logs`, `wal grep`
 * and `wal stat`, in the puts of the log and in the rows of the database. Only a key whose put is
 * purged, and whose deletion is compacted, has left no trace.
 */
export class LeaseEnds {
  readonly #log: EntryLog;
  readonly #outcomes: LogOutcomes;
  readonly #stored: StoredLeaseKeys | undefined;
  readonly #trail = new LeaseTrail();
  /** The first indexes of the gaps that lie ahead. */
  readonly #gaps: number[];
  /** Whether the trail has seen every put since the store was empty. */
  #isTrailWhole: boolean;
  #scanned: KeysByLease | undefined;
  /** The keys that have their leases after the database's last entry, until that is passed. */
  #atDatabaseEnd: KeysByLease | undefined;

  private constructor(fs: Fs, log: EntryLog, outcomes: LogOutcomes) {
    this.#log = log;
    this.#outcomes = outcomes;
    this.#stored = outcomes.facts && new StoredLeaseKeys(fs, outcomes.facts);
    this.#gaps = log.outline.gaps.map(({ from }) => from);
    this.#isTrailWhole = outcomes.beginsEmpty;
  }

  static async open(fs: Fs, log: EntryLog, outcomes: LogOutcomes): Promise<LeaseEnds> {
    const ends = new LeaseEnds(fs, log, outcomes);
    const { facts, beginsEmpty } = outcomes;
    if (facts === undefined || (beginsEmpty && log.outline.gaps.length === 0)) return ends;
    // The database of a killed member lacks the last deletions, and still has their keys.
    const leases = await endedLeases(log, facts.appliedIndex + 1);
    if (leases.size > 0) ends.#atDatabaseEnd = await ends.#stored?.keysOf(leases);
    return ends;
  }

  /** Lines for the user about keys that could not be read. */
  get notes(): string[] {
    const problem = this.#trail.hasDroppedKeys ? 'there are too many' : this.#stored?.problem;
    return problem === undefined ? [] : [`some keys of ended leases may be missing: ${problem}`];
  }

  /** Call this in order, for each entry that ends a lease or may write a key of interest. */
  take(entry: LogEntry, logged: LoggedRequest): void {
    if (entry.status === 'replaced') return;
    this.#advanceTo(entry.index);
    if (isOpaque(logged) || !entry.isVerified) this.#passUnknownWrites();
    this.#trail.take(logged, this.#outcomes.of(entry));
  }

  /** Returns the keys of an entry that ends a lease. Call this before {@link take}. */
  async of(entry: LogEntry, lease: bigint): Promise<LeaseEnd> {
    const { kind, changesKeys, revision } = this.#outcomes.of(entry);
    if (changesKeys === false) return { keys: [], isComplete: true };
    this.#advanceTo(entry.index);
    const keys = new Map(this.#trail.keysOf(lease));
    const isComplete = this.#isTrailWhole && !this.#trail.hasDroppedKeys;
    if (revision !== undefined && (!isComplete || [...keys.values()].includes(false))) {
      const deleted = (await this.#stored?.deletedAt(revision)) ?? [];
      const certain = deleted.map((key) => ({ key: keyBytes(key), isCertain: true }));
      if (certain.length > 0) return { keys: certain, isComplete: true };
    } else if (!isComplete) {
      for (const key of await this.#deletedAround(entry, lease))
        keys.set(key, keys.get(key) ?? false);
    }
    const described = [...keys.keys()].sort().map((key) => ({
      key: keyBytes(key),
      isCertain: kind === 'applied' && keys.get(key) === true,
    }));
    return { keys: described, isComplete };
  }

  async close(): Promise<void> {
    await this.#stored?.close();
  }

  /** Returns the keys of a lease that were deleted in a revision which an entry may have made. */
  async #deletedAround(entry: LogEntry, lease: bigint): Promise<KeyText[]> {
    const { facts } = this.#outcomes;
    const { low = 0, high = 0 } = this.#outcomes.revisionsOf(entry) ?? {};
    if (!facts || high <= facts.compacted || entry.index > facts.appliedIndex) return [];
    this.#scanned ??= await this.#stored?.keysOf(await endedLeases(this.#log, entry.index));
    return (this.#scanned?.get(lease) ?? [])
      .filter(({ deletedAt = 0 }) => deletedAt >= low && deletedAt <= high)
      .map(({ key }) => key);
  }

  #advanceTo(index: number): void {
    const applied = this.#outcomes.facts?.appliedIndex ?? 0;
    while ((this.#gaps[0] ?? index) < index) {
      this.#gaps.shift();
      this.#passUnknownWrites();
    }
    if (this.#atDatabaseEnd === undefined || index <= applied) return;
    const { firstIndex, gaps } = this.#log.outline;
    const isContinued = firstIndex <= applied + 1 && gaps.every(({ to }) => to <= applied);
    for (const [lease, keys] of this.#atDatabaseEnd) {
      for (const { key, deletedAt } of keys)
        if (deletedAt === undefined) this.#trail.attach(key, lease, isContinued);
    }
    this.#atDatabaseEnd = undefined;
  }

  #passUnknownWrites(): void {
    this.#trail.doubtAll();
    this.#isTrailWhole = false;
  }
}

async function endedLeases(log: EntryLog, from: number): Promise<Set<bigint>> {
  const leases = new Set<bigint>();
  const take = (entry: LogEntry): void => {
    const logged = loggedRequestOf(entry);
    if (logged.kind === 'leaseRevoke') leases.add(logged.request.ID);
  };
  await log.entries(take, { from });
  return leases;
}
