import { type Chain, completeMillis } from './chain.js';

/** Consecutive revisions. */
export interface RevisionRange {
  readonly from: number;
  readonly to: number;
}

/** Revisions that are read from one backup. Its compaction may have removed the first of them. */
export interface HistoryPart extends RevisionRange {
  readonly chain: Chain;
}

/**
 * Returns `last` and the earlier backups that lead up to it, oldest first. Backups from before a
 * restore are left out, because the same revisions may stand for other changes in them.
 * @param chains the backups of one cluster, oldest first
 */
export function lineageOf(chains: readonly Chain[], last: Chain): readonly Chain[] {
  const earlier = chains.slice(0, chains.indexOf(last) + 1);
  const first = earlier.findLastIndex((chain, at) => {
    const before = earlier[at - 1];
    return before !== undefined && isRestoredBetween(before, chain);
  });
  return earlier.slice(Math.max(0, first));
}

/** A restore starts the Raft log again, and may lower the revision. */
function isRestoredBetween(before: Chain, { manifest: after }: Chain): boolean {
  const { manifest, segments } = before;
  const started = Date.parse(after.startedAt);
  // Of two backups that overlap in time, either may have the later state.
  if (completeMillis(manifest) > started) return false;
  const stored = segments.findLast(({ untilMillis }) => untilMillis < started);
  return (
    after.revision < (stored?.end.revision ?? manifest.revision) ||
    // Each revision takes an entry of the log.
    after.raftIndex - manifest.raftIndex < after.revision - manifest.revision ||
    after.raftTerm < manifest.raftTerm
  );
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

/** Returns a backup that has a revision too, but from the other side of a restore. */
export function rivalOf(
  chains: readonly Chain[],
  chosen: Chain,
  revision: number,
): Chain | undefined {
  const start = chains.indexOf(chosen);
  const restored = chains.findIndex((chain, at) => {
    const before = chains[at - 1];
    return at > start && before !== undefined && isRestoredBetween(before, chain);
  });
  const related = new Set(lineageOf(chains, chains.at(restored < 0 ? -1 : restored - 1) ?? chosen));
  return chains.findLast(
    (other) =>
      other.manifest.compactRevision <= revision &&
      revision <= other.end.revision &&
      !related.has(other),
  );
}
