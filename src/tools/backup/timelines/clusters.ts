import { isInFuture } from '../backup-order.js';
import type { Manifest } from '../manifest.js';
import { type Chain, lastMillis } from '../segments/chain.js';
import { timelinesOf } from '../timelines.js';

/*
 * Decides which backups of a store belong to the same cluster. The cluster id is not enough,
 * because a restore can change it. A cluster that was restored under a new id is the *successor* of
 * the old one, and takes over its store: retention and restores treat both as one cluster. A stray
 * cluster that somebody has pointed at the same store must not do that.
 *
 * This file reads manifests only. `predecessors.ts` gathers the evidence when a backup is made.
 */

/**
 * For {@link looksRestoredFrom}: a cluster that was restored from one with N keys is expected to
 * have at most 2 × N keys plus this many.
 */
const MORE_KEYS = 100;

/**
 * Groups the backups of a store by cluster. A cluster that was restored under a new id is the same
 * one, unless the old one has gone on writing beside it.
 * @param chains oldest first. Each group keeps that order
 */
export function clustersOf(chains: readonly Chain[]): Chain[][] {
  if (new Set(chains.map(clusterIdOf)).size === 1) return [[...chains]];
  const place = new Map(chains.map((chain, at) => [chain, at]));
  const byPlace = (a: Chain | undefined, b: Chain | undefined): number =>
    (place.get(a as Chain) ?? 0) - (place.get(b as Chain) ?? 0);
  const clusters: Chain[][] = [];
  const timelines = timelinesOf(chains).map((timeline) => timeline.chains);
  for (const history of timelines.sort(([a], [b]) => byPlace(a, b))) {
    const first = history[0] as Chain;
    const isPredecessor = (cluster: readonly Chain[]): boolean =>
      byPlace(cluster.at(-1), first) < 0 && succeeds(first.manifest, cluster);
    const cluster =
      clusters.findLast((each) => clusterIdOf(each.at(-1) as Chain) === clusterIdOf(first)) ??
      clusters.findLast(isPredecessor);
    if (cluster === undefined) clusters.push([...history]);
    else cluster.push(...history);
    cluster?.sort(byPlace);
  }
  return clusters;
}

/** Returns a warning if a store has the backups of several clusters. */
export function clustersWarning(chains: readonly Chain[]): string | undefined {
  const ids = clustersOf(chains).map((cluster) => clusterIdOf(cluster.at(-1) as Chain));
  if (ids.length < 2) return undefined;
  return `this store has backups of ${ids.length} clusters (${ids.join(', ')}), so a restore needs the name of a file; give each cluster its own store`;
}

/**
 * Whether the first backup of a new cluster id continues an older cluster. The old cluster must
 * have stored nothing since that backup began, or the new one is a copy that runs beside it.
 */
function succeeds(first: Manifest, cluster: readonly Chain[]): boolean {
  const last = cluster.at(-1) as Chain;
  const startedMillis = Date.parse(first.startedAt);
  // A backup that existed before `first`, but is dated after it, was made with a wrong clock. Its
  // times do not show that the old cluster has gone on.
  const isMisdated = ({ manifest }: Chain): boolean =>
    first.made_after?.includes(manifest.name) === true &&
    isInFuture(Date.parse(manifest.startedAt), startedMillis);
  // If the old cluster has gone on storing, that shows in its last chain, or in its last chain that
  // has segments. Earlier chains are not looked at, because their times may come from a clock that
  // was ahead.
  const ends = [last, cluster.findLast(({ segments }) => segments.length > 0) ?? last];
  if (ends.some((chain) => lastMillis(chain) > startedMillis && !isMisdated(chain))) return false;
  if (
    cluster.some(({ manifest }) => manifest.name === first.branch?.backup) &&
    first.raftIndex < first.revision
  )
    return true;
  // A manifest without `row_sample` is from an earlier etcdkit release, which recorded no
  // predecessors.
  if (first.row_sample === undefined) return looksRestoredFrom(first, cluster);
  return first.succeeds?.includes(clusterIdOf(last)) === true;
}

/**
 * Whether the numbers in a manifest suggest that its cluster was restored from an older cluster.
 * This is used where the data of the two clusters cannot be compared (`row-sample.ts`). A cluster
 * with more revisions than Raft entries was restored, because a restore starts the log again. Its
 * revision and its number of keys must also be plausible for the older cluster.
 */
export function looksRestoredFrom(first: Manifest, cluster: readonly Chain[]): boolean {
  const [oldest, latest] = [cluster[0], cluster.at(-1)] as [Chain, Chain];
  const { keys } = latest.manifest;
  return (
    first.raftIndex < first.revision &&
    first.revision >= oldest.manifest.revision &&
    first.keys >= Math.max(1, keys / 2) &&
    first.keys <= 2 * keys + MORE_KEYS
  );
}

export function clusterIdOf({ manifest }: Chain): string {
  return manifest.clusterId;
}
