import type { LogOutline } from './log-outline.js';

/*
 * Answers questions about which entries a log has, from its outline and without reading the log
 * again. The tools that compare a log with a database use these to see whether the two fit
 * together.
 */

/** Returns the term of an entry, or undefined if the log has no sound entry with that index. */
export function termAt({ runs }: LogOutline, index: number): number | undefined {
  const run = runs.find(({ firstIndex, lastIndex }) => firstIndex <= index && index <= lastIndex);
  return run?.isVerified === true ? run.term : undefined;
}

/**
 * Whether a restore may have written this entry, whose term is then 1. Up to etcd 3.5, a restore
 * leaves the old cluster's members in the database, so the list of a database that ends with such an
 * entry proves nothing.
 */
export function mayBeOfRestore(outline: LogOutline, index: number): boolean {
  return termAt(outline, index) === 1;
}

/**
 * Returns how far the log continues after `index` without a missing or unverified entry. If the
 * very next entry is missing, that is `index` itself.
 */
export function lastSoundIndex({ runs }: LogOutline, index: number): number {
  let last = index;
  for (const { firstIndex, lastIndex, isVerified } of runs) {
    if (isVerified && firstIndex <= last + 1) last = Math.max(last, lastIndex);
  }
  return last;
}

/**
 * Returns the index at which the log ends: that of its last entry, or of a later snapshot that the
 * leader has sent in place of entries.
 */
export function endOf({ lastIndex, snapshots }: LogOutline): number {
  return snapshots.reduce((end, { index }) => Math.max(end, index), lastIndex);
}

/** Returns the snapshots from which a member may start, oldest first. */
export function committedSnapshots({ snapshots, hardState }: LogOutline): LogOutline['snapshots'] {
  return snapshots
    .filter(({ index }) => index > 0 && index <= hardState.commit)
    .toSorted((one, other) => one.index - other.index);
}

/**
 * If the log was created by restoring a snapshot, returns the index of the last entry that the
 * restore wrote. Only a restore records a snapshot of term 1, because the first elected leader has
 * term 2.
 */
export function restoreOf({ snapshots }: LogOutline): number | undefined {
  return snapshots.find(({ index, term }) => index > 0 && term === 1)?.index;
}
