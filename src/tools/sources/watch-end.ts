import type { WatchUpdate } from '../../client/watcher.js';

/** etcd sends the events of at most this many old revisions in one response. */
const BATCH_REVISIONS = 1000;

/**
 * For each minor version of etcd 3, the first patch release that does not report progress too
 * early.
 */
const FIXED_IN: ReadonlyMap<number, number> = new Map([
  [4, 25],
  [5, 8],
]);

/**
 * Returns whether a server reports the progress of a watch only after it has sent all old events.
 * Releases before 3.4.25 and 3.5.8 report progress immediately.
 */
export function reportsProgressInOrder(version: string): boolean {
  const [major = 0, minor = 0, patch = 0] = version.split(/[.-]/).map(Number);
  if (major !== 3) return major > 3;
  return minor > 5 || patch >= (FIXED_IN.get(minor) ?? Number.POSITIVE_INFINITY);
}

/**
 * How a member shows that it has sent all old events: by its answer to a progress request, by a
 * response that is not full, or in no way that is known.
 */
export type EndSignal = 'progress' | 'short-batch' | 'none';

export function endSignalOf(version: string): EndSignal {
  if (reportsProgressInOrder(version)) return 'progress';
  return /^3\.[2-5]\.\d/.test(version) ? 'short-batch' : 'none';
}

/** Returns the revision up to which an update proves that all events have arrived, or 0. */
export function provenRevision(
  { events, header }: Pick<WatchUpdate, 'events' | 'header'>,
  signal: EndSignal,
): number {
  const current = header?.revision ?? 0;
  // All events of a revision arrive in one update.
  const last = events.at(-1)?.kv?.modRevision;
  if (last === undefined) return signal === 'progress' ? current : 0;
  if (signal !== 'short-batch') return last;
  const revisions = new Set(events.map(({ kv }) => kv?.modRevision));
  return revisions.size < BATCH_REVISIONS ? Math.max(last, current) : last;
}
