import type { Fs } from '../../../base/platform/files/fs.js';
import { clusterId } from '../../../member/membership/identity.js';
import { rowsOf } from '../../../storage/offline/database.js';
import { withDatabase } from '../../files/database/database.js';
import { StoreError } from '../../stores/store.js';
import { amendManifest } from '../catalog.js';
import { readInventory } from '../inventory.js';
import { type Manifest, ManifestError } from '../manifest.js';
import type { Chain } from '../segments/chain.js';
import type { NewBackup } from '../timelines/continuity.js';

/*
 * A snapshot file lacks its cluster id, but lists the ids of all present and former members. Each
 * manifest names one member, which is how a file and the backups of its cluster find each other.
 */

export interface SnapshotCluster {
  /** The present members first, in hexadecimal. */
  readonly memberIds: readonly string[];
  /** The id that a cluster has if it was founded with its present members. */
  readonly derivedId: string;
  readonly version: string;
}

export async function clusterOfSnapshot(fs: Fs, snapshot: string): Promise<SnapshotCluster> {
  return withDatabase(fs, snapshot, async (database) => {
    const idsIn = async (bucket: 'members' | 'members_removed'): Promise<string[]> =>
      (await rowsOf(database, bucket))
        .map(([id]) => id.toString())
        .filter((id) => /^[0-9a-f]{1,16}$/.test(id));
    const present = await idsIn('members');
    const settings = await rowsOf(database, 'cluster');
    return {
      memberIds: [...present, ...(await idsIn('members_removed'))],
      derivedId: clusterId(present.map((id) => BigInt(`0x${id}`))).toString(16),
      version: String(settings.find(([key]) => String(key) === 'clusterVersion')?.[1] ?? ''),
    };
  });
}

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
