import type { KeyText } from '../../../base/bytes.js';
import {
  compareWithOutcomes,
  type OutcomeComparison,
} from '../../../member/replay/comparison/compare-with-outcomes.js';
import { differenceText } from '../../../member/replay/comparison/row-comparison.js';
import type { Remains } from '../context/remains.js';
import { unionOf } from '../context/revision-ranges.js';
import { isUnplacedBackup } from '../copies/backup-copies.js';
import { placeInLog } from '../copies/backup-place.js';
import { type Copy, indexOf, type RowSource, rowsOnly } from '../copies/copy.js';
import { hasProvedRows, hasRowsOfLaterEntries } from '../copies/false-indexes.js';
import { freePagesOf } from '../copies/free-pages.js';
import { loggedRows } from '../copies/logged-rows.js';
import type { Gathered } from '../copies/member-copies.js';
import { replayedCopy } from '../copies/replayed-copy.js';
import { zeroedValuesIn } from '../copies/zeroed-values.js';
import type { Fork } from './forks.js';
import { type Merged, mergeCopies } from './merge-copies.js';
import type { DoubtfulRow } from './merge-rows.js';
import { obsoleteRows } from './obsolete-rows.js';

/*
 * The second step of a salvage (see `salvaged-state.ts`): makes one database from all copies. It
 * sets aside copies of another history, merges the others, and compares the result with the log.
 */

/** The newest state that the copies support together. */
export interface Reconciled {
  readonly merged: Merged;
  readonly copies: readonly Copy[];
  /** The last entry of the log whose effects the merged database has. */
  readonly index: number;
  /**
   * How the merged database compares with the log. Undefined if the newest copy is sound, because
   * its examination has then made that comparison already.
   */
  readonly comparison: OutcomeComparison | undefined;
  /** The forks in which nothing tells the right side, with the keys that differ. */
  readonly disputes: readonly Dispute[];
  /** Keys whose rows were rebuilt from the log, with a guessed version and creation revision. */
  readonly estimatedKeys: readonly KeyText[];
  /** See {@link OutcomeComparison.maybeCreated}. */
  readonly maybeCreated: ReadonlySet<KeyText>;
  /** See {@link seemsUnrelated}. */
  readonly mayBeUnrelated: boolean;
}

type Placed = Pick<Reconciled, 'index' | 'comparison'>;

interface Dispute {
  readonly text: string;
  readonly revision: number;
  readonly doubtfulKeys: ReadonlyMap<KeyText, DoubtfulRow>;
}

/**
 * Merges the copies, and compares the result with the log. If rows are then still missing or
 * doubtful, it looks for them in free pages and in the log's requests, and merges once more. These
 * two sources are not searched at first, because each costs a pass over its files.
 * @returns undefined if there is no copy of the history that the log has
 */
export async function reconcile(
  remains: Remains,
  gathered: Gathered,
): Promise<Reconciled | undefined> {
  const history = await mergeOneHistory(remains, gathered);
  if (history === undefined) return undefined;
  const { merged: first, copies, fragments, disputes, hasLeftLog } = history;
  // A comparison keeps every key of the log in memory. So `placed` is cleared before a second
  // merge, and the garbage collector can free the first comparison.
  let placed: Placed | undefined = await compareWithLog(remains, first, copies, hasLeftLog);
  if (await mayHaveFalseIndex(remains, first, placed)) {
    await discard(remains, first);
    const unplaced = gathered.copies.map((copy) =>
      copy === first.newest ? { ...copy, position: undefined } : copy,
    );
    return reconcile(remains, { ...gathered, copies: unplaced });
  }
  const further = await furtherSources(remains, first, copies, placed.comparison);
  const obsolete = await obsoleteRows(first, placed.comparison);
  // Rows that are rebuilt from the log close a gap, but rest on the same guess of the conditions.
  const maybeCreated = placed.comparison?.maybeCreated ?? new Set();
  const mayBeUnrelated = placed.comparison !== undefined && seemsUnrelated(placed.comparison);
  let merged = first;
  if (further.sources.length > 0 || obsolete.size > 0) {
    placed = undefined;
    merged = await mergeCopies(remains, copies, [...fragments, ...further.sources], obsolete);
    await discard(remains, first);
  }
  placed ??= await compareWithLog(remains, merged, copies, hasLeftLog);
  return {
    merged,
    copies,
    disputes,
    estimatedKeys: further.estimatedKeys,
    maybeCreated,
    mayBeUnrelated,
    ...placed,
  };
}

