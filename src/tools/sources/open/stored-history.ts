import { backupTargets } from '../../backup/backup-location.js';
import { isLatest } from '../../backup/recovery-target.js';
import { storedChains, unpackPlan } from '../../backup/restore/recovered-snapshot.js';
import { historyParts, lineageOf } from '../../backup/segments/history-plan.js';
import { planWith } from '../../backup/segments/recovery-plan.js';
import type { KeySource } from '../source.js';
import { backupsAt, openSource, type SourceOptions, unpacking } from './open-source.js';
import { needsUnpacking } from './source-kind.js';

/*
 * Questions about the backups at a location that need more than one opened state: the older
 * backups, for a search that goes back in time, and what the manifests say.
 */

/**
 * Maximum number of older backups in a search. Each must be unpacked, so the search for a mistyped
 * name must not visit all backups of a year.
 */
const MAX_OLDER_BACKUPS = 30;

/**
 * Yields the backups of a directory or bucket before the latest, newest first. Each is open until
 * the next is asked for. Yields none for other sources, or if a state is chosen.
 * @throws ToolError
 */
export async function* olderBackups(
  location: string,
  options: SourceOptions,
): AsyncGenerator<KeySource> {
  const targets = isLatest(options.state ?? {}) ? await backupsAt(location) : undefined;
  const store = targets?.[0]?.store;
  if (targets === undefined || store === undefined) return;
  for (const { name, manifest } of targets) {
    if (manifest instanceof Error)
      options.onNotice?.(`Warning: the backup ${name} is left out: ${manifest.message}`);
  }
  const chains = await unpacking({}, () => storedChains(location, targets));
  const newest = chains.at(-1);
  const lineage = newest === undefined ? [] : lineageOf(chains, newest);
  const parts = historyParts(lineage, { from: 1, to: Number.POSITIVE_INFINITY });
  for (const { chain } of parts.toReversed().slice(1, 1 + MAX_OLDER_BACKUPS)) {
    const { manifest, end } = chain;
    const unpack = (directory: string) =>
      unpacking(options, (settings) =>
        unpackPlan(store, planWith(chain, end.revision), { ...settings, directory }),
      );
    const name = store.locate(manifest.file.name);
    const stored = { name, store: location, backup: manifest.name, unpack };
    const backup = await openSource({ location: stored, decryptionKeys: options.decryptionKeys });
    try {
      options.onNotice?.(`looking in the older backup ${backup.name}`);
      yield await backup.keys({ checksHash: false });
    } finally {
      await backup.close();
    }
  }
}

/**
 * Whether a location has backups with manifests, so that a time chooses which of them is read.
 * @throws ToolError
 */
export async function hasManifests(location: string): Promise<boolean> {
  if (!(await needsUnpacking(location))) return false;
  return unpacking({}, async () => (await backupTargets(location))[0]?.manifest !== undefined);
}

/**
 * Returns the revision of the latest full backup at a location. Any later revision of that store
 * comes from its stored changes. Returns infinity if the location has no manifests.
 * @throws ToolError
 */
export async function lastBackupRevision(location: string): Promise<number> {
  if (!(await needsUnpacking(location))) return Infinity;
  const targets = await unpacking({}, () => backupTargets(location));
  const revisions = targets.flatMap(({ manifest }) =>
    manifest === undefined || manifest instanceof Error ? [] : [manifest.revision],
  );
  return revisions.length === 0 ? Infinity : Math.max(...revisions);
}
