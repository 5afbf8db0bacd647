import type { KeyText } from './bytes.js';
import { FROM_KEY, ONE_KEY } from './key-range.js';
import { type KeyRange, KeyRangeSet } from './key-range-set.js';

/**
 * Whether the granted ranges cover the wanted range, and which granted ranges explain the answer.
 */
export interface Coverage<Range extends KeyRange> {
  readonly isCovered: boolean;
  /**
   * A single range that covers all wanted keys, if such a range exists. Otherwise all ranges that
   * overlap the wanted range.
   */
  readonly ranges: readonly Range[];
}

/**
 * Like {@link KeyRangeSet.covers}, but slower: also returns the ranges that explain the answer to a
 * user.
 */
export function coverage<Range extends KeyRange>(
  granted: readonly Range[],
  wanted: KeyRange,
): Coverage<Range> {
  const covers = (ranges: readonly Range[]): boolean =>
    new KeyRangeSet(ranges).covers(wanted.key, wanted.rangeEnd);
  const isCovered = covers(granted);
  const whole = isCovered ? granted.find((range) => covers([range])) : undefined;
  const ranges = whole === undefined ? granted.filter((range) => overlap(range, wanted)) : [whole];
  return { isCovered, ranges };
}

function overlap(one: KeyRange, other: KeyRange): boolean {
  return endsAfter(one, other.key) && endsAfter(other, one.key);
}

function endsAfter({ key: start, rangeEnd }: KeyRange, key: KeyText): boolean {
  if (rangeEnd === ONE_KEY) return start >= key;
  return rangeEnd === FROM_KEY || rangeEnd > key;
}

/** Returns the length of the longest common prefix of two keys. */
export function sharedPrefixLength(one: KeyText, other: KeyText): number {
  let length = 0;
  while (length < one.length && one[length] === other[length]) length += 1;
  return length;
}
