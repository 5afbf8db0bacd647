import { type KeyText, keyTextOf } from '../../base/bytes.js';

/**
 * Keys of the bucket `key` have the same format as in etcd (server/storage/mvcc/revision.go): the
 * main revision (8 bytes, big endian), `_`, the sub revision (8 bytes, big endian), and `t` at the
 * end if the change is a deletion.
 */

/** Length of a put's key. A tombstone's key is one byte longer. */
export const REVISION_KEY_BYTES = 17;
const SEPARATOR_OFFSET = 8;
const SUB_OFFSET = 9;
const SEPARATOR = 0x5f;
const TOMBSTONE_MARK = 0x74;
const WORD = 2 ** 32;

/** The buffer in which {@link revisionKeyText} builds keys. Its last byte never changes. */
const scratch = Buffer.alloc(REVISION_KEY_BYTES + 1, TOMBSTONE_MARK);

/** Returns the key of a change in the bucket `key`. */
export function encodeRevisionKey(main: number, sub: number, isTombstone = false): Buffer {
  const key = Buffer.allocUnsafe(isTombstone ? REVISION_KEY_BYTES + 1 : REVISION_KEY_BYTES);
  writeRevisionKey(key, main, sub);
  if (isTombstone) key[REVISION_KEY_BYTES] = TOMBSTONE_MARK;
  return key;
}

/** Like {@link encodeRevisionKey}, but returns text. */
export function revisionKeyText(main: number, sub: number, isTombstone: boolean): KeyText {
  if (isTombstone || main >= WORD || sub >= WORD) {
    writeRevisionKey(scratch, main, sub);
    return keyTextOf(scratch, 0, isTombstone ? scratch.length : REVISION_KEY_BYTES);
  }
  // Almost every put has such a key. Building it without a call into Node.js is faster.
  // biome-ignore format: one line for each part of the key
  return String.fromCharCode(
    0, 0, 0, 0, main >>> 24, (main >>> 16) & 0xff, (main >>> 8) & 0xff, main & 0xff,
    SEPARATOR,
    0, 0, 0, 0, sub >>> 24, (sub >>> 16) & 0xff, (sub >>> 8) & 0xff, sub & 0xff,
  );
}

/** Writes the key of a put at the start of `key`. */
export function writeRevisionKey(key: Buffer, main: number, sub: number): void {
  writeWords(key, 0, main);
  key[SEPARATOR_OFFSET] = SEPARATOR;
  writeWords(key, SUB_OFFSET, sub);
}

/**
 * Returns the 8-byte prefix that all keys of a revision share. It sorts before all of these keys,
 * so it is used as a range bound.
 */
export function encodeMainRevision(main: number): Buffer {
  const key = Buffer.allocUnsafe(SEPARATOR_OFFSET);
  writeWords(key, 0, main);
  return key;
}

/** @param at where the key begins in the bytes */
export function mainRevisionOf(key: Buffer, at = 0): number {
  return readWords(key, at);
}

/** @param at where the key begins in the bytes */
export function subRevisionOf(key: Buffer, at = 0): number {
  return readWords(key, at + SUB_OFFSET);
}

/** @param at offset at which the key begins; `end` is the offset at which it ends */
export function isTombstoneKey(key: Buffer, at = 0, end = key.length): boolean {
  return end - at > REVISION_KEY_BYTES && key[at + REVISION_KEY_BYTES] === TOMBSTONE_MARK;
}

function writeWords(target: Buffer, offset: number, value: number): void {
  writeWord(target, offset, Math.floor(value / WORD));
  writeWord(target, offset + 4, value);
}

/** Writes the low 32 bits. The checks of `writeUInt32BE` would take longer than the writing. */
function writeWord(target: Buffer, offset: number, value: number): void {
  target[offset] = value >>> 24;
  target[offset + 1] = value >>> 16;
  target[offset + 2] = value >>> 8;
  target[offset + 3] = value;
}

function readWords(source: Buffer, offset: number): number {
  if (offset + 8 > source.length) throw new RangeError('the key of a revision is too short');
  return readWord(source, offset) * WORD + readWord(source, offset + 4);
}

function readWord(source: Buffer, offset: number): number {
  const high = ((source[offset] as number) << 24) | ((source[offset + 1] as number) << 16);
  return (high | ((source[offset + 2] as number) << 8) | (source[offset + 3] as number)) >>> 0;
}

/** Returns whether `key` is an encoded revision: 17 bytes, or 18 for a deletion. */
export function isRevisionKey(key: Buffer): boolean {
  return isRevisionKeyAt(key, 0, key.length);
}

/** Like {@link isRevisionKey}, for `bytes[at, end)`. */
export function isRevisionKeyAt(bytes: Buffer, at: number, end: number): boolean {
  const length = isTombstoneKey(bytes, at, end) ? REVISION_KEY_BYTES + 1 : REVISION_KEY_BYTES;
  return end - at === length && bytes[at + SEPARATOR_OFFSET] === SEPARATOR;
}
