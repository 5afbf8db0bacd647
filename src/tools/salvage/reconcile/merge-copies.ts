import type { KeyText } from '../../../base/bytes.js';
import { writeBuckets } from '../../../storage/bbolt/stream-file.js';
import type { DatabaseView } from '../../../storage/offline/database.js';
import { lastSoundIndex } from '../../../storage/offline/log-coverage.js';
import { MAX_FINAL_DELETIONS } from '../../replay/examination/sound-pages.js';
import { Losses } from '../context/losses.js';
import type { Remains } from '../context/remains.js';
import { complementOf, type RevisionRanges } from '../context/revision-ranges.js';
import { isBackup } from '../copies/backup-copies.js';
import { type Copy, indexOf, type RowSource, rowsOnly } from '../copies/copy.js';
import { confirmerOf } from './evidence.js';
import { Disagreements } from './forks.js';
import { type Confirmers, mergeBuckets } from './merge-buckets.js';
import { mergeRows, RowFindings } from './merge-rows.js';

const NO_END = Number.POSITIVE_INFINITY;

/** A database with the best version of every row. */
export interface Merged {
  readonly view: DatabaseView;
  /**
   * The copy that decides at which revision and entry the database ends. Others fill and correct
   * it.
   */
  readonly newest: Copy;
  readonly sources: readonly RowSource[];
  /** The revisions of which no source has all rows. */
  readonly gaps: RevisionRanges;
  readonly findings: RowFindings;
  readonly disagreements: Disagreements;
  readonly confirmers: Confirmers;
  /** What is lost of the leases, users and roles, and the differences between their copies. */
  readonly losses: Losses;
  readonly faults: readonly string[];
}

/**
 * Merges copies into a new database: the rows of keys with `merge-rows.ts`, and the other buckets
 * with `merge-buckets.ts`. If the only source is one sound copy, its file is used as it is.
 * @param fragments further rows that belong to no whole state, such as those on free pages
 * @param obsolete see `obsolete-rows.ts`
 */
export async function mergeCopies(
  remains: Remains,
  given: readonly Copy[],
  fragments: readonly RowSource[],
  obsolete: ReadonlyMap<KeyText, number> = new Map(),
): Promise<Merged> {
  const { fs, signal } = remains;
  const sorted = newestFirst(given);
  const [highest] = sorted;
  const newest = laterWithoutRows(sorted, remains) ?? highest;
  const copies: [Copy, ...Copy[]] = [newest, ...sorted.filter((copy) => copy !== newest)];
  const isEndLost = newest.condition === 'end-lost';
  // The revision of a copy that has lost its end is that of its last put. Deletions may follow it.
  const lastRevision =
    highest.revision + (highest.condition === 'end-lost' ? MAX_FINAL_DELETIONS : 0);
  // A copy may be compacted at a higher revision than the result will have, as a backup from before
  // a restore can be. It then lacks rows that the result still needs. So such a copy only supplies
  // rows, and is no evidence against the rows of others.
  const isAhead = ({ compacted }: Copy) => compacted > highest.revision;
  const sources = [
    ...copies.map((copy) => (isAhead(copy) ? rowsOnly(copy, lastRevision) : copy)),
    ...fragments,
  ];
  const [losses, faults] = [new Losses(), [] as string[]];
  const buckets = await mergeBuckets({ ...remains, faults }, copies, losses);
  const disagreements = new Disagreements(copies);
  const merge = (onRows: Parameters<typeof mergeRows>[0]['onRows']) =>
    mergeRows({ sources, lastRevision, obsolete, disagreements, onRows });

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
 * Finds a database that has applied more entries than the copy with the highest revision, but shows
 * a lower revision because its last rows are lost. Such a database still has the newest users and
 * leases, so the merge treats it as the newest copy. Returns undefined if there is none, or if the
 * log can bring the copy with the highest revision just as far.
 */
function laterWithoutRows(
  [highest, ...others]: [Copy, ...Copy[]],
  { log }: Remains,
): Copy | undefined {
  if (highest.position === undefined || highest.condition === 'end-lost') return undefined;
  const reached = log ? lastSoundIndex(log.outline, indexOf(highest)) : indexOf(highest);
  const later = others.filter(
    (copy) => copy.condition === 'end-lost' && copy.revision > 0 && indexOf(copy) > reached,
  );
  return later.sort((a, b) => indexOf(b) - indexOf(a))[0];
}

/**
 * Sorts the copies by their revisions, which continue through a restore, whereas indexes begin
 * anew. Among copies with the same revision, the first is the one that tells most reliably which
 * entries of the log it has.
 */
function newestFirst(copies: readonly Copy[]): [Copy, ...Copy[]] {
  const rank = (copy: Copy): number =>
    ['sound', 'damaged', 'diverged', 'end-lost'].indexOf(copy.condition);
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
      // Two kinds of copies must not be the newest, although their revision is the highest. A
      // backup from before a restore would undo that restore. And a member that has repeated an
      // entry has one revision more than a sound member with the same entries.
      if (isBackup(copy)) return copy.unproven !== undefined;
      return (
        copy.condition === 'diverged' &&
        other.origin === 'member' &&
        other.witness !== copy.witness &&
        indexOf(other) >= indexOf(copy)
      );
    });
  const newest = sorted.find((copy) => !isOutranked(copy)) as Copy;
  return [newest, ...sorted.filter((copy) => copy !== newest)];
}
