import { type KeyText, keyText } from './bytes.js';
import { FROM_KEY, ONE_KEY } from './key-range.js';

/** A range of keys with start <= key < end. Without an end it contains all keys from `start` on. */
export interface RangeBounds {
  readonly start: KeyText;
  readonly end: KeyText | undefined;
}

export function boundsOf({
  key,
  rangeEnd,
}: {
  readonly key: Buffer;
  readonly rangeEnd: Buffer;
}): RangeBounds {
  const start = keyText(key);
  const end = keyText(rangeEnd);
  if (end === ONE_KEY) return { start, end: `${start}\0` };
  return { start, end: end === FROM_KEY ? undefined : end };
}

export function isWithin(key: KeyText, { start, end }: RangeBounds): boolean {
  return key >= start && (end === undefined || key < end);
}

export function isOneKey({ start, end }: RangeBounds): boolean {
  return end?.length === start.length + 1 && end === `${start}\0`;
}

export function overlap(a: RangeBounds, b: RangeBounds): boolean {
  return (a.end === undefined || b.start < a.end) && (b.end === undefined || a.start < b.end);
}
