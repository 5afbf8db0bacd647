import { type KeyText, keyBytes, keyText } from '../../../base/bytes.js';
import { shownKey } from '../../../base/shown-key.js';
import { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { isTombstoneKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import type { DatabaseView } from '../../../storage/offline/database.js';
import { readDatabaseFile } from '../../../storage/offline/database.js';
import { openKeyspace } from '../../../storage/offline/keyspace.js';
import type { EntryLog } from '../../../storage/offline/merged-log.js';
import { LogOutcomes } from '../outcomes/log-outcomes.js';
import { loggedRequestOf } from '../outcomes/logged-request.js';
import type { Bounds } from '../outcomes/outcome.js';
import { isOpaque } from '../outcomes/outcome-pass.js';
import { factsOf, type StoredFacts } from '../outcomes/stored-facts.js';
import { HistoryCheck } from './history-check.js';
import { hasFlippedBit, LastWrites, type LoggedWrite } from './last-writes.js';
import { WriteOrder } from './write-order.js';

/** With more wrong rows than this, the database is taken to have diverged from its log. */
const MAX_FAULTS = 10_000;

/**
 * What the caller already knows to be wrong with the database, so that the comparison does not rely
 * on the damaged parts.
 */
export interface KnownDamage {
  /** Revisions of which rows may be missing. */
  readonly lost?: readonly Bounds[];
  /** Keys whose rows are from an older copy. If one lacks a write, the member has not skipped it. */
  readonly outdatedKeys?: ReadonlySet<KeyText>;
  /**
   * Whether the database may lack effects of the entries that it claims to have, or have them
   * twice.
   */
  readonly hasDiverged?: boolean;
  /** Whether its users or leases are lost, or are from another time than its last entry. */
  readonly lacksUsersOrLeases?: boolean;
  /** Whether it is a backup with stored changes: its rows are right, but it may lack leases. */
  readonly isBackup?: boolean;
}

interface RowFault {
  readonly revision: number;
  /** The last revision that the fault affects. */
  readonly high: number;
  readonly reason: string;
  /** The row that is wrong; undefined if the fault is that rows are missing. */
  readonly row?: { readonly rowKey: Buffer; readonly key: KeyText };
}

/**
 * Checks a database against a purged log, which cannot be replayed because the state before it is
 * unknown. It works out what it can about each request (`LogOutcomes`), and reports a fault only
 * with one of these proofs:
 * - However the requests were executed, they do not lead to the database's revision and rows.
 * - A revision must come from an entry of the log, and no entry puts the value of its row.
 * - A key or a lease lacks a write that was made for certain.
 * - A key's version does not follow from its earlier row.
 * @param index the last entry that the database has
 */
export function compareWithOutcomes(
  { fs, path }: DatabaseView,
  log: EntryLog | undefined,
  index: number,
  damage: KnownDamage = {},
): Promise<OutcomeComparison> {
  return readDatabaseFile(fs, path, async (database) => {
    const facts = { ...(await factsOf(database)), appliedIndex: index };
    if (damage.isBackup) facts.hasAllLeases = false;
    const solve = (trusted: StoredFacts['trusted']) =>
      log && !damage.lacksUsersOrLeases
        ? LogOutcomes.given(fs, log, { ...facts, trusted })
        : undefined;
    // The outcomes of the requests are worked out with the help of the database, in up to three
    // attempts. The first trusts its revision and rows. If these contradict the log, the second
    // trusts only its users, leases and alarms. The third uses the log alone.
    const fitting = damage.hasDiverged
      ? undefined
      : await solve(damage.isBackup ? 'all-rows' : 'logged-rows');
    const outcomes =
      fitting ??
      (await solve('users-and-leases')) ??
      (log && (await LogOutcomes.find(fs, log, undefined)));
    const comparison = new OutcomeComparison(facts, outcomes, outcomes === fitting, damage);
    await comparison.readLog(log);
    const { bucket } = await openKeyspace(database);
    for await (const rows of bucket?.rows({ reverse: true, reuses: true, blocks: true }) ?? []) {
      // A restore that bumps the revision leaves a row with an empty value.
      for (const [key, row] of rows) if (row.length > 0) comparison.take(key, KeyValue.decode(row));
    }
    comparison.finish();
    return comparison;
  });
}

/**
 * The comparison of {@link compareWithOutcomes}, and its result. It first reads the log, then takes
 * the database's rows from the newest to the oldest.
 */
export class OutcomeComparison {
  readonly faults: RowFault[] = [];
  /** Keys whose last change the database may lack, each with the first entry that it may lack. */
  readonly lacking = new Map<KeyText, number>();
  /**
   * Keys without a row, which a transaction among the lost revisions would have created. Its
   * condition seems to have failed, but may have held on a member that has skipped entries.
   */
  readonly maybeCreated = new Set<KeyText>();
  readonly writes = new LastWrites();
  readonly outcomes: LogOutcomes | undefined;
  /**
   * Whether the log's requests can have led to the database's revision and rows. Only then do the
   * outcomes tell which revisions an entry can have made.
   */
  readonly fits: boolean;
  /** A phrase that says how the database contradicts the log; undefined if it does not. */
  fault: string | undefined;
  /** Whether the database has skipped or repeated entries, and does not just have wrong bytes. */
  hasDiverged: boolean;
  /** The last revision that the log does not confirm; 0 if it confirms all. */
  uncheckedRevision: number;
  /** Whether the log has puts and none is among the rows, which suggests another history. */
  isUnrelated = false;
  /** The last entry that is found to have made a row. */
  lastIndex = 0;
  readonly #facts: StoredFacts;
  readonly #lost: Bounds[];
  readonly #outdatedKeys: ReadonlySet<KeyText>;
  readonly #history: HistoryCheck;
  /**
   * For each run of entries without a gap: its first index, and the revisions `low` to `high` that
   * these entries have made for certain. `low` is valid only if `fits` is true.
   */
  readonly #covered: { from: number; low: number; high: number }[] = [];
  /** The keys whose newest row has been compared with the log. */
  readonly #seen = new Set<KeyText>();
  readonly #order = new WriteOrder();
  /** The first entry of the run without a gap that reaches the database's last entry. */
  #unbrokenFrom = Number.POSITIVE_INFINITY;
  #lastRevision = 0;
  /** Describes the first write that was made for certain, and that the database lacks. */
  #omission: string | undefined;

  constructor(
    facts: StoredFacts,
    outcomes: LogOutcomes | undefined,
    fits: boolean,
    { lost = [], outdatedKeys = new Set() }: KnownDamage,
  ) {
    this.#facts = facts;
    this.fits = fits;
    this.#lost = [...lost];
    this.#outdatedKeys = outdatedKeys;
    this.#history = new HistoryCheck(facts.compacted);
    this.outcomes = outcomes;
    this.hasDiverged = !fits;
    this.uncheckedRevision = facts.revision;
  }

  /** The keys with a put that does not follow from their earlier changes, and its revision. */
  get brokenKeys(): ReadonlyMap<KeyText, number> {
    return this.#history.brokenKeys;
  }

  /** The log has no gap from this entry up to the database's last one. */
  get unbrokenFrom(): number {
    return this.#unbrokenFrom;
  }

  /** Whether the last write of a key is in the log, and has deleted it for certain. */
  isDeletedByLog(key: KeyText): boolean {
    const last = this.writes.of(key).findLast(({ isMade }) => isMade !== false);
    if (last?.isMade !== true || last.index < this.#unbrokenFrom) return false;
    return this.writes.explains(last, undefined);
  }

  async readLog(log: EntryLog | undefined): Promise<void> {
    const { appliedIndex: to, revision } = this.#facts;
    let [first, last, span] = [0, -1, { from: 0, low: 0, high: 0 }];
    await log?.entries(
      (entry) => {
        const { index } = entry;
        const [before, after] = this.outcomes?.revisionsAround(index) ?? [];
        const logged = loggedRequestOf(entry);
        if (!this.outcomes || !before || !after || isOpaque(logged)) return;
        if (index > last + 1) {
          [first, span] = [index, { from: index, low: before.high + 1, high: 0 }];
          this.#covered.push(span);
        }
        // If the outcomes do not fit, count back from the database's revision. An entry makes at
        // most one revision, so 5 entries before the last one, the revision was at most 5 lower.
        [last, span.high] = [index, this.fits ? after.low : revision - (to - index)];
        this.writes.take(index, logged, this.outcomes.of(entry), after);
        if (!this.fits) this.#order.takeRequest(index, logged);
      },
      { to },
    );
    this.isUnrelated = this.writes.puts.size > 0;
    if (last !== to) return;
    this.#unbrokenFrom = first;
    if (this.fits) this.uncheckedRevision = Math.min(this.uncheckedRevision, span.low - 1);
  }

  take(rowKey: Buffer, keyValue: KeyValue): void {
    const [revision, key] = [mainRevisionOf(rowKey), keyText(keyValue.key)];
    const stored = isTombstoneKey(rowKey) ? undefined : keyValue;
    const missing = Math.max(revision, this.#facts.compacted) + 1;
    if (missing < this.#lastRevision && this.#isCovered(missing)) {
      const reason = `revision ${missing} is missing`;
      this.#fail({ revision: missing, high: this.#lastRevision, reason });
    }
    this.#lastRevision = revision;
    this.#history.take(rowKey, keyValue);
    if (stored !== undefined && (this.isUnrelated || this.#isCovered(revision))) {
      if (this.writes.isLogged(stored)) this.isUnrelated = false;
      else if (this.#isCovered(revision)) {
        const reason = `the key ${shownKey(stored.key)} at revision ${revision} is not what the log says`;
        this.#fail({ revision, high: revision, reason, row: { rowKey: Buffer.from(rowKey), key } });
        return;
      }
    }
    this.#judge(key, stored, revision);
  }

  finish(): void {
    const { keys, leases } = this.writes;
    for (const cursor = keys.cursor(''); cursor.key !== undefined; cursor.advance()) {
      this.#judge(cursor.key, undefined, 0);
    }
    const { isIndexExact, hasAllLeases, leases: stored, appliedIndex } = this.#facts;
    for (const [id, { index, isMade, seconds }] of isIndexExact && hasAllLeases ? leases : []) {
      if (!isMade || index < this.#unbrokenFrom || stored.has(id) === (seconds !== undefined))
        continue;
      this.hasDiverged = true;
      this.#omission ??= `it lacks what entry ${index} did to the lease ${id.toString(16)}`;
    }
    const misfit = `its revisions do not follow from the entries up to ${appliedIndex}, which it claims to have`;

    this.fault = this.faults[0]?.reason ?? this.#omission ?? this.#history.finish();
    if (!this.fits) this.fault ??= misfit;
    if (this.uncheckedRevision <= 1) this.uncheckedRevision = 0;
  }

  /**
   * Compares the newest row of a key with the last writes of that key in the log, and notes the
   * first write that the database lacks or may lack.
   * @param stored undefined if the key is deleted, or has no row
   * @param revision that of the row; 0 if there is none
   */
  #judge(key: KeyText, stored: KeyValue | undefined, revision: number): void {
    if (this.#seen.has(key)) return;
    const all = this.writes.of(key);
    if (all.length === 0) return;
    this.#seen.add(key);
    const found = all.findLastIndex(
      (write) =>
        (write.isMade !== false || (!this.fits && stored)) && this.writes.explains(write, stored),
    );
    if (stored !== undefined) this.lastIndex = Math.max(this.lastIndex, all[found]?.index ?? 0);
    // Whether the database has skipped a conditional write. The write left no row, so it seems to
    // have failed. But its condition names the very revision that the key had then and still has,
    // so it should have succeeded.
    const isUnchanged = ({ demanded, revision: { low } }: LoggedWrite): boolean =>
      demanded === revision &&
      (stored ? revision <= low : revision === 0 && low > this.#facts.compacted);
    // `isFinal` tells whether a write is newer than the key's row for certain, so that the database
    // should have it. That is not certain if the row, or a deletion that a compaction has removed,
    // may come from a later gap in the log.
    const latest = stored ? revision : Math.max(revision, this.#facts.compacted);
    const isFinal = ({ index }: LoggedWrite): boolean =>
      index >= this.#unbrokenFrom ||
      latest <= (this.#covered.findLast(({ from }) => from <= index)?.high ?? -1);
    const isInLoss = ({ revision: { low, high } }: LoggedWrite): boolean =>
      this.#lost.some((lost) => lost.low <= high && low <= lost.high);
    const later = all.slice(found + 1);
    const omitted = later.find((each) =>
      each.isMade ? isFinal(each) : this.fits && isUnchanged(each),
    );
    if (omitted !== undefined) {
      this.hasDiverged ||= !later.some(isInLoss) && !this.#outdatedKeys.has(key);
      this.#omission ??= `it lacks what entry ${omitted.index} did to the key ${shownKey(keyBytes(key))}`;
    }
    // If the outcomes do not fit, a row that no write explains may come from entries that the log
    // has lost, and so be the newer one. The log's write is preferred only if there is a hint that
    // it is newer than the row, or that the row is this very write with one flipped bit.
    const seemsBetter = (write: LoggedWrite): boolean =>
      this.#order.isNewer(write.index, revision) ||
      (stored !== undefined && hasFlippedBit(write, stored));
    const mayBeLost = (write: LoggedWrite): boolean => {
      if (write.isMade === false) return false;
      const isLater = isFinal(write) || found >= 0 || write.revision.low > revision;
      return this.fits ? isLater && isInLoss(write) : isLater || seemsBetter(write);
    };
    const first = later.find((each) => each === omitted || mayBeLost(each));
    if (first !== undefined) this.lacking.set(key, first.index);
    const hasNoTrace = revision === 0 && all.every(({ isMade }) => isMade === false);
    if (hasNoTrace && all.some((write) => this.#mayHaveCreated(write))) this.maybeCreated.add(key);
    const maker = stored && all[found];
    if (maker !== undefined) this.#order.takeRow(maker.index, revision);
  }

  /** Whether a put whose condition seems to have failed would have made a lost revision. */
  #mayHaveCreated({ hasFailedCondition, checksum, revision }: LoggedWrite): boolean {
    if (!hasFailedCondition || checksum === undefined) return false;
    return this.#lost.some(({ low, high }) => low <= revision.high + 1 && revision.low + 1 <= high);
  }

  #isCovered(revision: number): boolean {
    return this.fits && this.#covered.some(({ low, high }) => low <= revision && revision <= high);
  }

  #fail(fault: RowFault): void {
    if (this.faults.length === MAX_FAULTS) this.hasDiverged = true;
    else {
      this.faults.push(fault);
      this.#lost.push({ low: fault.revision, high: fault.high });
    }
  }
}
