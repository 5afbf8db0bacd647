/*
 * A restore takes a cluster back to an earlier revision, but clients such as the Kubernetes API
 * server remember the later ones, and would keep outdated caches. A restore of their data therefore
 * raises ("bumps") the revision above all that they can have seen. This file says by how much.
 */

/** Bumps are multiples of this, which etcd's documentation gives for a week of 1,500 writes a second. */
const STEP = 1_000_000_000;

/**
 * Returns how much to add to the revision of a restored cluster, so that it exceeds every known
 * revision by at least half a step.
 *
 * Members that are restored one after the other must get the same number. So it does not depend on
 * the clock, and changes only halfway between two steps: `missed` lies near a whole step after an
 * earlier bump, and grows while a backup follower runs.
 * @param missed number of revisions that are known to have followed the restored one
 */
export function safeRevisionBump(missed: number): number {
  return STEP * (1 + Math.round(Math.max(0, missed) / STEP));
}

/** Whether {@link safeRevisionBump} may have given this number. */
export function isSafeBump(amount: number): boolean {
  return amount > 0 && amount % STEP === 0;
}
