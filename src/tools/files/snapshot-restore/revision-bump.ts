/*
 * A restore takes a cluster back to an earlier revision, but clients such as the Kubernetes API
 * server remember the later ones, and would keep outdated caches. `backup restore --for kubernetes`
 * therefore raises ("bumps") the revision above all that they can have seen. This file says by how
 * much.
 */

/**
 * Bumps are rounded up to a multiple of this. The bump grows with the age of the backup, and
 * without rounding, members that are restored minutes apart would get different revisions.
 */
const STEP = 1_000_000_000;
/**
 * Upper bound on a cluster's sustained writes per second. etcd's documentation assumes the same
 * number.
 */
const WRITES_PER_SECOND = 1500;

/**
 * Returns how much to add to the revision of a restored cluster, so that it exceeds every revision
 * that a client may have seen.
 * @param missed number of revisions that are known to have followed the restored one
 * @param ageMillis how long the cluster may have kept running after the last known revision
 */
export function safeRevisionBump(missed: number, ageMillis: number): number {
  const unknown = (Math.max(0, ageMillis) / 1000) * WRITES_PER_SECOND;
  return STEP * Math.max(1, Math.ceil((missed + unknown) / STEP));
}
