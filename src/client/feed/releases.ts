/** What the watches of a release of etcd can be trusted with. */

import { isOfSeries, parseRelease } from '../../base/release.js';

/** The first patch releases of 3.4 and 3.5 with a fix. Later minor releases always have it. */
function hasFix(version: string, fixedIn: Readonly<Record<number, number>>): boolean {
  const { major = 0, minor = 0, patch = 0 } = parseRelease(version) ?? {};
  if (major !== 3) return major > 3;
  return minor > 5 || patch >= (fixedIn[minor] ?? Number.POSITIVE_INFINITY);
}

/**
 * Whether a server answers a progress request only after it has sent all old events. Periodic
 * notifications are in order in every release.
 */
export function reportsProgressInOrder(version: string): boolean {
  return hasFix(version, { 4: 25, 5: 8 });
}

/**
 * Whether a watch that begins at the very revision of a compaction gets its deletions. 3.4.34 and
 * 3.5.16 keep them, but can still lose them after a restart.
 */
export function keepsCompactedDeletions(version: string): boolean {
  return hasFix(version, { 4: 36, 5: 18 });
}

/**
 * How a member shows that it has sent all old events: by its answer to a progress request, by a
 * response that is not full, or in no way that is known.
 */
export type EndSignal = 'progress' | 'short-batch' | 'none';

export function endSignalOf(version: string): EndSignal {
  if (reportsProgressInOrder(version)) return 'progress';
  const hasPatch = parseRelease(version)?.patch !== undefined;
  return hasPatch && isOfSeries(version, '3.2', '3.5') ? 'short-batch' : 'none';
}
