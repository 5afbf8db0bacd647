import { compareLogs } from '../../../base/history-match.js';
import { isDoubtful } from '../doubt.js';
import { logPositionOf, type Manifest } from '../manifest.js';
import { type Chain, furthestOf } from '../segments/chain.js';
import { hasNewBump, type StoreTimeline } from '../timelines.js';
import { resumedBy } from './clusters.js';
import type { NewBackup } from './predecessors.js';
import { wasRestored } from './reset.js';
import { matchSamples } from './row-sample.js';

/*
 * Two clusters with the same peer URLs and token have the same id. If both write to one store, each
 * backup seems to follow a restore. But a restore starts the Raft log again, and a restart raises the
 * term. So a cluster that still has the term, the log and the rows of an earlier timeline has run all
 * the while, and the backups in between are of another cluster.
 */

/**
 * Returns {@link Manifest.resumes_timeline} for a new backup; undefined if nothing shows two clusters.
 * @param timelines those of the store without the new backup
 * @param beginsTimeline whether the backup differs from the latest timeline of its id. It does not
 *   if that is of an idle copy of the cluster
 */
export async function resumedTimeline(
  backup: NewBackup,
  timelines: readonly StoreTimeline[],
  beginsTimeline: boolean,
): Promise<number | undefined> {
  const { clusterId } = backup.manifest;
  const earlier = timelines.filter(({ chains }) => chains[0]?.manifest.clusterId === clusterId);
  const latest = earlier.pop();
  if (latest === undefined) return undefined;
  const inherited = beginsTimeline ? undefined : resumedBy(latest);
  if (inherited !== undefined || isDoubtful(backup) || latest.chains.every(isDoubtful))
    return inherited;
  // The clients of a cluster that began empty may have repeated the earlier writes.
  if (!beginsTimeline && !wasRestored((latest.chains[0] as Chain).manifest)) return undefined;
  // After a restore, the backup must have rows that the restore has dropped. Its log proves nothing,
  // because that of a restored cluster may in time outgrow the one from before.
  const after = beginsTimeline ? 0 : (furthestOf(latest.chains) as Chain).end.revision;
  const continued = await continuedBy(
    backup,
    earlier.flatMap(({ chains }) => chains),
    after,
  );
  // The log of a cluster that has just been restored is like that of the next restore of that state.
  const hasOwnWrites = ({ raftIndex, revision }: Manifest): boolean =>
    raftIndex >= revision || continued.some(({ manifest }) => manifest.revision < revision);
  const resumed = earlier.filter(({ chains }) => {
    const last = chains.at(-1) as Chain;
    return continued.includes(last) && hasOwnWrites(last.manifest);
  });
  if (resumed.length === 0) return undefined;
  return Math.min(...resumed.map((timeline) => resumedBy(timeline) ?? timeline.number));
}

/** Returns the chains whose Raft term and log a new backup has, and rows after a revision. */
async function continuedBy(
  { manifest, fs, snapshot, secret }: NewBackup,
  chains: readonly Chain[],
  after: number,
): Promise<Chain[]> {
  const found: Chain[] = [];
  for (const chain of chains) {
    const before = chain.manifest;
    const hasSameLog =
      // The term of an imported file may be that of another backup.
      (before.imported ?? manifest.imported) === undefined &&
      before.raftTerm === manifest.raftTerm &&
      before.revision > after &&
      chain.end.revision <= manifest.revision &&
      !hasNewBump(before, manifest) &&
      compareLogs(logPositionOf(before), logPositionOf(manifest)) === undefined;
    if (!hasSameLog) continue;
    const samples = [before, { ...before, row_sample: before.last_rows }];
    const matches = await matchSamples(fs, snapshot, samples, secret);
    if (
      matches.some(({ lastEqual }) => lastEqual > after) &&
      !matches.some(({ hasOtherRow }) => hasOtherRow)
    )
      found.push(chain);
  }
  return found;
}
