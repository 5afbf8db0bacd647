import { type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import { shownKey } from '../../base/shown-key.js';
import { ToolError } from '../../base/tool-error.js';
import type { OutcomeComparison } from '../../member/replay/comparison/compare-with-outcomes.js';
import type { DatabaseView } from '../../storage/offline/database.js';
import { lastSoundIndex } from '../../storage/offline/log-coverage.js';
import { recordedFault } from '../replay/examination/examine-database.js';
import { Losses, rangeText } from './context/losses.js';
import type { Remains } from './context/remains.js';
import { includes } from './context/revision-ranges.js';
import { isBackup, isUnplacedBackup } from './copies/backup-copies.js';
import { BACKUP, type Copy, indexOf, type RowSource } from './copies/copy.js';
import { compactionMarksOf } from './copies/damaged-copy.js';
import { isReplayed } from './copies/replayed-copy.js';
import type { Confirmers } from './reconcile/merge-buckets.js';
import { RowFindings } from './reconcile/merge-rows.js';
import type { Reconciled } from './reconcile/reconcile.js';

/*
 * The third step of a salvage (see `salvaged-state.ts`). It turns the findings of the merge into
 * what the user is told: which sources were used, which were wrong, and which revisions are lost.
 */

export type MissingWrites = Pick<
  OutcomeComparison,
  'lacking' | 'outcomes' | 'writes' | 'fits' | 'uncheckedRevision' | 'unbrokenFrom'
>;

/**
 * The state to which the rest of the log is applied, and what is known to be wrong with that state.
 */
export interface StartingState {
  /** The merged database; undefined if no database is left, so that the state has no keys. */
  readonly base: DatabaseView | undefined;
  /**
   * The index of the last entry whose effects the state has, and that entry's term, or 0 if
   * unknown.
   */
  readonly index: number;
  readonly term: number;
  /** Whether a member's database does not tell its index, so that it may have later entries. */
  readonly isIndexGuessed: boolean;
  /**
   * The last entry whose effects the users and leases of `base` have. It is lower than `index` if
   * free pages have supplied rows of keys from later entries.
   */
  readonly smallBucketsIndex: number;
  /** The first entry whose effects come from the log, and not from a database or a backup. */
  readonly firstLogged: number;
  /**
   * The last revision that is known to mean the same change as it did to clients. A replay numbers
   * the changes by itself, so that is known only as far as a database or a backup agrees with it.
   */
  readonly lastServedRevision: number;
  /** Whether there are revisions of which no source has all rows. */
  readonly hasLostRows: boolean;
  readonly used: readonly string[];
  readonly losses: Losses;
  readonly findings: RowFindings;
  readonly confirmers: Confirmers;
  /** The log confirms the rows after this revision. 0 if something confirms all rows. */
  readonly uncheckedRevision: number;
  /** Tells which writes of the entries up to `index` are missing in `base`. */
  readonly comparison: MissingWrites | undefined;
  /**
   * The rows of `base` that contradict the log, given by their keys in the bucket `key`. They are
   * left out when the log's writes are applied again.
   */
  readonly wrongRows: readonly KeyText[];
}

/**
 * Returns the starting state if no database and no backup is left: an empty store before the first
 * entry of the log.
 * @throws ToolError if no log is left either
 */
export function emptyState({ log, members, faults }: Remains): StartingState {
  if (!log?.outline.lastIndex && !log?.outline.beginsEmpty) {
    const from = members.map(({ files }) => files.dataDirectory).join(', ');
    const hint = 'restore a backup with `etcdkit backup restore` or `etcdkit snapshot restore`';
    const reasons = faults.slice(0, 2).join('; ');
    throw new ToolError('failed', `nothing can be salvaged from ${from}: ${reasons}`, { hint });
  }
  const { beginsEmpty, firstIndex } = log.outline;
  const losses = new Losses();
  const text = 'no database is left, so the keys that are older than the log are lost';
  if (!beginsEmpty) losses.addChanges('revisions', text, 0);
  const index = beginsEmpty ? 0 : firstIndex - 1;
  const confirmer = beginsEmpty ? 'the log' : undefined;
  return {
    base: undefined,
    index,
    term: 0,
    isIndexGuessed: false,
    smallBucketsIndex: index,
    firstLogged: index + 1,
    lastServedRevision: Number.POSITIVE_INFINITY,
    hasLostRows: false,
    used: [],
    losses,
    findings: new RowFindings(),
    confirmers: { leases: confirmer, authentication: confirmer },
    uncheckedRevision: 0,
    comparison: undefined,
    wrongRows: [],
  };
}

/** Draws the conclusions from a reconciliation: what was used, what was wrong, and what is lost. */
export async function startingState(
  remains: Remains,
  reconciled: Reconciled,
): Promise<StartingState> {
  const { merged, index, comparison } = reconciled;
  const { view, newest, findings, confirmers } = merged;
  remains.faults.push(...merged.faults, ...outvotedTexts(reconciled));
  const losses = merged.losses.copy();
  noteDisputes(reconciled, losses);
  noteUnprovenBackup(reconciled, losses);
  noteStoredChanges(remains, reconciled, losses);
  await noteGaps(reconciled, losses);
  if (comparison !== undefined && !isUnplacedBackup(newest))
    noteContradictions(reconciled, comparison, losses);
  noteImportedDamage(remains, reconciled, losses);
  findings.hasCompactedRows ||= isReplayed(newest) && newest.hasCompactedRows;
  // Rows that contradict the log are dropped only if the log has writes that the database lacks,
  // which can take their place. If it has none, such a row may have a right value from before the
  // log begins, and only its revision number may be damaged.
  const faults = comparison?.lacking.size ? comparison.faults : [];
  const stored = isReplayed(newest) ? newest.start : newest;
  return {
    base: view,
    index,
    term: newest.position?.term ?? 0,
    isIndexGuessed: newest.origin === 'member' && newest.position === undefined,
    smallBucketsIndex: newest.position?.index ?? index,
    firstLogged: (isReplayed(newest) ? (stored?.position?.index ?? 0) : index) + 1,
    lastServedRevision: isReplayed(newest)
      ? Math.max(stored?.revision ?? 1, merged.disagreements.lastSharedPut(newest))
      : Number.POSITIVE_INFINITY,
    hasLostRows: merged.gaps.length > 0,
    used: usedTexts(reconciled),
    losses,
    findings,
    confirmers,
    uncheckedRevision: uncheckedRevisionOf(reconciled),
    comparison,
    wrongRows: faults.flatMap(({ row }) => (row ? keyText(row.rowKey) : [])),
  };
}

/**
 * Describes each source that has contributed a row, such as `m0/member/snap/db, up to entry 90`.
 */
function usedTexts({ merged: { newest, findings, sources }, index }: Reconciled): string[] {
  const textOf = (source: RowSource | Copy): string[] => {
    if (!('origin' in source)) return [source.name];
    if (isReplayed(source)) {
      if (source !== newest) return [`${source.name}, up to entry ${indexOf(source)}`];
      return source.start === undefined ? [] : textOf(source.start);
    }
    const last = source === newest ? index : indexOf(source);
    return [
      source.condition === 'sound' && last > 0
        ? `${source.name}, up to entry ${last}`
        : source.name,
    ];
  };
  const used = sources.filter((source) => source === newest || findings.used.has(source));
  return [...new Set(used.flatMap(textOf))];
}

/** Names the damage that only a comparison with other copies shows. */
function outvotedTexts({ merged, copies }: Reconciled): string[] {
  return copies.flatMap((copy) => {
    const found = merged.findings.outvoted.get(copy);
    if (found === undefined || copy.condition !== 'sound' || isReplayed(copy)) return [];
    const key = shownKey(keyBytes(found.key));
    const rows =
      found.count === 1
        ? `a wrong row of ${key}`
        : `${found.count} wrong rows, such as one of ${key}`;
    return `${copy.name} has ${rows}, which another copy corrects`;
  });
}

/**
 * Adds a loss for each fork in which nothing tells which of the two copies is right. All revisions
 * from the fork on are then uncertain.
 */
function noteDisputes({ disputes }: Reconciled, losses: Losses): void {
  for (const { text, revision, doubtfulKeys } of disputes) {
    losses.addChanges('revisions', text, revision - 1);
    for (const [key, { reason }] of doubtfulKeys) losses.markDoubtful(key, reason);
  }
}

/**
 * Notes that rows come from a backup which nothing proves to be of this cluster's present history.
 */
function noteUnprovenBackup({ merged, copies }: Reconciled, losses: Losses): void {
  const { newest, findings, disagreements } = merged;
  const unrelated = copies.filter(isBackup).find((copy) => {
    const isUsed = copy === newest || findings.used.has(copy);
    return isUsed && copy.unproven && (copy === newest || !disagreements.isRelated(copy));
  });
  if (unrelated?.unproven) losses.addChanges('unconfirmed-backup', unrelated.unproven.reason, 0);
}

/**
 * Notes what is uncertain if the newest state is a backup with the changes that the backup follower
 * has stored. These changes have keys, but no log indexes and no users.
 */
function noteStoredChanges(
  { log }: Remains,
  { merged: { newest }, index, comparison }: Reconciled,
  losses: Losses,
): void {
  if (!isBackup(newest) || !newest.isExtended) return;
  if (comparison === undefined) {
    const text = `writes after revision ${newest.revision} may be lost: ${newest.name} has changes that the log lacks`;
    if (log && index >= log.outline.lastIndex)
      losses.addChanges('later-writes', text, newest.revision);
    return;
  }
  const text = `only the keys in ${newest.name} show where the log continues from it, so its users and leases may be from a different point in time`;
  losses.addChanges('unconfirmed-backup', text, newest.revision, 0);
}

/**
 * Notes the revisions that no source has completely, and the keys that may have been lost with
 * them.
 */
async function noteGaps(
  { merged, comparison, maybeCreated }: Reconciled,
  losses: Losses,
): Promise<void> {
  const { gaps, newest, findings, sources } = merged;
  if (gaps.length === 0) return;
  const { finished = 0 } = (await compactionMarksOf(newest.view)) ?? {};
  for (const { low, high } of gaps) {
    const range = Number.isFinite(high)
      ? rangeText('revision', 'revisions', low, high)
      : `the revisions from ${low} on`;
    // A finished compaction keeps only the newest row of each key. If a lost row from before it had
    // replaced an older row, the compaction would have removed that older row. So a gap among
    // compacted revisions can make keys missing, but cannot make them stale.
    const isCompacted = high <= finished;
    const effect = isCompacted
      ? 'changed then may be missing'
      : 'changed or deleted then may be stale, missing or resurrected';
    const text = `no source has all of ${range}: keys that were last ${effect}`;
    losses.addChanges('revisions', text, low - 1, isCompacted ? 0 : high);
  }
  // A key that only an older copy has was deleted or replaced before the compaction. So it can be
  // lost only with a revision up to there, and is not if the log has its deletion.
  const compacted = Math.max(...sources.map((source) => source.compacted));
  const lastLost = gaps.findLast(({ low }) => low <= compacted)?.high ?? 0;
  for (const [key, revision] of findings.vanished) {
    if (revision <= lastLost && !comparison?.isDeletedByLog(key))
      losses.markDoubtful(key, 'was deleted, or has lost its last value');
  }
  for (const key of maybeCreated)
    losses.markDoubtful(key, 'may have been written by a transaction whose result is lost');
}

/** Notes what the log shows to be wrong with the merged rows. */
function noteContradictions(
  { merged, mayBeUnrelated }: Reconciled,
  comparison: OutcomeComparison,
  losses: Losses,
): void {
  const { newest, gaps } = merged;
  const lacksUsersOrLeases = merged.losses.all.length > 0;
  for (const { revision, high, row, reason } of comparison.faults) {
    if (row !== undefined) losses.markDoubtful(row.key, 'is not what the log says');
    if (!includes(gaps, revision))
      losses.addChanges('revisions', `in the database, ${reason}`, revision - 1, high);
  }
  if (newest.position === undefined) {
    const text =
      'the database does not record which entries it has applied, so some may be applied twice';
    losses.addChanges('entries', text, newest.revision);
  }
  // Revisions that do not fit the log prove skipped or repeated entries only if no other damage
  // explains the misfit.
  const isExplained = lacksUsersOrLeases || gaps.length > 0 || newest.position === undefined;
  if (newest.condition === 'diverged' || (comparison.hasDiverged && !isExplained)) {
    const text =
      'the database has skipped or repeated entries, so clients have seen states that do not follow from each other. Keys that lack a write of the log are written again; check users and roles too';
    losses.addChanges('entries', text, 0);
  }
  if (mayBeUnrelated && losses.all.length === 0) {
    const text =
      'the database has none of the values that the log writes, so its earlier keys may be from another history';
    losses.addChanges('revisions', text, 0);
  }
  if (comparison.fault === undefined || losses.all.length > 0) return;
  losses.addChanges(
    'revisions',
    `the effect of the damage to the database is unknown: ${comparison.fault}`,
    0,
  );
  for (const key of comparison.brokenKeys.keys())
    losses.markDoubtful(key, 'does not follow from its earlier changes');
}

/**
 * Notes damage that a server found at an import, and that the log can no longer correct. A backup
 * does not rule it out, because it may have been made from the damaged data.
 */
function noteImportedDamage(
  { members, log }: Remains,
  { merged }: Reconciled,
  losses: Losses,
): void {
  for (const { files, database } of members) {
    const mismatch = database?.recordedMismatch;
    if (database === undefined || mismatch === undefined) continue;
    const isInLog =
      database.agreement?.fault !== undefined &&
      log !== undefined &&
      lastSoundIndex(log.outline, mismatch.firstIndex - 1) >=
        (database.position?.appliedIndex ?? 0);
    if (isInLog || ![files.dataDirectory, BACKUP].includes(merged.newest.witness)) continue;
    const text = `the database ${recordedFault(database)}. The log can no longer correct that`;
    losses.addChanges('revisions', text, 0);
  }
}

/**
 * Returns the last revision that nothing confirms, or 0 if all are confirmed.
 *
 * The log confirms the revisions that its entries made. The earlier ones count as confirmed if each
 * of their rows is confirmed, and if a second witness, a checksum or a hash covers them all.
 * Without that, nothing would show that a row is missing.
 */
function uncheckedRevisionOf({ merged, comparison, copies }: Reconciled): number {
  const { newest, findings } = merged;
  const compared = isUnplacedBackup(newest) ? undefined : comparison?.uncheckedRevision;
  const beforeLog = compared ?? Math.min(newest.revision, newest.provedAfter);
  const reaching = copies.filter(({ revision }) => revision >= beforeLog);
  const isWitnessed =
    new Set(reaching.map(({ witness }) => witness)).size > 1 ||
    reaching.some(({ provedAfter, hasHash }) => provedAfter === 0 || hasHash);
  return beforeLog <= 1 || (isWitnessed && findings.firstUnconfirmed > beforeLog) ? 0 : beforeLog;
}
