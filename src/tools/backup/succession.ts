import { isInFuture } from './backup-order.js';
import { historiesOf } from './history-change.js';
import type { Manifest } from './manifest.js';
import { type Chain, lastMillis } from './segments/chain.js';

/** A restored cluster may have this many keys more than twice those of its predecessor. */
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
  for (const history of historiesOf(chains).sort(([a], [b]) => byPlace(a, b))) {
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
  return `this place has backups of ${ids.length} clusters (${ids.join(', ')}), so a restore needs the name of a file; give each cluster a place of its own`;
}

function succeeds(first: Manifest, cluster: readonly Chain[]): boolean {
  const last = cluster.at(-1) as Chain;
  const startedMillis = Date.parse(first.startedAt);
  // The times of a backup that is dated after a later one come from a wrong clock.
  const isMisdated = ({ manifest }: Chain): boolean =>
    first.made_after?.includes(manifest.name) === true &&
    isInFuture(Date.parse(manifest.startedAt), startedMillis);
  // Only these can still be written to. Earlier ones may have times from a clock that was ahead.
  const ends = [last, cluster.findLast(({ segments }) => segments.length > 0) ?? last];
  if (ends.some((chain) => lastMillis(chain) > startedMillis && !isMisdated(chain))) return false;
  if (first.row_sample === undefined) return looksRestoredFrom(first, cluster);
  return first.succeeds?.includes(clusterIdOf(last)) === true;
}

/**
 * Judges by numbers alone, where there are no rows to compare. A cluster that has more revisions
 * than entries of the log was restored, because a restore starts the log again.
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
