import { counted } from '../../../base/counted.js';
import type { LogOutcomes } from '../../../member/replay/outcomes/log-outcomes.js';
import { loggedRequestOf } from '../../../member/replay/outcomes/logged-request.js';
import type { LogEntry } from '../../../storage/offline/log-reader.js';
import type { OutcomeKind } from '../../../storage/offline/outcome-kinds.js';
import { decodeEntryContent } from '../../wal/decode-entry.js';
import { entryKindOf } from '../../wal/entry-search.js';
import { v2WriteOf } from '../../wal/v2-requests.js';
import { deletedKey, type WrittenKeys, withBranch, writtenKeys } from '../../wal/written-keys.js';
import type { LeaseEnds } from './lease-ends.js';
import type { MemberLog } from './member-log.js';

/** `v3-requests` leaves out the writes of the v2 API, and the deletions at the end of a lease. */
export type WriteScope = 'all' | 'v3-requests';

type WriteListener = (write: WrittenKeys, entryIndex: number) => void;

export interface EntryCounts {
  readonly entries: number;
  /** Number of entries, by the kind with which `wal grep` finds them. */
  readonly kinds: Readonly<Record<string, number>>;
  /** Lines for the user about writes that may not be counted. */
  readonly notes: readonly string[];
  /** Number of requests to write keys, by their outcome. */
  readonly outcomes: Readonly<Partial<Record<OutcomeKind, number>>>;
}

/**
 * Counts the entries of a WAL, and reports each write that was made or may have been. A WAL also
 * has requests that were refused, and both branches of a transaction. Their writes are left out
 * where the outcome is known.
 */
export async function scanWrites(
  log: MemberLog,
  scope: WriteScope,
  onWrite: WriteListener,
): Promise<EntryCounts> {
  const scan = new WriteScan(await log.outcomes(), scope, onWrite);
  const leases = scope === 'all' ? await log.leaseEnds() : undefined;
  const visit = (entry: LogEntry): Promise<void> | void => {
    scan.readRequest(entry);
    if (leases !== undefined) return scan.followLeases(entry, leases);
  };
  await log.reader.entries(visit).finally(() => leases?.close());
  const { entries, kinds, outcomes, leasesWithUnknownKeys } = scan;
  const notes = [...(leases?.notes ?? [])];
  if (leasesWithUnknownKeys > 0) {
    const ended = counted(leasesWithUnknownKeys, 'ended lease');
    notes.push(`${ended} may have deleted keys that these files no longer name`);
  }
  return { entries, kinds, outcomes, notes };
}

class WriteScan {
  entries = 0;
  leasesWithUnknownKeys = 0;
  readonly kinds: Record<string, number> = {};
  readonly outcomes: Partial<Record<OutcomeKind, number>> = {};
  readonly #knownOutcomes: LogOutcomes;
  readonly #scope: WriteScope;
  readonly #onWrite: WriteListener;

  constructor(knownOutcomes: LogOutcomes, scope: WriteScope, onWrite: WriteListener) {
    this.#knownOutcomes = knownOutcomes;
    this.#scope = scope;
    this.#onWrite = onWrite;
  }

  /** Counts an entry, and reports the puts and deletions that its request names. */
  readRequest(entry: LogEntry): void {
    const content = decodeEntryContent(entry);
    const entryKind = entryKindOf(content);
    this.entries += 1;
    this.kinds[entryKind] = (this.kinds[entryKind] ?? 0) + 1;

    const v2Write = this.#scope === 'all' ? v2WriteOf(content) : undefined;
    const hasV3Writes = content.kind === 'request' && !writtenKeys(content.request).next().done;
    if (v2Write === undefined && !hasV3Writes) return;
    const { kind, changesKeys, succeeded } = this.#knownOutcomes.of(entry);
    this.outcomes[kind] = (this.outcomes[kind] ?? 0) + 1;

    if (v2Write !== undefined) this.#onWrite(v2Write, entry.index);
    if (hasV3Writes && changesKeys !== false) {
      const executed = withBranch(content.request, succeeded);
      for (const write of writtenKeys(executed)) this.#onWrite(write, entry.index);
    }
  }

  /**
   * Reports the keys that the end of a lease deletes. The entry does not name them, so `leases` must
   * see all entries to learn them. Most entries need no waiting, and return no promise.
   */
  followLeases(entry: LogEntry, leases: LeaseEnds): Promise<void> | void {
    const logged = loggedRequestOf(entry);
    if (logged.kind !== 'leaseRevoke') return leases.take(entry, logged);
    return leases.of(entry, logged.request.ID).then(({ keys, isComplete }) => {
      if (!isComplete) this.leasesWithUnknownKeys += 1;
      for (const { key } of keys) this.#onWrite(deletedKey(key), entry.index);
      leases.take(entry, logged);
    });
  }
}
