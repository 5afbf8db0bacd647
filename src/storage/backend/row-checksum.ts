import { type KeyText, setUint32Le, writeBytes } from '../../base/bytes.js';
import { crc32c, crc32cOfText, crc32cRange } from '../../base/crc32c.js';
import { reseedCrc32c } from '../../base/crc32c-shift.js';
import { type Bucket, mapBuckets } from './backend.js';

/*
 * In format 2, every stored value is followed by its row's checksum: the CRC-32C of the bucket's
 * name, the key's length (2 bytes), the key and the value. Both numbers are little-endian.
 */

export const CHECKSUM_BYTES = 4;
/** As a seed and as a result, this stands for a CRC register of zero. */
export const ZERO_REGISTER = 0xffff_ffff;

/** A value of this length would get its own memory anyway, so leaving room costs nothing. */
const ROOM_FROM_BYTES = 8 * 1024;

/** For each bucket and length of a key, the CRC of the bytes that precede the key. */
const SEEDS = mapBuckets((): number[] => []);
/** The values from {@link allocateValue} that are followed by unused bytes. */
const withRoom = new WeakSet<Buffer>();

/** Returns the CRC of everything that precedes a key of this length. */
export function seedOf(bucket: Bucket, keyLength: number): number {
  const seeds = SEEDS[bucket];
  let seed = seeds[keyLength];
  if (seed === undefined) {
    seed = crc32c(Buffer.of(keyLength & 0xff, keyLength >> 8), crc32c(Buffer.from(bucket))) | 0;
    seeds[keyLength] = seed;
  }
  return seed;
}

/** Returns the CRC of everything that precedes the value. */
export function keyChecksum(bucket: Bucket, key: Uint8Array | KeyText): number {
  const seed = seedOf(bucket, key.length);
  if (typeof key !== 'string') return crc32c(key, seed);
  return crc32cOfText(key, seed);
}

/** Returns the checksum that is stored at `at`, as a signed number. */
export function checksumAt(bytes: Uint8Array, at: number): number {
  return (
    (bytes[at] as number) |
    ((bytes[at + 1] as number) << 8) |
    ((bytes[at + 2] as number) << 16) |
    ((bytes[at + 3] as number) << 24)
  );
}

/**
 * Continues a CRC-32C over a verified row of the bucket `key` (see `RowVisitor`). It reads only the
 * checksum that follows the row.
 */
export function continueCrc(
  crc: number,
  source: Buffer,
  keyAt: number,
  valueAt: number,
  end: number,
): number {
  return reseedCrc32c(checksumAt(source, end), end - keyAt, seedOf('key', valueAt - keyAt), crc);
}

/** Writes the checksum of `bytes[start, end)` to `end`. `seed` is from {@link keyChecksum}. */
export function writeChecksum(
  bytes: Buffer,
  start: number,
  end: number,
  seed: number,
  view?: DataView,
): void {
  setUint32Le(bytes, end, crc32cRange(bytes, start, end, seed, view));
}

/** Whether `bytes[start, end)` ends with the checksum of its other bytes. */
export function endsWithChecksum(
  bytes: Uint8Array,
  start: number,
  end: number,
  seed: number,
): boolean {
  const at = end - CHECKSUM_BYTES;
  return at >= start && (crc32cRange(bytes, start, at, seed) | 0) === checksumAt(bytes, at);
}

/** Whether a stored value ends with the checksum of its row. */
export function isSoundRow(bucket: Bucket, key: Uint8Array, stored: Uint8Array): boolean {
  return endsWithChecksum(stored, 0, stored.length, keyChecksum(bucket, key));
}

/** Returns the value of a stored value, without a copy. */
export function withoutChecksum(stored: Buffer): Buffer {
  return stored.subarray(0, Math.max(0, stored.length - CHECKSUM_BYTES));
}

/** Allocates a value that can be stored without another copy, however large it is. */
export function allocateValue(length: number): Buffer {
  if (length < ROOM_FROM_BYTES) return Buffer.allocUnsafe(length);
  const value = Buffer.allocUnsafeSlow(length + CHECKSUM_BYTES).subarray(0, length);
  withRoom.add(value);
  return value;
}

/** Returns a value followed by its checksum. `seed` is from {@link keyChecksum}. */
export function withChecksum(value: Buffer, seed: number): Buffer {
  // The room is used only once, because the same value may be stored under another key.
  const hasRoom = value.length >= ROOM_FROM_BYTES && withRoom.delete(value);
  const length = value.length + CHECKSUM_BYTES;
  const stored = hasRoom ? Buffer.from(value.buffer, 0, length) : Buffer.allocUnsafe(length);
  if (!hasRoom) writeBytes(stored, 0, value);
  writeChecksum(stored, 0, value.length, seed);
  return stored;
}

/**
 * The number of a bucket's rows and the sum of their checksums. A row that is missing or outdated
 * has no wrong checksum, but it changes the digest.
 */
export class Digest {
  rows = 0;
  /** Modulo 2^32, as a signed number. */
  sum = 0;

  add(checksum: number): void {
    this.rows++;
    this.sum = (this.sum + checksum) | 0;
  }

  remove(checksum: number): void {
    this.rows--;
    this.sum = (this.sum - checksum) | 0;
  }

  equals(other: Digest): boolean {
    return this.rows === other.rows && this.sum === other.sum;
  }
}

export type Digests = Readonly<Record<Bucket, Digest>>;
