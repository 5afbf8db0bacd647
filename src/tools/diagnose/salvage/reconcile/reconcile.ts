import type { KeyText } from '../../../../base/bytes.js';
import {
  compareWithOutcomes,
  type OutcomeComparison,
} from '../../../replay/examination/compare-with-outcomes.js';
import { differenceText } from '../../../replay/state/row-comparison.js';
import { isUnplacedBackup } from '../copies/backup-copies.js';
import { placeInLog } from '../copies/backup-place.js';
import { type Copy, indexOf, type RowSource, rowsOnly } from '../copies/copy.js';
import { freePagesOf } from '../copies/free-pages.js';
import { loggedRows } from '../copies/logged-rows.js';
import type { Gathered } from '../copies/member-copies.js';
import { replayedCopy } from '../copies/replayed-copy.js';
import { zeroedValuesIn } from '../copies/zeroed-values.js';
import type { Remains } from '../shared/remains.js';
import { unionOf } from '../shared/revision-ranges.js';
import type { Fork } from './forks.js';
import { type Merged, mergeCopies } from './merge-copies.js';
import type { RowDoubt } from './merge-rows.js';

/** The newest state that the copies support together. */
export interface Reconciled {
  readonly merged: Merged;
  readonly copies: readonly Copy[];
  /** The last entry that it has. */
  readonly index: number;
  /** What the log says about it; undefined if that is known from the examination of a copy. */
  readonly comparison: OutcomeComparison | undefined;
  /** The forks in which nothing tells the right side, with the keys that differ. */
  readonly disputes: readonly Dispute[];
  /** See `LoggedRows`. */
  readonly estimatedKeys: readonly KeyText[];
}

type Placed = Pick<Reconciled, 'index' | 'comparison'>;

interface Dispute {
  readonly text: string;
  readonly revision: number;
  readonly doubts: ReadonlyMap<KeyText, RowDoubt>;
}

/**
 * Merges the copies, and compares the result with the log. If rows are then still missing or in
 * doubt, it looks for them in free pages and in the log's requests, and merges once more. These two
 * are not searched at first, because each costs a pass over its files.
 * @returns undefined if there is no copy of the history that the log has
 */
export async function reconcile(
  remains: Remains,
  gathered: Gathered,
): Promise<Reconciled | undefined> {
  const history = await mergeOneHistory(remains, gathered);
  if (history === undefined) return undefined;
  const { merged: first, copies, fragments, disputes } = history;
  // A comparison holds every key of the log, so the first one is let go before the second is made.
  let placed: Placed | undefined = await compareWithLog(remains, first, copies);
  const further = await furtherSources(remains, first, copies, placed.comparison);
  let merged = first;
  if (further.sources.length > 0) {
    placed = undefined;
    merged = await mergeCopies(remains, copies, [...fragments, ...further.sources]);
    await discard(remains, first);
  }
  placed ??= await compareWithLog(remains, merged, copies);
  return { merged, copies, disputes, estimatedKeys: further.estimatedKeys, ...placed };
}

/** Merges until no copy is left that is of another history. Each round sets one aside. */
async function mergeOneHistory(remains: Remains, gathered: Gathered) {
  let [stored, fragments] = [gathered.copies, gathered.fragments];
  let replayed = await replayedCopy(remains, stored);
  const disputes: Dispute[] = [];
  while (stored.length > 0) {
    const copies = replayed === undefined ? stored : [...stored, replayed];
    const merged = await mergeCopies(remains, copies, fragments);
    const fork = merged.disagreements.worstFork(remains.cluster.length < 2);
    if (fork === undefined) return { merged, copies, fragments, disputes };
    await discard(remains, merged);
    const { dropped, agreedUpTo, differsFrom, isDecided } = fork;
    const { doubts } = merged.findings;
    const text = forkText(fork, isDecided ? [] : [...doubts.keys()].sort());
    remains.faults.push(text);
    if (!isDecided) disputes.push({ text, revision: differsFrom, doubts });
    if (dropped === replayed) {
      replayed = undefined;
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

/** Finds where the log goes on, and what it says about rows that have not been compared with it. */
async function compareWithLog(
  { log }: Remains,
  { view, newest, gaps, losses }: Merged,
  copies: readonly Copy[],
): Promise<Placed> {
  const { position, condition } = newest;
  if (condition === 'sound' && position !== undefined)
    return { index: position.index, comparison: undefined };
  const earlier = copies.filter((copy) => copy.condition === 'sound').map(indexOf);
  if (isUnplacedBackup(newest)) {
    const place = log && newest.isExtended ? await placeInLog(view, log) : undefined;
    const index = Math.max(place?.index ?? newest.doubt?.assumed.index ?? 0, ...earlier);
    return { index, comparison: place?.comparison };
  }
  const comparison = await compareWithOutcomes(
    view,
    log,
    position?.index ?? log?.outline.lastIndex ?? 0,
    {
      lost: gaps,
      hasSlipped: position === undefined || condition === 'end-lost' || condition === 'slipped',
      lacksGuards: losses.all.length > 0,
    },
  );
  const found = Math.max(comparison.lastIndex, (log?.outline.firstIndex ?? 0) - 1, ...earlier);
  return { index: position?.index ?? found, comparison };
}

async function furtherSources(
  remains: Remains,
  { view, newest, gaps, findings, sources: known }: Merged,
  copies: readonly Copy[],
  comparison: OutcomeComparison | undefined,
): Promise<{ sources: RowSource[]; estimatedKeys: readonly KeyText[] }> {
  const sources: RowSource[] = [];
  const checkedAfter = comparison?.fits ? comparison.uncheckedRevision : Number.POSITIVE_INFINITY;
  const doubtful = [...findings.doubts.values()].flatMap(({ revision }) =>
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
    (await zeroedValuesIn(remains.log, view, findings.doubts));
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
