import { writeBuckets } from '../../../../storage/bbolt/stream-file.js';
import { MAX_FINAL_DELETIONS } from '../../../replay/examination/sound-pages.js';
import type { DatabaseView } from '../../../replay/state/replayed-file.js';
import { isBackup } from '../copies/backup-copies.js';
import { type Copy, indexOf, type RowSource, rowsOnly } from '../copies/copy.js';
import { Losses } from '../shared/losses.js';
import type { Remains } from '../shared/remains.js';
import { complementOf, type RevisionRanges } from '../shared/revision-ranges.js';
import { confirmerOf } from './evidence.js';
import { Disagreements } from './forks.js';
import { type Confirmers, mergeBuckets } from './merge-buckets.js';
import { mergeRows, RowFindings } from './merge-rows.js';

const NO_END = Number.POSITIVE_INFINITY;

/** A database with the best version of every row. */
export interface Merged {
  readonly view: DatabaseView;
  /** The copy whose state it has. The others only fill and correct it. */
  readonly newest: Copy;
  readonly sources: readonly RowSource[];
  /** The revisions of which no source has all rows. */
  readonly gaps: RevisionRanges;
  readonly findings: RowFindings;
  readonly disagreements: Disagreements;
  readonly confirmers: Confirmers;
  /** What is lost of the leases, users and roles, and the faults that the merge has found. */
  readonly losses: Losses;
  readonly faults: readonly string[];
}

/** Merges copies of one history into a new database. One whole copy alone is not written again. */
export async function mergeCopies(
  remains: Remains,
  given: readonly Copy[],
  fragments: readonly RowSource[],
): Promise<Merged> {
  const { fs, signal } = remains;
  const copies = newestFirst(given);
  const [newest] = copies;
  const isEndLost = newest.condition === 'end-lost';
  const lastRevision = newest.revision + (isEndLost ? MAX_FINAL_DELETIONS : 0);
  // What a copy has compacted after the newest state says nothing about that state.
  const isAhead = ({ compacted }: Copy) => compacted > newest.revision;
  const sources = [
    ...copies.map((copy) => (isAhead(copy) ? rowsOnly(copy, lastRevision) : copy)),
    ...fragments,
  ];
  const [losses, faults] = [new Losses(), [] as string[]];
  const buckets = await mergeBuckets({ ...remains, faults }, copies, losses);
  const disagreements = new Disagreements(copies);
  const merge = (onRows: Parameters<typeof mergeRows>[0]['onRows']) =>
    mergeRows({ sources, lastRevision, disagreements, onRows });

  let [view, findings] = [newest.view, new RowFindings()];
  if (sources.length > 1 || newest.condition !== 'sound') {
    view = { fs, path: remains.scratchPath() };
    await writeBuckets(fs, view.path, async (add) => {
      findings = await merge((rows) => {
        signal?.throwIfAborted();
        return add('key', rows);
      });
      for (const [name, rows] of buckets.rows) await add(name, rows);
    });
  } else if (newest.provedAfter > 0) findings = await merge(async () => signal?.throwIfAborted());
  else findings.confirmers.add(confirmerOf([newest], 1));

  const covered = sources.flatMap((source) => source.covered);
  const gaps = complementOf(covered, isEndLost ? NO_END : newest.revision);
  const { confirmers } = buckets;
  return { view, newest, sources, gaps, findings, disagreements, confirmers, losses, faults };
}

/**
 * Revisions order the copies, because they go on through a restore and indexes do not. Of those
 * with the same revision, the first is the one from which the log goes on most surely.
 */
function newestFirst(copies: readonly Copy[]): [Copy, ...Copy[]] {
  const rank = (copy: Copy): number =>
    ['sound', 'damaged', 'slipped', 'end-lost'].indexOf(copy.condition);
  const isPlaced = ({ position }: Copy): boolean => position !== undefined;
  const sorted = copies.toSorted(
    (a, b) =>
      b.revision - a.revision ||
      Number(isPlaced(b)) - Number(isPlaced(a)) ||
      Number(rank(a) > 1) - Number(rank(b) > 1) ||
      indexOf(b) - indexOf(a) ||
      rank(a) - rank(b),
  );
  const isOutranked = (copy: Copy): boolean =>
    sorted.some((other) => {
      if (!isPlaced(other) || rank(other) > 1) return false;
      // A backup of a former life must not undo the restore, nor a repeated entry add a revision.
      if (isBackup(copy)) return copy.doubt !== undefined;
      return (
        copy.condition === 'slipped' &&
        other.origin === 'member' &&
        other.witness !== copy.witness &&
        indexOf(other) >= indexOf(copy)
      );
    });
  const newest = sorted.find((copy) => !isOutranked(copy)) as Copy;
  return [newest, ...sorted.filter((copy) => copy !== newest)];
}
