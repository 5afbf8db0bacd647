import { dataViewOf } from './bytes.js';

/** The Castagnoli polynomial with reversed bits. */
const POLYNOMIAL = 0x82f63b78;
const TABLE_SIZE = 256;
const TABLE_COUNT = 16;
/** For inputs of at least this length, it is faster to create a DataView and read 32-bit words. */
const WORDS_FROM_BYTES = 1024;
/** For inputs of at least this length, the native implementation is faster. */
const NATIVE_FROM_BYTES = 512;
/** The same without `subarray`, which costs as much as the native call. */
const NATIVE_WITHOUT_SUBARRAY_FROM_BYTES = 192;

/**
 * Table 0 advances the CRC by one byte. Table k advances it by one byte followed by k zero bytes.
 */
function buildTables(): Int32Array[] {
  const tables = Array.from({ length: TABLE_COUNT }, () => new Int32Array(TABLE_SIZE));
  const first = tables[0] ?? new Int32Array(TABLE_SIZE);
  for (let byte = 0; byte < TABLE_SIZE; byte++) {
    let value = byte;
    for (let bit = 0; bit < 8; bit++) {
      value = value & 1 ? (value >>> 1) ^ POLYNOMIAL : value >>> 1;
    }
    first[byte] = value;
  }
  for (let k = 1; k < TABLE_COUNT; k++) {
    const previous = tables[k - 1] ?? first;
    const table = tables[k] ?? first;
    for (let byte = 0; byte < TABLE_SIZE; byte++) {
      const value = previous[byte] ?? 0;
      table[byte] = (value >>> 8) ^ (first[value & 0xff] ?? 0);
    }
  }
  return tables;
}

type FourTables = [Int32Array, Int32Array, Int32Array, Int32Array];
const TABLES = buildTables() as [...FourTables, ...FourTables, ...FourTables, ...FourTables];
const [T0, T1, T2, T3, T4, T5, T6, T7, T8, T9, T10, T11, T12, T13, T14, T15] = TABLES;

/** A function with the same results as {@link crc32c}. */
export type Crc32c = (bytes: Uint8Array, seed: number) => number;

let native: Crc32c | undefined;

/** Sets a faster implementation for long inputs. Pass undefined to remove it. */
export function useNativeCrc32c(implementation: Crc32c | undefined): void {
  native = implementation;
}

/**
 * Returns the CRC-32C (Castagnoli) of `bytes` as an unsigned 32-bit integer. `seed` is the CRC of
 * the preceding data (0 if there is none), so `crc32c(b, crc32c(a))` is the CRC of `a` followed by
 * `b`. Each step processes 8 bytes (16 in long inputs), with a separate lookup table for each byte.
 */
export function crc32c(bytes: Uint8Array, seed = 0): number {
  return crc32cRange(bytes, 0, bytes.length, seed);
}

/**
 * Like {@link crc32c} for `bytes[start, end)`.
 * @param view a view of `bytes`, if the caller has one; it makes short inputs faster
 */
export function crc32cRange(
  bytes: Uint8Array,
  start: number,
  end: number,
  seed = 0,
  view?: DataView,
): number {
  const length = end - start;
  if (length >= NATIVE_WITHOUT_SUBARRAY_FROM_BYTES && native !== undefined) {
    if (view !== undefined) {
      return native(new Uint8Array(view.buffer, view.byteOffset + start, length), seed >>> 0);
    }
    if (length === bytes.length) return native(bytes, seed >>> 0);
    if (length >= NATIVE_FROM_BYTES) return native(bytes.subarray(start, end), seed >>> 0);
  }
  let crc = ~seed;
  let at = start;
  if (view !== undefined || end - start >= WORDS_FROM_BYTES) {
    at = end - ((end - start) % 16);
    crc = ofWords(view ?? dataViewOf(bytes), start, at, crc);
  }
  for (const last = end - 8; at <= last; at += 8) {
    crc ^=
      (bytes[at] as number) |
      ((bytes[at + 1] as number) << 8) |
      ((bytes[at + 2] as number) << 16) |
      ((bytes[at + 3] as number) << 24);
    crc =
      (T7[crc & 0xff] as number) ^
      (T6[(crc >>> 8) & 0xff] as number) ^
      (T5[(crc >>> 16) & 0xff] as number) ^
      (T4[crc >>> 24] as number) ^
      (T3[bytes[at + 4] as number] as number) ^
      (T2[bytes[at + 5] as number] as number) ^
      (T1[bytes[at + 6] as number] as number) ^
      (T0[bytes[at + 7] as number] as number);
  }
  for (; at < end; at++) {
    crc = (crc >>> 8) ^ (T0[(crc ^ (bytes[at] as number)) & 0xff] as number);
  }
  return ~crc >>> 0;
}

/**
 * Advances the CRC register over the bytes from `start` to `end`. The number of bytes must be a
 * multiple of 16.
 */
function ofWords(view: DataView, start: number, end: number, register: number): number {
  let crc = register;
  for (let at = start; at < end; at += 16) {
    const a = view.getInt32(at, true) ^ crc;
    const b = view.getInt32(at + 4, true);
    const c = view.getInt32(at + 8, true);
    const d = view.getInt32(at + 12, true);
    crc =
      (T15[a & 0xff] as number) ^
      (T14[(a >>> 8) & 0xff] as number) ^
      (T13[(a >>> 16) & 0xff] as number) ^
      (T12[a >>> 24] as number) ^
      (T11[b & 0xff] as number) ^
      (T10[(b >>> 8) & 0xff] as number) ^
      (T9[(b >>> 16) & 0xff] as number) ^
      (T8[b >>> 24] as number) ^
      (T7[c & 0xff] as number) ^
      (T6[(c >>> 8) & 0xff] as number) ^
      (T5[(c >>> 16) & 0xff] as number) ^
      (T4[c >>> 24] as number) ^
      (T3[d & 0xff] as number) ^
      (T2[(d >>> 8) & 0xff] as number) ^
      (T1[(d >>> 16) & 0xff] as number) ^
      (T0[d >>> 24] as number);
  }
  return crc;
}
