import { dataViewOf } from './bytes.js';

/** The Castagnoli polynomial with reversed bits. */
const POLYNOMIAL = 0x82f63b78;
const TABLE_SIZE = 256;
const TABLE_COUNT = 16;
/** For inputs of at least this length, it is faster to create a DataView and read 32-bit words. */
const WORDS_FROM_BYTES = 1024;
/** For inputs of at least this length, the native implementation is faster. */
const NATIVE_FROM_BYTES = 384;
/** Loading the native implementation takes about as long as processing this many bytes. */
const LOAD_FROM_BYTES = 2 * 1024 * 1024;

/**
 * Table 0 advances the CRC by one byte. Table k advances it by one byte followed by k zero bytes.
 * They share one array, so that V8 checks only one array in a loop.
 */
function buildTables(): Int32Array {
  const tables = new Int32Array(TABLE_COUNT * TABLE_SIZE);
  for (let byte = 0; byte < TABLE_SIZE; byte++) {
    let value = byte;
    for (let bit = 0; bit < 8; bit++) {
      value = value & 1 ? (value >>> 1) ^ POLYNOMIAL : value >>> 1;
    }
    tables[byte] = value;
  }
  for (let at = TABLE_SIZE; at < tables.length; at++) {
    const value = tables[at - TABLE_SIZE] as number;
    tables[at] = (value >>> 8) ^ (tables[value & 0xff] as number);
  }
  return tables;
}

const TABLES = buildTables();

/** A function with the same results as {@link crc32c}. */
export type Crc32c = (bytes: Uint8Array, seed: number) => number;

let native: Crc32c | undefined;
let loadNative: (() => Crc32c | undefined) | undefined;
/** The bytes of long inputs that were processed without the native implementation. */
let slowBytes = 0;

/** Sets a faster implementation for long inputs. Pass undefined to remove it. */
export function useNativeCrc32c(implementation: Crc32c | undefined): void {
  native = implementation;
  loadNative = undefined;
}

/** Names a faster implementation that is loaded only once there is enough work for it. */
export function offerNativeCrc32c(load: () => Crc32c | undefined): void {
  loadNative = load;
  slowBytes = 0;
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
  if (length >= NATIVE_FROM_BYTES && loadNative !== undefined) {
    slowBytes += length;
    if (slowBytes >= LOAD_FROM_BYTES) useNativeCrc32c(loadNative());
  }
  if (length >= NATIVE_FROM_BYTES && native !== undefined) {
    if (view !== undefined) {
      return native(new Uint8Array(view.buffer, view.byteOffset + start, length), seed >>> 0);
    }
    return native(length === bytes.length ? bytes : bytes.subarray(start, end), seed >>> 0);
  }
  const tables = TABLES;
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
      (tables[bytes[at + 7] as number] as number) ^
      (tables[0x100 + (bytes[at + 6] as number)] as number) ^
      (tables[0x200 + (bytes[at + 5] as number)] as number) ^
      (tables[0x300 + (bytes[at + 4] as number)] as number) ^
      (tables[0x400 + (crc >>> 24)] as number) ^
      (tables[0x500 + ((crc >>> 16) & 0xff)] as number) ^
      (tables[0x600 + ((crc >>> 8) & 0xff)] as number) ^
      (tables[0x700 + (crc & 0xff)] as number);
  }
  for (; at < end; at++) {
    crc = (crc >>> 8) ^ (tables[(crc ^ (bytes[at] as number)) & 0xff] as number);
  }
  return ~crc >>> 0;
}

/** Like {@link crc32c} for a short text in which each character stands for one byte. */
export function crc32cOfText(text: string, seed: number): number {
  const tables = TABLES;
  let crc = ~seed;
  let at = 0;
  for (const last = text.length - 4; at <= last; at += 4) {
    crc =
      (tables[0x300 + ((crc ^ text.charCodeAt(at)) & 0xff)] as number) ^
      (tables[0x200 + (((crc >>> 8) ^ text.charCodeAt(at + 1)) & 0xff)] as number) ^
      (tables[0x100 + (((crc >>> 16) ^ text.charCodeAt(at + 2)) & 0xff)] as number) ^
      (tables[((crc >>> 24) ^ text.charCodeAt(at + 3)) & 0xff] as number);
  }
  for (; at < text.length; at++) {
    crc = (crc >>> 8) ^ (tables[(crc ^ text.charCodeAt(at)) & 0xff] as number);
  }
  return ~crc >>> 0;
}

/**
 * Advances the CRC register over the bytes from `start` to `end`. The number of bytes must be a
 * multiple of 16.
 */
function ofWords(view: DataView, start: number, end: number, register: number): number {
  const tables = TABLES;
  let crc = register;
  for (let at = start; at < end; at += 16) {
    const a = view.getInt32(at, true) ^ crc;
    const b = view.getInt32(at + 4, true);
    const c = view.getInt32(at + 8, true);
    const d = view.getInt32(at + 12, true);
    // The terms that depend on the last step come last, so that the others need not wait for it.
    crc =
      (tables[d >>> 24] as number) ^
      (tables[0x100 + ((d >>> 16) & 0xff)] as number) ^
      (tables[0x200 + ((d >>> 8) & 0xff)] as number) ^
      (tables[0x300 + (d & 0xff)] as number) ^
      (tables[0x400 + (c >>> 24)] as number) ^
      (tables[0x500 + ((c >>> 16) & 0xff)] as number) ^
      (tables[0x600 + ((c >>> 8) & 0xff)] as number) ^
      (tables[0x700 + (c & 0xff)] as number) ^
      (tables[0x800 + (b >>> 24)] as number) ^
      (tables[0x900 + ((b >>> 16) & 0xff)] as number) ^
      (tables[0xa00 + ((b >>> 8) & 0xff)] as number) ^
      (tables[0xb00 + (b & 0xff)] as number) ^
      (tables[0xc00 + (a >>> 24)] as number) ^
      (tables[0xd00 + ((a >>> 16) & 0xff)] as number) ^
      (tables[0xe00 + ((a >>> 8) & 0xff)] as number) ^
      (tables[0xf00 + (a & 0xff)] as number);
  }
  return crc;
}