/**
 * Whether the database has other rows in place of all the log's puts. The log can replace those, but
 * the rows before them may then be from another history too. As with forks, a single wrong row is
 * taken for damage.
 */
function seemsUnrelated({ isUnrelated, faults, uncheckedRevision }: OutcomeComparison): boolean {
  return isUnrelated && uncheckedRevision > 0 && faults.filter(({ row }) => row).length > 1;
}

/**
 * Merges the copies, and repeats that as long as the merge finds a fork. Each round drops one side
 * of a fork, of which only the rows from before the fork remain as a source.
 */
async function mergeOneHistory(remains: Remains, gathered: Gathered) {
  let [stored, fragments] = [gathered.copies, gathered.fragments];
  let replayed = await replayedCopy(remains, stored);
  const disputes: Dispute[] = [];
  let hasLeftLog = false;
  while (stored.length > 0) {
    const copies = replayed === undefined ? stored : [...stored, replayed];
    const merged = await mergeCopies(remains, copies, fragments);
    const fork = merged.disagreements.worstFork(remains.cluster.length < 2);
    if (fork === undefined) return { merged, copies, fragments, disputes, hasLeftLog };
    await discard(remains, merged);
    const { dropped, agreedUpTo, differsFrom, isDecided } = fork;
    const { doubtfulKeys } = merged.findings;
    const text = forkText(fork, isDecided ? [] : [...doubtfulKeys.keys()].sort());
    remains.faults.push(text);
    if (!isDecided) disputes.push({ text, revision: differsFrom, doubtfulKeys });
    if (dropped === replayed) {
      replayed = undefined;
      hasLeftLog = true;
      continue;
    }
    stored = stored.filter((copy) => copy !== dropped);
    const isOfFork = (source: RowSource) => source.witness === dropped.witness;
    fragments = [...fragments, dropped].map((each) =>
      isOfFork(each) ? rowsOnly(each, agreedUpTo) : each,
    );
    // The dropped copy may have decided where the replay began or ended.
    replayed &&= await replayedCopy(remains, stored);
  }
  return undefined;
}

function forkText(
  { kept, dropped, differsFrom: revision, isDecided }: Fork,
  keys: KeyText[],
): string {
  const both = `${kept.name} and ${dropped.name} differ`;
  if (!isDecided) return `${both} ${differenceText({ revision, keys })}`;
  return `${both} from revision ${revision} on, so the later rows of the second are not used`;
}

async function discard({ fs }: Remains, { view, newest }: Merged): Promise<void> {
  if (view !== newest.view) await fs.remove(view.path);
}

/**
 * Finds the last entry of the log that the merged database has. Unless the newest copy is sound,
 * this also compares the merged rows with the log's requests.
 * @param hasLeftLog whether the copies have forked from a replay of the log
 */
