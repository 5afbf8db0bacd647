import { type KeyText, keyBytes, keyText } from '../../../base/bytes.js';
import { shownKey } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import type { OutcomeComparison } from '../../replay/examination/compare-with-outcomes.js';
import type { DatabaseView } from '../../replay/state/replayed-file.js';
import { isBackup, isUnplacedBackup } from './copies/backup-copies.js';
import { type Copy, indexOf, type RowSource } from './copies/copy.js';
import { compactionMarksOf } from './copies/damaged-copy.js';
import { isReplayed } from './copies/replayed-copy.js';
import type { Confirmers } from './reconcile/merge-buckets.js';
import { RowFindings } from './reconcile/merge-rows.js';
import type { Reconciled } from './reconcile/reconcile.js';
import { Losses, rangeText } from './shared/losses.js';
import type { Remains } from './shared/remains.js';
import { includes } from './shared/revision-ranges.js';

/** The state from which the log goes on, and what is known to be wrong with it. */
export interface StartingState {
  /** Undefined for a state without keys. */
  readonly base: DatabaseView | undefined;
  /** The last entry that it has, and the term of that entry if it is known. */
  readonly index: number;
  readonly term: number;
  /** The first entry that no stored copy has. */
  readonly firstLogged: number;
  readonly used: readonly string[];
  readonly losses: Losses;
  readonly findings: RowFindings;
  readonly confirmers: Confirmers;
  /** The log confirms the rows after this revision. 0 if something confirms all rows. */
  readonly uncheckedRevision: number;
  /** Tells what `base` lacks of its entries. */
  readonly comparison: OutcomeComparison | undefined;
  /** Rows of `base` that are wrong, and in whose place the log has a write. */
  readonly wrongRows: readonly KeyText[];
}

/**
 * The start if no database is left.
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
    firstLogged: index + 1,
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
  noteDoubtfulBackup(reconciled, losses);
  noteStoredChanges(remains, reconciled, losses);
  await noteGaps(reconciled, losses);
  if (comparison !== undefined && !isUnplacedBackup(newest))
    noteContradictions(reconciled, comparison, losses);
  findings.hasCompactedRows ||= isReplayed(newest) && newest.hasCompactedRows;
  // Unless the log has a write to put in its place, a wrong row may just be older than it seems.
  const faults = comparison?.lacking.size ? comparison.faults : [];
  const stored = isReplayed(newest) ? newest.start : newest;
  return {
    base: view,
    index,
    term: newest.position?.term ?? 0,
    firstLogged: (isReplayed(newest) ? (stored?.position?.index ?? 0) : index) + 1,
    used: usedTexts(reconciled),
    losses,
    findings,
    confirmers,
    uncheckedRevision: uncheckedRevisionOf(reconciled),
    comparison,
    wrongRows: faults.flatMap(({ row }) => (row ? keyText(row.rowKey) : [])),
  };
}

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

function noteDisputes({ disputes }: Reconciled, losses: Losses): void {
  for (const { text, revision, doubts } of disputes) {
    losses.addChanges('revisions', text, revision - 1);
    for (const [key, { reason }] of doubts) losses.doubt(key, reason);
  }
}

function noteDoubtfulBackup({ merged, copies }: Reconciled, losses: Losses): void {
  const { newest, findings, disagreements } = merged;
  const unrelated = copies.filter(isBackup).find((copy) => {
    const isUsed = copy === newest || findings.used.has(copy);
    return isUsed && copy.doubt && (copy === newest || !disagreements.isRelated(copy));
  });
  if (unrelated?.doubt) losses.addChanges('unconfirmed-backup', unrelated.doubt.reason, 0);
}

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
  const text = `only the keys in ${newest.name} tell where the log goes on, so its users and leases may be those of another moment`;
  losses.addChanges('unconfirmed-backup', text, newest.revision, 0);
}

async function noteGaps({ merged }: Reconciled, losses: Losses): Promise<void> {
  const { gaps, newest, findings } = merged;
  if (gaps.length === 0) return;
  const { finished = 0 } = (await compactionMarksOf(newest.view)) ?? {};
  for (const { low, high } of gaps) {
    const range = Number.isFinite(high)
      ? rangeText('revision', 'revisions', low, high)
      : `the revisions from ${low} on`;
    // A compaction keeps one row of each key, so no row that it has kept was replaced before it.
    const isCompacted = high <= finished;
    const effect = isCompacted
      ? 'changed then are missing'
      : 'changed or deleted then may be stale, missing or back';
    const text = `no source has all of ${range}: keys that were last ${effect}`;
    losses.addChanges('revisions', text, low - 1, isCompacted ? 0 : high);
  }
  const lastLost = gaps.at(-1)?.high ?? 0;
  for (const [key, revision] of findings.vanished) {
    if (revision <= lastLost) losses.doubt(key, 'was deleted, or has lost its last value');
  }
}

/** Notes what the log shows to be wrong with the merged rows. */
function noteContradictions(
  { merged }: Reconciled,
  comparison: OutcomeComparison,
  losses: Losses,
): void {
  const { newest, gaps } = merged;
  const lacksGuards = merged.losses.all.length > 0;
  for (const { revision, high, row, reason } of comparison.faults) {
    if (row !== undefined) losses.doubt(row.key, 'is not what the log says');
    if (!includes(gaps, revision))
      losses.addChanges('revisions', `in the database, ${reason}`, revision - 1, high);
  }
  if (newest.position === undefined) {
    const text = 'the database does not tell which entries it has, so some may be applied twice';
    losses.addChanges('entries', text, newest.revision);
  }
  const isExplained = lacksGuards || gaps.length > 0 || newest.position === undefined;
  if (newest.condition === 'slipped' || (comparison.hasSlipped && !isExplained)) {
    const text =
      'the database has skipped or repeated entries, so clients have seen states that do not follow from each other. Keys that lack a write of the log are written again; check users and roles too';
    losses.addChanges('entries', text, 0);
  }
  if (comparison.fault === undefined || losses.all.length > 0) return;
  losses.addChanges(
    'revisions',
    `the effect of the damage to the database is unknown: ${comparison.fault}`,
    0,
  );
  for (const key of comparison.brokenKeys.keys())
    losses.doubt(key, 'does not follow from its earlier changes');
}

/**
 * The changes before the log are confirmed if each of their rows is, and a second witness reaches
 * the log. Without one, nothing would show a row that is missing.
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
