import { type KeyText, writeKeyText } from '../../../base/bytes.js';
import { hashOf } from '../../../base/value-hash.js';
import {
  createRevisionOf,
  leaseOf,
  valueBytesOf,
  versionOf,
} from '../../../protocol/proto/hot/key-value.js';
import type { Row } from '../../../storage/backend/backend.js';
import {
  isTombstoneKey,
  mainRevisionOf,
  subRevisionOf,
} from '../../../storage/mvcc/revision-key.js';

/*
 * A database is sorted by revision, so listing or comparing its keys means sorting its rows by key,
 * in a temporary file (`key-runs.ts`). Values would make that file as large as the database. This
 * file defines the short form of a row that is sorted instead, and its record in the temporary
 * file.
 */

/**
 * Size of a record header. Its fields, with their sizes in bytes, are: hash (32), revisions and
 * version (4 × 8), lease (8), value length (4), deleted flag (1), key length (4). The key follows
 * the header.
 */
const HEADER_BYTES = 32 + 32 + 8 + 4 + 1 + 4;
const HASH_BYTES = 32;
const KEY_LENGTH_AT = HEADER_BYTES - 4;

/** A row of the bucket `key`, with the hash of its value instead of the value. */
export interface KeyRow {
  readonly key: KeyText;
  readonly createRevision: number;
  readonly modRevision: number;
  /** Position of the change in its transaction. */
  readonly sub: number;
  readonly version: number;
  readonly lease: bigint;
  /** SHA-256 of the value, as a Latin-1 string. */
  readonly valueHash: string;
  readonly valueBytes: number;
  readonly isDeleted: boolean;
}

/**
 * Returns the short form of a row of the bucket `key`.
 * @param key the user's key, which the caller has checked
 */
export function keyRowOf(key: KeyText, [rowKey, value]: Row): KeyRow {
  const bytes = valueBytesOf(value);
  return {
    key,
    createRevision: createRevisionOf(value),
    modRevision: mainRevisionOf(rowKey),
    sub: subRevisionOf(rowKey),
    version: versionOf(value),
    lease: leaseOf(value),
    valueHash: hashOf(bytes),
    valueBytes: bytes.length,
    isDeleted: isTombstoneKey(rowKey),
  };
}

/** Returns the length of a row's record in a temporary file. */
export function recordBytes({ key }: Pick<KeyRow, 'key'>): number {
  return HEADER_BYTES + key.length;
}

/** Writes the record of a row to `target`, and returns the position after it. */
export function writeRecord(target: Buffer, start: number, row: KeyRow): number {
  let at = start + writeKeyText(target, row.valueHash, start);
  at = target.writeDoubleLE(row.createRevision, at);
  at = target.writeDoubleLE(row.modRevision, at);
  at = target.writeDoubleLE(row.sub, at);
  at = target.writeDoubleLE(row.version, at);
  at = target.writeBigInt64LE(row.lease, at);
  at = target.writeUInt32LE(row.valueBytes, at);
  at = target.writeUInt8(row.isDeleted ? 1 : 0, at);
  at = target.writeUInt32LE(row.key.length, at);
  return at + writeKeyText(target, row.key, at);
}

/** Returns the length of the record at `start`, or undefined if it is not complete. */
export function recordLengthAt(source: Buffer, start: number): number | undefined {
  if (source.length - start < HEADER_BYTES) return undefined;
  const bytes = HEADER_BYTES + source.readUInt32LE(start + KEY_LENGTH_AT);
  return source.length - start < bytes ? undefined : bytes;
}

/** Reads the record at `start`, which must be complete. */
export function readRecord(source: Buffer, start: number, bytes: number): KeyRow {
  const at = start + HASH_BYTES;
  return {
    valueHash: source.toString('latin1', start, at),
    createRevision: source.readDoubleLE(at),
    modRevision: source.readDoubleLE(at + 8),
    sub: source.readDoubleLE(at + 16),
    version: source.readDoubleLE(at + 24),
    lease: source.readBigInt64LE(at + 32),
    valueBytes: source.readUInt32LE(at + 40),
    isDeleted: source.readUInt8(at + 44) === 1,
    key: source.toString('latin1', start + HEADER_BYTES, start + bytes),
  };
}
