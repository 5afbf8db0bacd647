import type { RecoveryTarget } from '../../../base/recovery-target.js';
import { ToolError } from '../../../base/tool-error.js';
import { backupError } from '../../backup/backup-error.js';
import { storedChains, withTimelines } from '../../backup/restore/recovered-snapshot.js';
import { choiceWarnings } from '../../backup/restore/restore-advice.js';
import { planRecovery } from '../../backup/segments/recovery-plan.js';
import type { BackupTarget } from '../../backup/stores/backup-location.js';
import type { StoreAccess } from '../history/chain-rows.js';
import { extentsUpTo } from '../history/extent.js';
import { JoinedHistory } from '../history/joined-history.js';
import { indexFilesOf, storedExtents } from '../history/stored-extents.js';
import { type KeySource, keyAt, type SourceRange } from '../source.js';

interface StoredKeyRequest extends Omit<StoreAccess, 'store'> {
  readonly location: string;
  /** The only key that will be read. */
  readonly scope: SourceRange;
  /** The revision or the time at which the key is read. */
  readonly state: RecoveryTarget;
}

/**
 * Opens a past state of a store for reading one key, as `get KEY --time T --from STORE` does.
 *
 * It chooses the same backup and revision as a restore would, but looks the key up with the
 * indexes, and rebuilds no database. It returns undefined if a file that the key needs cannot be
 * read. The caller then rebuilds the state, which also tries other backups, and says what else the
 * user can do.
 * @param listed all backups of the store
 * @throws ToolError if the store does not have the state; StoreError
 */
export async function openStoredKey(
  listed: readonly BackupTarget[],
  { location, scope, state, ...access }: StoredKeyRequest,
): Promise<KeySource | undefined> {
  const targets = await withTimelines(listed, access);
  const { store, inventory } = targets[0] ?? {};
  if (store === undefined || inventory === undefined) return undefined;
  const chains = await storedChains(location, targets, state, access);
  const { manifest, revision } = await planRecovery(store, chains, state, access.keys);
  const chosen = chains.find((chain) => chain.manifest === manifest);
  if (chosen === undefined) return undefined;

  const indexFiles = indexFilesOf(inventory.files);
  const group = storedExtents([chosen], { ...access, store, indexFiles }, scope);
  const open = async () => ({ ...group, extents: extentsUpTo(group.extents, revision) });
  const history = await JoinedHistory.open({
    name: location,
    cluster: undefined,
    places: [{ name: location, role: 'named', open }],
    scope,
  });
  try {
    // This trial read shows whether the needed files can be read. What it fetches is cached, so the
    // caller's own read of the key fetches nothing.
    await keyAt(history, scope.key, revision);
  } catch (error) {
    await history.close();
    if (backupError(error) instanceof ToolError) return undefined;
    throw error;
  }
  const choice = { store, inventory, chosen, revision, state, isNamed: false };
  for (const warning of choiceWarnings(choice)) access.onNotice?.(`Warning: ${warning}`);
  access.onNotice?.(`reading revision ${revision} of the backup ${manifest.name}`);
  return history;
}
