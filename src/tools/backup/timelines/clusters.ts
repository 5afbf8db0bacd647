import { counted } from '../../../base/counted.js';
import { isInFuture } from '../backup-order.js';
import { isDoubtful } from '../doubt.js';
import type { Manifest } from '../manifest.js';
import { type Chain, completeMillis, lastMillis } from '../segments/chain.js';
import { type StoreTimeline, timelinesOf } from '../timelines.js';

/*
 * Decides which backups of a store belong to the same cluster. The cluster id is not enough,
 * because a restore can change it. A cluster that was restored under a new id is the *successor* of
 * the old one, and takes over its store: retention and restores treat both as one cluster. A stray
 * cluster that somebody has pointed at the same store must not do that.
 *
 * Nor does one id mean one cluster. This file reads manifests only. `predecessors.ts` and
 * `same-id.ts` gather the evidence when a backup is made.
 */

/**
 * For {@link looksRestoredFrom}: a cluster that was restored from one with N keys is expected to
 * have at most 2 × N keys plus this many.
 */
const MORE_KEYS = 100;

/**
 * Groups the backups of a store by cluster. A cluster that was restored, even under a new id, is the
 * same one, unless the old one has gone on writing beside it.
 * @param chains oldest first. Each group keeps that order
 */
export function clustersOf(chains: readonly Chain[]): Chain[][] {
  const place = new Map(chains.map((chain, at) => [chain, at]));
  const byPlace = (a: Chain | undefined, b: Chain | undefined): number =>
    (place.get(a as Chain) ?? 0) - (place.get(b as Chain) ?? 0);
  const timelines = timelinesOf(chains).sort((a, b) => byPlace(a.chains[0], b.chains[0]));
  const clusters: { side: Side; readonly chains: Chain[] }[] = [];
  for (const timeline of timelines) {
    const first = timeline.chains[0] as Chain;
    const side = sideOf(timeline, timelines);
    const namesakes = clusters.filter(
      (each) =>
        clusterIdOf(each.chains.at(-1) as Chain) === clusterIdOf(first) &&
        !isFollowedBeside(each.chains, timeline),
    );
    const isPredecessor = ({ chains: cluster }: (typeof clusters)[number]): boolean =>
      clusterIdOf(cluster.at(-1) as Chain) !== clusterIdOf(first) &&
      byPlace(cluster.at(-1), first) < 0 &&
      succeeds(first.manifest, cluster);
    const cluster =
      (side === 'later' && namesakes.length === 1 ? namesakes[0] : undefined) ??
      namesakes.findLast((each) => each.side === side) ??
      clusters.findLast(isPredecessor);
    if (cluster === undefined) {
      clusters.push({ side, chains: [...timeline.chains] });
      continue;
    }
    cluster.side = side;
    cluster.chains.push(...timeline.chains);
    cluster.chains.sort(byPlace);
  }
  return clusters.map((cluster) => cluster.chains);
}

/**
 * Tells the clusters of one id apart. A cluster that is known to have run beside another has the
 * number of its first timeline. The other timelines lie `between` the backups of such a cluster, or
 * are `later` than all of them.
 */
type Side = number | 'between' | 'later';

function sideOf(timeline: StoreTimeline, all: readonly StoreTimeline[]): Side {
  const id = clusterIdOf(timeline.chains[0] as Chain);
  const resuming = all.filter(
    (each) => clusterIdOf(each.chains[0] as Chain) === id && resumedBy(each) !== undefined,
  );
  if (resuming.every(({ number }) => number < timeline.number)) return 'later';
  const firsts = resuming.flatMap((each) => resumedBy(each) ?? []);
  // What came before the first of them is its past.
  const number = resumedBy(timeline) ?? Math.max(timeline.number, Math.min(...firsts));
  return firsts.includes(number) ? number : 'between';
}

/** Returns the first timeline of a cluster that is known to have run beside another with its id. */
export function resumedBy({ chains }: StoreTimeline): number | undefined {
  return chains.find(({ manifest }) => manifest.resumes_timeline)?.manifest.resumes_timeline;
}

/** Whether a backup follower has stored states of a cluster after another history had begun. */
function isFollowedBeside(cluster: readonly Chain[], { chains, change }: StoreTimeline): boolean {
  const first = chains[0] as Chain;
  const followed = cluster.findLast(({ segments }) => segments.length > 0);
  // The rows of a damaged member differ without a second cluster, and a file's date may be wrong.
  const isProof = change !== undefined && !isDoubtful(first) && !first.manifest.imported;
  return (
    isProof &&
    followed !== undefined &&
    !isDoubtful(followed) &&
    followed.untilMillis > completeMillis(first.manifest) &&
    !isMisdated(followed, first.manifest)
  );
}

/**
 * A backup that existed before `first`, but is dated after it, was made with a wrong clock. Its times
 * do not show that its cluster has gone on.
 */
function isMisdated({ manifest }: Chain, first: Manifest): boolean {
  return (
    first.made_after?.includes(manifest.name) === true &&
    isInFuture(Date.parse(manifest.startedAt), Date.parse(first.startedAt))
  );
}

/** Whether several clusters of a store have this id, so that it does not choose their backups. */
export function isSharedId(chains: readonly Chain[], clusterId: string): boolean {
  const isOwn = (cluster: readonly Chain[]) => clusterIdOf(cluster.at(-1) as Chain) === clusterId;
  return clustersOf(chains).filter(isOwn).length > 1;
}

/** Names a cluster by its id and, if another has that too, by what its last backup holds. */
export function clusterName(cluster: readonly Chain[], clusters: readonly Chain[][]): string {
  const { clusterId, keys, revision } = (cluster.at(-1) as Chain).manifest;
  const namesakes = clusters.filter((each) => clusterIdOf(each.at(-1) as Chain) === clusterId);
  if (namesakes.length === 1) return clusterId;
  return `${clusterId} with ${counted(keys, 'key')} at revision ${revision}`;
}

/** If clusters share an id, a later timeline may be that of any of them, so their number is unknown. */
export function clustersText(clusters: readonly Chain[][]): string {
  const ids = new Set(clusters.map((cluster) => clusterIdOf(cluster.at(-1) as Chain)));
  return `${ids.size < clusters.length ? 'several' : ids.size} clusters`;
}

/** Returns a warning if a store has the backups of several clusters. */
export function clustersWarning(chains: readonly Chain[]): string | undefined {
  const clusters = clustersOf(chains);
  if (clusters.length < 2) return undefined;
  const names = clusters.map((cluster) => clusterName(cluster, clusters));
  return `this store has backups of ${clustersText(clusters)} (${names.join(', ')}), so a restore needs the name of a file; give each cluster its own store`;
}

/**
 * Whether the first backup of a new cluster id continues an older cluster. The old cluster must
 * have stored nothing since that backup began, or the new one is a copy that runs beside it.
 */
function succeeds(first: Manifest, cluster: readonly Chain[]): boolean {
  const last = cluster.at(-1) as Chain;
  const startedMillis = Date.parse(first.startedAt);
  // If the old cluster has gone on storing, that shows in its last chain, or in its last chain that
  // has segments. Earlier chains are not looked at, because their times may come from a clock that
  // was ahead.
  const ends = [last, cluster.findLast(({ segments }) => segments.length > 0) ?? last];
  if (ends.some((chain) => lastMillis(chain) > startedMillis && !isMisdated(chain, first)))
    return false;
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
