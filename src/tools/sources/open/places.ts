import type { RecoveryTarget } from '../../../base/recovery-target.js';
import type { TimeEvidence } from '../../../base/time-span.js';
import { ToolError } from '../../../base/tool-error.js';
import { backupError } from '../../backup/backup-error.js';
import type { StoreReader } from '../../backup/reading/store-reader.js';
import { type ExtentGroup, extentOf, extentsUpTo, type Place } from '../history/extent.js';
import { JoinedHistory } from '../history/joined-history.js';
import { storedExtents } from '../history/stored-extents.js';
import { StoredLineage } from '../history/stored-lineage.js';
import { type KeySource, keyAt, type SourceRange, type TimesRequest } from '../source.js';

/*
 * Opens the places of a joined history, and returns their extents (see `history/extent.ts`). A
 * store has one or two for each backup. Any other source is a single extent.
 */

/**
 * Returns the extents of one timeline of a store, to which those of its ancestors can be added.
 * @throws ToolError, StoreError
 */
export async function extentsOfStore(
  store: StoreReader,
  state: RecoveryTarget,
  clusterId: bigint | undefined,
): Promise<ExtentGroup> {
  return new StoredLineage(store, await store.openHistory(state, clusterId));
}

/**
 * Opens a state of a store for reading one key, as `get KEY --from STORE` does.
 *
 * It chooses the same backup and revision as a restore would, but looks the key up with the
 * indexes, and rebuilds no database. It returns undefined if a file that the key needs cannot be
 * read. The caller then rebuilds the state, which also tries other backups, and says what else the
 * user can do.
 * @param scope the only key that will be read
 * @throws ToolError if the store does not have the state; StoreError
 */
export async function openStoredKey(
  store: StoreReader,
  state: RecoveryTarget,
  scope: SourceRange,
): Promise<KeySource | undefined> {
  const chosen = await store.openState(state);
  if (chosen === undefined) return undefined;
  const name = store.location;
  const group = storedExtents(chosen);
  const open = async () => ({ ...group, extents: extentsUpTo(group.extents, chosen.revision) });
  const places: Place[] = [{ name, role: 'named', open }];
  const history = await JoinedHistory.open({ name, cluster: undefined, places, scope });
  try {
    // This trial read shows whether the needed files can be read. What it fetches is cached, so the
    // caller's own read of the key fetches nothing.
    await keyAt(history, scope.key, chosen.revision);
  } catch (error) {
    await history.close();
    if (backupError(error) instanceof ToolError) return undefined;
    throw error;
  }
  chosen.announce();
  return history;
}

/** Returns a file, a data directory or another member as one extent. */
export async function extentsOfSource(
  source: KeySource,
  close: () => Promise<void>,
): Promise<ExtentGroup> {
  return {
    extents: [await extentOf(source)],
    shortfalls: [],
    async *times(request) {
      yield* source.times(await source.revisions(), request);
    },
    close,
  };
}

/**
 * Returns what a store tells about the times in a state that was unpacked from one of its backups.
 */
export async function timesOfBackup(
  store: StoreReader,
  backup: string,
  request: TimesRequest,
): Promise<TimeEvidence | undefined> {
  const chains = store.openUpTo(backup);
  if (chains === undefined) return undefined;
  const group = storedExtents(chains);
  try {
    // Only the first evidence is taken, which has the times that the store has recorded. The later
    // ones are estimates from Kubernetes' Leases, which the caller finds in the unpacked state too.
    for await (const evidence of group.times({ listed: {}, ...request })) return evidence;
    return undefined;
  } finally {
    await group.close();
  }
}
