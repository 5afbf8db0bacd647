/**
 * Chooses from which backups a range of revisions is read. One store may hold several histories: if
 * a cluster at revision 500 is restored from a backup at revision 400, then the revisions from 401
 * on exist twice, with different changes. A reader must stay within one history.
 */
import { historiesOf } from '../history-change.js';
import type { Chain } from './chain.js';

/** Consecutive revisions. */
export interface RevisionRange {
  readonly from: number;
  readonly to: number;
}

/**
 * Revisions that are read from one backup. If no backup has the changes at the start of the range,
 * the part includes these revisions all the same, although they are compacted in its backup.
 */
export interface HistoryPart extends RevisionRange {
  readonly chain: Chain;
}

/**
 * Returns `last` and the earlier backups that lead up to it, oldest first. Backups from before a
 * restore are left out, because the same revisions may stand for other changes in them.
 * @param chains the backups of one cluster, oldest first
 */
export function lineageOf(chains: readonly Chain[], last: Chain): readonly Chain[] {
  const history = historiesOf(chains).find((each) => each.includes(last)) ?? [];
  return history.slice(0, history.indexOf(last) + 1);
}

/** Chooses the fewest backups that together have all the wanted changes that are stored. */
export function historyParts(lineage: readonly Chain[], wanted: RevisionRange): HistoryPart[] {
  const parts: HistoryPart[] = [];
  for (let from = wanted.from; from <= wanted.to; ) {
    const next = from;
    const firstKept = ({ manifest }: Chain) => Math.max(next, manifest.compactRevision + 1);
    const lastKept = ({ end }: Chain) => Math.min(end.revision, wanted.to);
    const [chain] = lineage
      .filter(({ end }) => end.revision >= next)
      .sort((a, b) => firstKept(a) - firstKept(b) || lastKept(b) - lastKept(a));
    if (chain === undefined) break;
    parts.push({ chain, from, to: lastKept(chain) });
    from = lastKept(chain) + 1;
  }
  return parts;
}

/**
 * Returns a backup of another history than `chosen` that also has `revision`. That revision may
 * stand for different states in the two backups.
 */
export function rivalOf(
  chains: readonly Chain[],
  chosen: Chain,
  revision: number,
): Chain | undefined {
  const related = new Set(historiesOf(chains).find((each) => each.includes(chosen)));
  return chains.findLast(
    (other) =>
      other.manifest.compactRevision <= revision &&
      revision <= other.end.revision &&
      !related.has(other),
  );
}
