import { firstIndex } from '../../../base/sorted-keys.js';
import type { Bounds } from '../../../member/replay/outcomes/outcome.js';

/*
 * Sets of revisions, as lists of ranges. A salvage uses them for the revisions of which a database
 * or a backup has all rows, and for the revisions that are lost.
 */

/** Sorted ranges of revisions that neither overlap nor touch. */
export type RevisionRanges = readonly Bounds[];

/** Revision 1 is that of an empty store, and has no rows. */
export const FIRST_CHANGE = 2;

export function unionOf(ranges: readonly Bounds[]): RevisionRanges {
  const union: Bounds[] = [];
  for (const range of ranges.filter(({ low, high }) => low <= high).sort((a, b) => a.low - b.low)) {
    const last = union.at(-1);
    if (last === undefined || range.low > last.high + 1) union.push(range);
    else union[union.length - 1] = { low: last.low, high: Math.max(last.high, range.high) };
  }
  return union;
}

/** Returns the revisions up to `last` that none of the ranges has. */
export function complementOf(ranges: readonly Bounds[], last: number): RevisionRanges {
  const missing: Bounds[] = [];
  let next = FIRST_CHANGE;
  for (const { low, high } of unionOf(ranges)) {
    missing.push({ low: next, high: Math.min(low - 1, last) });
    next = Math.max(next, high + 1);
  }
  if (Number.isFinite(next)) missing.push({ low: next, high: last });
  return unionOf(missing);
}

/** Whether the ranges have every revision from `from` to `to`. */
export function includes(ranges: RevisionRanges, from: number, to = from): boolean {
  const range = ranges[firstIndex(ranges, ({ high }) => from <= high)];
  return range !== undefined && range.low <= from && to <= range.high;
}
