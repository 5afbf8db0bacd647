import { StoreError } from '../../stores/store.js';
import { amendManifest } from '../catalog.js';
import { readInventory } from '../inventory.js';
import { type Manifest, ManifestError } from '../manifest.js';
import type { Chain } from '../segments/chain.js';
import { clusterOfSnapshot } from '../snapshot-cluster.js';
import type { NewBackup } from '../timelines/continuity.js';

/**
 * For a backup of a running member: gives its cluster id to the files of the same cluster that were
 * imported before. Otherwise the store would seem to have two clusters, or a restored one.
 * @returns `earlier`, with the corrected manifests
 * @throws StoreError
 */
export async function withConfirmedIds(
  backup: NewBackup & { readonly onWarning: (warning: string) => void },
  earlier: readonly Chain[],
): Promise<readonly Chain[]> {
  const { fs, store, snapshot, onWarning, manifest: live } = backup;
  const isDoubtful = ({ manifest }: Chain): boolean =>
    manifest.imported?.is_id_derived === true && manifest.clusterId !== live.clusterId;
  if (!earlier.some(isDoubtful)) return earlier;
  const { memberIds } = await clusterOfSnapshot(fs, snapshot);
  const corrections = new Map<string, Partial<Manifest>>();
  for (const { manifest } of (await readInventory(store)).chains.filter(isDoubtful)) {
    if (manifest.imported === undefined || !memberIds.includes(manifest.memberId)) continue;
    const fields = {
      clusterId: live.clusterId,
      imported: { dated_by: manifest.imported.dated_by },
    };
    try {
      await amendManifest(store, manifest.name, fields);
      corrections.set(manifest.name, fields);
    } catch (error) {
      if (!(error instanceof StoreError || error instanceof ManifestError)) throw error;
      onWarning(`the imported backup ${manifest.name} keeps a wrong cluster id: ${error.message}`);
    }
  }
  return earlier.map((chain) => ({
    ...chain,
    manifest: { ...chain.manifest, ...corrections.get(chain.manifest.name) },
  }));
}
