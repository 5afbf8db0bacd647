import type { Fs } from '../../base/platform/files/fs.js';
import type { Manifest } from './manifest.js';
import { hasSegmentEnd, matchSamples, SAMPLED_ROWS, type SampleMatch } from './row-sample.js';
import { type Chain, chainOf } from './segments/chain.js';
import type { SnapshotSource } from './snapshot-source.js';
import { clusterIdOf, clustersOf, looksRestoredFrom } from './succession.js';

/** Limit of {@link Manifest.succeeds}. */
const MAX_PREDECESSORS = 16;

/** A backup whose manifest is not written yet. */
interface NewBackup {
  readonly manifest: Manifest;
  readonly fs: Fs;
  /** The path of its snapshot. */
  readonly snapshot: string;
  readonly source: SnapshotSource;
  /** See machineSecret. */
  readonly secret?: Uint8Array | undefined;
}

/**
 * Returns {@link Manifest.succeeds}. Each backup repeats it, because the first one may be pruned.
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
  // Whatever its data, a cluster does not succeed one that has written beside it.
  const own = chainOf({ ...manifest, succeeds: claimed }, []);
  const others = clustersOf([...earlier, own]).filter((cluster) => !cluster.includes(own));
  const excluded = new Set([manifest.clusterId, ...others.flat().map(clusterIdOf)]);
  return [...new Set(claimed)].filter((id) => !excluded.has(id)).slice(-MAX_PREDECESSORS);
}

/** Whether a backup is of a cluster that was restored from a state of another one. */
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
  // Earlier releases wrote no samples, a new cluster had no rows, and a few may all be replaced.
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

/** After a restore of an earlier state, the last rows differ. */
function isMostlyEqual({ sampled, equal, hasOtherRow }: SampleMatch): boolean {
  return equal > sampled / 2 || (equal > 0 && equal === sampled / 2 && !hasOtherRow);
}
