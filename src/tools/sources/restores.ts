import { ToolError } from '../../base/tool-error.js';
import { isJoined } from './abilities.js';
import { reachBack } from './gaps.js';
import type { Restore } from './lineage.js';
import type { KeySource, RevisionSpan } from './source.js';

/*
 * A restore of the cluster begins a new timeline (`../backup/timelines/`). A joined history follows
 * one timeline back through its branch points. This file has what operations need to know of that.
 */

/** Returns the restores among some revisions of a source, oldest first, as far as it is read. */
export function restoresIn(source: KeySource, { from, to }: RevisionSpan): Restore[] {
  if (!isJoined(source)) return [];
  return source
    .restores()
    .filter(({ revision, bumpedTo = revision }) => from <= bumpedTo + 1 && revision <= to);
}

/**
 * Makes the restores from a revision on known to {@link restoresIn}. A cluster that still has all
 * its changes is read without its backups, but only those show that it was restored.
 */
export async function findRestores(source: KeySource, from: number): Promise<void> {
  if (isJoined(source) && (await source.timeline()) !== undefined) await reachBack(source, from);
}

/**
 * Returns the flag that ties a printed command to the timeline of its revisions, so that a restore
 * cannot turn it against other changes. Only backups know timelines, so the result may be empty.
 */
export async function timelineFlags(source: KeySource): Promise<string[]> {
  const timeline = isJoined(source) ? await source.timeline() : undefined;
  return timeline === undefined || timeline.mayHaveEnded ? [] : [`--timeline=${timeline.number}`];
}

/**
 * Checks that the revisions of a timeline up to `last` stand for the same changes in a cluster.
 * @throws ToolError
 */
export async function requireOnTimeline(
  cluster: KeySource,
  wanted: number,
  last: number,
): Promise<void> {
  const own = isJoined(cluster) ? await cluster.timeline() : undefined;
  if (own === undefined) {
    throw new ToolError('failed', `no backups show that the cluster is on timeline ${wanted}`, {
      hint: 'name its backups with --from or in the context; after a restore, "etcdkit backup run" records the new timeline. If it was not restored, leave out --timeline',
    });
  }
  const shared = await own.lastSharedWith(wanted);
  if (last <= shared) return;
  if (own.number === wanted) {
    const message = `the cluster seems to have been restored, so its revision ${last} may not be that of timeline ${wanted}`;
    throw new ToolError('failed', message, { hint: '"etcdkit history" lists its own changes' });
  }
  const common = shared === 0 ? 'no known revision' : `the revisions up to ${shared}`;
  throw new ToolError(
    'failed',
    `revision ${last} of timeline ${wanted} is not in the cluster's known history: the cluster is on timeline ${own.number}, which shares ${common} with it`,
    {
      hint: `a change that a restore has dropped needs no revert; "undelete" with --from BACKUPS --timeline=${wanted} restores keys from that timeline`,
    },
  );
}
