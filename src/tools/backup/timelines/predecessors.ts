import type { Fs } from '../../../base/platform/files/fs.js';
import type { SnapshotSource } from '../../files/snapshots/snapshot-source.js';
import type { Manifest } from '../manifest.js';
import { type Chain, chainOf } from '../segments/chain.js';
import { clusterIdOf, clustersOf, looksRestoredFrom } from './clusters.js';
import { hasSegmentEnd, matchSamples, SAMPLED_ROWS, type SampleMatch } from './row-sample.js';

/*
 * While a backup is made, finds out whether its cluster was restored from another cluster that has
 * backups in the same store. The ids of such predecessors go into the manifest, from where
 * `clusters.ts` reads them. The comparison needs the unencrypted snapshot, so it cannot be made
 * later by a reader of the store.
 */

/** The most cluster ids that {@link Manifest.succeeds} lists. */
const MAX_PREDECESSORS = 16;

/** A backup whose manifest is not written yet. */
export interface NewBackup {
  readonly manifest: Manifest;
  readonly fs: Fs;
  /** The path of its snapshot. */
  readonly snapshot: string;
  readonly source: Pick<SnapshotSource, 'uncompactedHash'>;
  /** The secret of this machine (`machine-secret.ts`), if the backup is encrypted. */
  readonly secret?: Uint8Array | undefined;
}

/**
 * Returns the ids that the cluster of a new backup had before, for {@link Manifest.succeeds}. Every
 * later backup lists these ids again, because the first backup after the restore may be pruned.
 * @param earlier the latest backups of the store, oldest first
 */
export async function predecessorsOf(
  backup: NewBackup,
  earlier: readonly Chain[],
): Promise<string[]> {
  const { manifest } = backup;
  const isOwn = (chain: Chain | undefined) => chain?.manifest.clusterId === manifest.clusterId;
  const claimed = [...(earlier.findLast(isOwn)?.manifest.succeeds ?? [])];
  for (const cluster of clustersOf(earlier)) {
    if (isOwn(cluster.at(-1)) || (await hasDataOf(backup, cluster))) {
      claimed.push(...cluster.map(clusterIdOf));
    }
  }
  // A cluster that has gone on storing backups since this one began is no predecessor, even if it
  // has the same data: this cluster is then a copy of it.
  const own = chainOf({ ...manifest, succeeds: claimed }, []);
  const others = clustersOf([...earlier, own]).filter((cluster) => !cluster.includes(own));
  const excluded = new Set([manifest.clusterId, ...others.flat().map(clusterIdOf)]);
  return [...new Set(claimed)].filter((id) => !excluded.has(id)).slice(-MAX_PREDECESSORS);
}

/**
 * Whether the new backup is of a cluster that was restored from some state of `cluster`. Each
 * manifest describes a few rows of its backup (its *sample*; see `row-sample.ts`), and these rows
 * are looked up in the new snapshot. If that gives no clear answer, weaker evidence is tried.
 */
async function hasDataOf(
  { manifest, fs, snapshot, source, secret }: NewBackup,
  cluster: readonly Chain[],
): Promise<boolean> {
  if (manifest.keys === 0) return false;
  const manifests = cluster.map((chain) => chain.manifest);
  const matches = await matchSamples(fs, snapshot, manifests, secret);
  if (matches.some(isMostlyEqual)) return true;
  const isRefuted = matches.some((at) => at.hasOtherRow || at.sampled >= SAMPLED_ROWS / 2);
  if (isRefuted) return false;
  // The samples are too small to decide. Earlier etcdkit releases wrote none, a cluster may have
  // had no keys at its backups, or the few sampled keys may all have been overwritten and
  // compacted.
  if (looksRestoredFrom(manifest, cluster)) return true;
  const lastChanges = cluster.flatMap(({ segments }) => segments).slice(-SAMPLED_ROWS);
  if (await hasSegmentEnd(fs, snapshot, lastChanges)) return true;
  const hashed = manifests.findLast(
    (each) => each.keys > 0 && each.hashKv !== undefined && each.revision <= manifest.revision,
  );
  return (
    hashed !== undefined && (await source.uncompactedHash?.(hashed.revision)) === hashed.hashKv
  );
}

/**
 * Whether enough rows of a sample are in the new snapshot. Not all need to be: if an earlier
 * revision was restored, the rows after that revision differ.
 */
function isMostlyEqual({ sampled, equal, hasOtherRow }: SampleMatch): boolean {
  return equal > sampled / 2 || (equal > 0 && equal === sampled / 2 && !hasOtherRow);
}
