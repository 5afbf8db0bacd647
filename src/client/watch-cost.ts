/*
 * What a watch that starts in the past costs etcd. For each batch of old revisions that it sends,
 * etcd decodes all later revisions of all keys, under the lock that writes need (etcd-io/etcd 22264).
 * We call that a *scan*. The cost thus grows with the square of the revisions.
 */

/** etcd sends the events of at most this many old revisions in one response. */
export const BATCH_REVISIONS = 1000;
/** Up to this distance from the current revision, etcd decodes a revision twice on average. */
const RECENT_REVISIONS = 3 * BATCH_REVISIONS;

/** The revisions `from` to `to` of a cluster that has reached `current`. */
export interface PastSpan {
  readonly from: number;
  readonly to: number;
  readonly current: number;
}

/** Whether a watch from a revision on is cheap, whatever keys it has. */
export function isRecent({ from, current }: Omit<PastSpan, 'to'>): boolean {
  return current - from < RECENT_REVISIONS;
}

/**
 * Returns how many revisions etcd decodes in all scans for one watch.
 * @param share the share of the revisions that change a watched key
 */
export function scannedRevisions({ from, to, current }: PastSpan, share: number): number {
  const count = to - from + 1;
  const scans = Math.max(1, Math.ceil((count * share) / BATCH_REVISIONS));
  // The scans begin at even distances across the span, and each ends at the current revision.
  return scans * (current - from + 1) - (count * (scans - 1)) / 2;
}
