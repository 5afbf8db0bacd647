import { type KeyText, keyText } from '../../base/bytes.js';
import { FROM_KEY, ONE_KEY } from '../../base/key-range.js';
import type { SourceRange } from './source.js';

/** A range of keys with start <= key < end. Without an end it contains all keys from `start` on. */
export interface RangeBounds {
  readonly start: KeyText;
  readonly end: KeyText | undefined;
}

export function boundsOf({ key, rangeEnd }: SourceRange): RangeBounds {
  const start = keyText(key);
  const end = keyText(rangeEnd);
  if (end === ONE_KEY) return { start, end: `${start}\0` };
  return { start, end: end === FROM_KEY ? undefined : end };
}

export function isWithin(key: KeyText, { start, end }: RangeBounds): boolean {
  return key >= start && (end === undefined || key < end);
}
