import type { KeyText } from './bytes.js';

/**
 * The `range_end` of a request: '' selects only the key, '\0' selects all keys from `key` on, and
 * any other value is the exclusive end. A range whose end is not greater than its key is empty.
 */
export type RangeEnd = KeyText;

/** Selects only `key`. */
export const ONE_KEY: RangeEnd = '';
/** Selects `key` and all keys after it. */
export const FROM_KEY: RangeEnd = '\0';

/** {@link FROM_KEY} as bytes. */
export const FROM_KEY_END: Buffer = Buffer.from([0]);

/**
 * Returns the range end that selects all keys with a prefix: the prefix up to its last byte below
 * 0xff, with that byte increased by one. If there is no such byte, returns {@link FROM_KEY_END}.
 */
export function prefixEnd(prefix: Uint8Array): Buffer {
  for (let at = prefix.length - 1; at >= 0; at--) {
    const byte = prefix[at] ?? 0;
    if (byte < 0xff) {
      const end = Buffer.from(prefix.subarray(0, at + 1));
      end[at] = byte + 1;
      return end;
    }
  }
  return FROM_KEY_END;
}

/** Returns the fields of a request that select all keys with a prefix. */
export function prefixRange(prefix: Buffer): { readonly key: Buffer; readonly rangeEnd: Buffer } {
  // etcd refuses an empty key. The zero byte is the first key that can exist.
  return { key: prefix.length === 0 ? FROM_KEY_END : prefix, rangeEnd: prefixEnd(prefix) };
}
