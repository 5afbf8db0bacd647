import type { LogOutline } from './log-outline.js';

/** Returns the term of an entry, or undefined if the log has no sound entry with that index. */
export function termAt({ runs }: LogOutline, index: number): number | undefined {
  const run = runs.find(({ firstIndex, lastIndex }) => firstIndex <= index && index <= lastIndex);
  return run?.isVerified === true ? run.term : undefined;
}

/** Returns the last entry that follows `index` without a gap, or `index` if the next is missing. */
export function lastSoundIndex({ runs }: LogOutline, index: number): number {
  let last = index;
  for (const { firstIndex, lastIndex, isVerified } of runs) {
    if (isVerified && firstIndex <= last + 1) last = Math.max(last, lastIndex);
  }
  return last;
}

/** Returns the index of the last entry, or of a snapshot from the leader that no entry follows. */
export function endOf({ lastIndex, snapshots }: LogOutline): number {
  return snapshots.reduce((end, { index }) => Math.max(end, index), lastIndex);
}

/** Returns the snapshots that a start may use, oldest first. */
export function committedSnapshots({ snapshots, hardState }: LogOutline): LogOutline['snapshots'] {
  return snapshots
    .filter(({ index }) => index > 0 && index <= hardState.commit)
    .toSorted((one, other) => one.index - other.index);
}

/** Returns the entry with which a restore ended, if the log begins with one. */
export function restoreOf({ snapshots }: LogOutline): number | undefined {
  return snapshots.find(({ index, term }) => index > 0 && term === 1)?.index;
}
