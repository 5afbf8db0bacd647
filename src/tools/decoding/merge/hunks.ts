import { diffArrays } from 'diff';
import type { PlainValue } from '../../../base/plain-value.js';

/** No diff is computed for lists that differ in more items than this. */
const MAX_EDITS = 2000;

/** One difference between two lists: `items` replace the items from `start` to before `end`. */
export interface Hunk<Item = PlainValue> {
  readonly start: number;
  end: number;
  items: readonly Item[];
}

/** Returns by how many items a hunk makes its list longer. */
export function growthOf({ start, end, items }: Hunk<unknown>): number {
  return items.length - (end - start);
}

/**
 * Returns the shortest diff of two lists, or undefined if it has too many edits.
 * @param old the texts by which the first list's items are compared
 * @param current those texts for the items of `to`
 */
export function shortestHunks<Item>(
  old: string[],
  current: string[],
  to: readonly Item[],
  maxEdits: number = MAX_EDITS,
): Hunk<Item>[] | undefined {
  const parts = diffArrays(old, current, { maxEditLength: maxEdits });
  if (parts === undefined) return undefined;
  const hunks: Hunk<Item>[] = [];
  let [at, target] = [0, 0];
  for (const { added, removed, count } of parts) {
    if ((added || removed) && hunks.at(-1)?.end !== at)
      hunks.push({ start: at, end: at, items: [] });
    const hunk = hunks.at(-1);
    if (hunk && removed) hunk.end += count;
    if (hunk && added) hunk.items = [...hunk.items, ...to.slice(target, target + count)];
    if (!added) at += count;
    if (!removed) target += count;
  }
  return hunks;
}
