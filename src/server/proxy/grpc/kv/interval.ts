import { type KeyText, keyText } from '../../../../base/bytes.js';
import { FROM_KEY, ONE_KEY } from '../../../../base/key-range.js';
import type { WireRange } from '../../cluster/namespace.js';

/** A range of keys. */
export interface Interval {
  readonly start: KeyText;
  /** Exclusive; undefined: no end. */
  readonly end: KeyText | undefined;
}

/** Returns the keys that a request selects. */
export function intervalOf(range: WireRange): Interval {
  const start = keyText(range.key);
  const end = keyText(range.rangeEnd);
  if (end === ONE_KEY) return { start, end: `${start}\0` };
  return { start, end: end === FROM_KEY ? undefined : end };
}

export function isOneKey({ start, end }: Interval): boolean {
  return end === `${start}\0`;
}

export function overlap(one: Interval | undefined, other: Interval): boolean {
  if (one === undefined) return false;
  const startsBefore = other.end === undefined || one.start < other.end;
  return startsBefore && (one.end === undefined || other.start < one.end);
}
