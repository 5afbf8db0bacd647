import { withTimelines } from '../../backup/restore/recovered-snapshot.js';
import { backupTargets } from '../../backup/stores/backup-location.js';
import { earlierTimelines } from '../../backup/timelines.js';
import type { KeySource, SourceRange } from '../source.js';
import { backupsAt, openSource, type SourceOptions, unpacking } from './open-source.js';
import { needsUnpacking } from './source-kind.js';

/* Answers questions about a whole store, whereas `open-source.ts` opens one source. */

/** At most this many timelines are searched for keys, because each costs a full backup. */
const MAX_ABANDONED_TIMELINES = 5;

/** A timeline that a restore or a reset has left. */
export interface AbandonedTimeline {
  readonly number: number;
  readonly source: KeySource;
}

/**
 * Yields the timelines of a store before its latest one, newest first. Each is closed when the
 * caller asks for the next. Yields none if the location is not a store of backups.
 * @throws ToolError
 */
export async function* abandonedTimelines(
  location: string,
  options: SourceOptions,
  scope: SourceRange,
): AsyncGenerator<AbandonedTimeline> {
  const listed = await backupsAt(location);
  if (listed === undefined) return;
  const [first] = await unpacking(options, (settings) => withTimelines(listed, settings));
  const timelines = first?.inventory?.timelines ?? [];
  const latest = timelines.at(-1);
  const earlier = latest === undefined ? [] : earlierTimelines(timelines, latest);
  for (const { number } of earlier.slice(0, MAX_ABANDONED_TIMELINES)) {
    const state = { timeline: number };
    const opened = await openSource({ ...options, location, state, readsChanges: true });
    try {
      yield { number, source: await opened.keys({ scope }) };
    } finally {
      await opened.close();
    }
  }
}

/**
 * Whether a location has backups with manifests. The manifests have times, so a time that the user
 * names can then choose the backup to read. For other sources, the caller must first turn the time
 * into a revision.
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
  const [{ inventory, isNamed, manifest } = {}] = targets;
  const chains = isNamed
    ? inventory?.chains.filter((chain) => chain.manifest === manifest)
    : inventory?.timelines.at(-1)?.chains;
  const revisions = (chains ?? []).map((chain) => chain.manifest.revision);
  return revisions.length === 0 ? Infinity : Math.max(...revisions);
}
