import { realPathOf } from '../../../base/platform/files/ownership.js';
import { requireNoShortfall, type Shortfall, ShortfallError } from '../../../base/shortfall.js';
import { ToolError } from '../../../base/tool-error.js';
import { BackupKeyError } from '../../encryption/encryption-keys.js';
import { isUrl } from '../../stores/open-store.js';
import { backupError } from '../backup-error.js';
import { readInventory } from '../inventory.js';
import { clustersOf } from '../timelines/clusters.js';
import { type FolderSettings, openSnapshotFolder } from './snapshot-folder.js';

/**
 * The work of `backup run --from FOLDER`: has each snapshot stored, oldest first. A file that cannot
 * be stored does not keep the others out.
 * @param to the store
 * @param importFile gets the path, and the time of the file as far as the order allows it
 * @throws ShortfallError at the end, if a file is not stored; at once, the errors of the store
 */
export async function importFolder(
  { folder, to }: { readonly folder: string; readonly to: string },
  settings: FolderSettings,
  importFile: (path: string, modifiedMillis: number) => Promise<unknown>,
): Promise<void> {
  if (!isUrl(to) && (await realPathOf(to)) === (await realPathOf(folder))) {
    // It would be a store from then on, in which the other tool's new snapshots are not read.
    const hint = 'give the store a directory of its own';
    throw new ToolError('invalid-argument', `--to names the folder ${folder} itself`, { hint });
  }
  const store = await openSnapshotFolder(folder, settings);
  const { entries, chains } = await readInventory(store);
  if (entries.length === 0) throw new ToolError('failed', `there are no snapshots in ${folder}`);
  const clusters = clustersOf(chains);
  if (clusters.length > 1) {
    const newest = clusters.map((cluster) => cluster.at(-1)?.manifest.name).join(', ');
    const message = `${folder} has snapshots of ${clusters.length} clusters, whose newest are ${newest}; nothing was stored`;
    const hint = 'give each cluster a folder and a store of its own';
    throw new ToolError('invalid-argument', message, { hint });
  }
  const shortfalls: Shortfall[] = [];
  for (const { file, manifest } of entries) {
    const path = store.locate(file);
    const skip = (reason: string, hint?: string): void =>
      void shortfalls.push({ kind: 'not-written', text: `${path} is not stored: ${reason}`, hint });
    if (manifest instanceof Error) {
      skip(manifest.refusal instanceof BackupKeyError ? 'it is encrypted' : manifest.message);
      continue;
    }
    try {
      await importFile(path, Date.parse(manifest.startedAt));
    } catch (thrown) {
      const error = backupError(thrown);
      if (error instanceof ShortfallError) shortfalls.push(...error.shortfalls);
      else if (error instanceof ToolError && error.kind === 'failed')
        skip(error.message, error.hint);
      else throw error;
    }
  }
  requireNoShortfall(shortfalls);
}
