/** Compares what two members have told about their keys. */

import type { HashFacts, LogPosition } from './facts.js';

/** A hash covers the history since the last compaction, so both revisions must be the same. */
export function areComparable(a: HashFacts, b: HashFacts): boolean {
  return a.revision === b.revision && a.compactRevision === b.compactRevision;
}

export function hashesDiffer(a: HashFacts, b: HashFacts): boolean {
  return areComparable(a, b) && a.hash !== b.hash;
}

/** Whether the hashes prove that all these members have the same keys. */
export function areAllEqual(hashes: readonly HashFacts[]): boolean {
  return hashes.every((a) => hashes.every((b) => areComparable(a, b) && a.hash === b.hash));
}

/**
 * Whether two members cannot have applied the same entries to the same keys. An entry raises the
 * revision by at most one, so a member is ahead by no more revisions than entries.
 */
export function positionsConflict(a: LogPosition, b: LogPosition): boolean {
  const [behind, ahead] = a.revision < b.revision ? [a, b] : [b, a];
  return ahead.revision - behind.revision > Math.max(ahead.maxIndex - behind.minIndex, 0);
}
