import type { KeySource, SourceRange } from '../source.js';
import { backupsAt, listingOf, openSource, type SourceOptions, unpacking } from './open-source.js';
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
  const earlier = await unpacking(options, (settings) => listed.abandonedTimelines(settings));
  for (const number of earlier.slice(0, MAX_ABANDONED_TIMELINES)) {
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
  return (await needsUnpacking(location)) && (await listingOf(location)).kind !== 'snapshot';
}

/**
 * Returns the revision of the latest full backup at a location. Any later revision of that store
 * comes from its stored changes. Returns infinity if the location has no manifests.
 * @throws ToolError
 */
export async function lastBackupRevision(location: string): Promise<number> {
  if (!(await needsUnpacking(location))) return Infinity;
  return (await listingOf(location)).lastBackupRevision();
}
