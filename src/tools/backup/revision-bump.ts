/** Bumps are multiples of this, so that members that are restored one by one get the same bump. */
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
