import type { KeyText } from './bytes.js';
import { FROM_KEY, ONE_KEY, type RangeEnd } from './key-range.js';
import { upperBound } from './sorted-keys.js';

/** A key and a range end, as in requests. */
export interface KeyRange {
  readonly key: KeyText;
  readonly rangeEnd: RangeEnd;
}

/** Returns the smallest key greater than `key`. */
function successor(key: KeyText): KeyText {
  return `${key}\0`;
}

/** Returns the exclusive end of a range, or undefined if it has no end. */
function endOf({ key, rangeEnd }: KeyRange): KeyText | undefined {
  if (rangeEnd === ONE_KEY) return successor(key);
  return rangeEnd === FROM_KEY ? undefined : rangeEnd;
}

/**
 * A set of keys defined by ranges. The ranges are merged into disjoint intervals, so that a check
 * is one binary search. Adjacent ranges become one interval: `[a,c)` and `[c,e)` together cover
 * `[b,d)`.
 */
export class KeyRangeSet {
  readonly #starts: KeyText[] = [];
  /**
   * The exclusive end of each interval. The last end is undefined if the last interval is
   * unbounded.
   */
  readonly #ends: (KeyText | undefined)[] = [];

  constructor(ranges: Iterable<KeyRange>) {
    const sorted = [...ranges].sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0));
    for (const range of sorted) this.#append(range.key, endOf(range));
  }

  /**
   * Whether the set contains every key of the range. An empty range, whose end is not greater than
   * its key, counts as covered if the set contains `key`, as in etcd.
   */
  covers(key: KeyText, rangeEnd: RangeEnd): boolean {
    const position = upperBound(this.#starts, key) - 1;
    if (position < 0) return false;
    const limit = this.#ends[position];
    if (limit === undefined) return true;
    return key < limit && rangeEnd !== FROM_KEY && (rangeEnd === ONE_KEY || rangeEnd <= limit);
  }

  /** Adds a range. Ranges must be added in the order of their start keys. */
  #append(start: KeyText, end: KeyText | undefined): void {
    if (end !== undefined && end <= start) return;
    const last = this.#starts.length - 1;
    if (last >= 0) {
      const limit = this.#ends[last];
      if (limit === undefined) return;
      if (start <= limit) {
        if (end === undefined || end > limit) this.#ends[last] = end;
        return;
      }
    }
    this.#starts.push(start);
    this.#ends.push(end);
  }
}
