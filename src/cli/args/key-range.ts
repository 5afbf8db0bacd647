import { argumentBytes } from '../../base/argument-bytes.js';
import { FROM_KEY_END, prefixEnd } from '../../base/key-range.js';

/**
 * A key and the end of the range that starts there. If the end is empty, the range contains only
 * the key. If the end is a zero byte, the range contains all keys from `key` on.
 */
export interface KeyRange {
  readonly key: Buffer;
  readonly rangeEnd: Buffer;
}

/** The flags that determine the end of a range. */
export interface RangeFlags {
  readonly prefix: boolean;
  readonly 'from-key': boolean;
}

/** Returns the range selected by `<key> [range_end]`, `--prefix` and `--from-key`. */
export function keyRange(key: string, end: string | undefined, flags: RangeFlags): KeyRange {
  const bytes = argumentBytes(key);
  const open = flags.prefix || flags['from-key'];
  if (open && bytes.length === 0) return { key: FROM_KEY_END, rangeEnd: FROM_KEY_END };
  if (flags['from-key']) return { key: bytes, rangeEnd: FROM_KEY_END };
  if (flags.prefix) return { key: bytes, rangeEnd: prefixEnd(bytes) };
  return { key: bytes, rangeEnd: end === undefined ? Buffer.alloc(0) : argumentBytes(end) };
}