async function compareWithLog(
  { log }: Remains,
  { view, newest, gaps, losses, findings }: Merged,
  copies: readonly Copy[],
  hasLeftLog: boolean,
): Promise<Placed> {
  const { position, condition } = newest;
  if (condition === 'sound' && position !== undefined)
    return { index: position.index, comparison: undefined };
  const earlier = copies.filter((copy) => copy.condition === 'sound').map(indexOf);
  if (isUnplacedBackup(newest)) {
    const place = log && newest.isExtended ? await placeInLog(view, log) : undefined;
    const index = Math.max(place?.index ?? newest.unproven?.assumed.index ?? 0, ...earlier);
    return { index, comparison: place?.comparison };
  }
  // Lost rows can hide skipped entries: the revisions still add up if some conditions in the gap are
  // taken to have failed. After a fork from the replay, such a fit would be false.
  const hasDiverged = condition === 'diverged' || (hasLeftLog && gaps.length > 0);
  const damage = {
    lost: gaps,
    outdatedKeys: new Set(findings.borrowed.keys()),
    hasDiverged: hasDiverged || position === undefined || condition === 'end-lost',
    lacksUsersOrLeases: losses.all.length > 0,
  };
  const lastLogged = log?.outline.lastIndex ?? 0;
  if (position !== undefined) {
    let { index } = position;
    // Free pages and other copies may have supplied rows of later entries, which must not be applied
    // twice.
    if (condition === 'end-lost' && index < lastLogged) {
      const { lastIndex } = await compareWithOutcomes(view, log, lastLogged, damage);
      index = Math.max(index, lastIndex, ...earlier);
    }
    return { index, comparison: await compareWithOutcomes(view, log, index, damage) };
  }
  const comparison = await compareWithOutcomes(view, log, lastLogged, damage);
  const found = Math.max(comparison.lastIndex, (log?.outline.firstIndex ?? 0) - 1, ...earlier);
  return { index: found, comparison };
}

/** Whether a member's database may have more entries than it says (see `false-indexes.ts`). */
async function mayHaveFalseIndex(
  { log }: Remains,
  { view, newest }: Merged,
  { index, comparison }: Placed,
): Promise<boolean> {
  if (log === undefined || newest.origin !== 'member' || newest.position === undefined)
    return false;
  const isConfirmed = hasProvedRows(newest) || (comparison?.lastIndex ?? 0) > 0;
  return !isConfirmed && hasRowsOfLaterEntries(view, index, log);
}

/**
 * Searches for better versions of the doubtful rows, in free pages and among the log's values, and
 * rebuilds lost or wrong rows from the log's requests.
 */
async function furtherSources(
  remains: Remains,
  { view, newest, gaps, findings, sources: known }: Merged,
  copies: readonly Copy[],
  comparison: OutcomeComparison | undefined,
): Promise<{ sources: RowSource[]; estimatedKeys: readonly KeyText[] }> {
  const sources: RowSource[] = [];
  const checkedAfter = comparison?.fits ? comparison.uncheckedRevision : Number.POSITIVE_INFINITY;
  const doubtful = [...findings.doubtfulKeys.values()].flatMap(({ revision }) =>
    revision <= checkedAfter ? { low: revision, high: revision } : [],
  );
  const files = new Map(
    copies.filter(({ origin }) => origin === 'member').map((copy) => [copy.view.path, copy]),
  );
  for (const copy of doubtful.length > 0 ? files.values() : []) {
    const pages = await freePagesOf(remains, copy, unionOf(doubtful));
    if (pages.lastPut > 0) sources.push(pages);
  }
  const zeroed =
    remains.log &&
    doubtful.length > 0 &&
    (await zeroedValuesIn(remains.log, view, findings.doubtfulKeys));
  if (zeroed) sources.push(zeroed);
  const { outcomes, fits, faults = [] } = comparison ?? {};
  const wanted = unionOf([
    ...gaps,
    ...faults.map(({ revision, high }) => ({ low: revision, high })),
  ]);
  if (!outcomes || !fits || isUnplacedBackup(newest) || wanted.length === 0)
    return { sources, estimatedKeys: [] };
  const compacted = Math.max(...known.map((source) => source.compacted));
  const logged = await loggedRows({ database: view, compacted, outcomes, wanted });
  if (logged.covered.length > 0) sources.push(logged);
  return { sources, estimatedKeys: logged.estimatedKeys };
}
