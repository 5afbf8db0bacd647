import type { KeyText } from '../../base/bytes.js';
import { FROM_KEY, type RangeEnd } from '../../base/key-range.js';

export { FROM_KEY, ONE_KEY, type RangeEnd } from '../../base/key-range.js';

/** Returns the exclusive end of a multi-key range, or undefined if the range has no end. */
export function exclusiveEnd(rangeEnd: RangeEnd): KeyText | undefined {
  return rangeEnd === FROM_KEY ? undefined : rangeEnd;
}
