import {
  BufferView,
  EMPTY_BYTES,
  type KeyText,
  keyTextOf,
  writeKeyText,
} from '../../../base/bytes.js';
import { DecodeError } from '../decode-error.js';
import type { KeyValue } from '../gen/mvccpb/kv.js';
import {
  bytesFieldSize,
  numberFieldSize,
  optionalBigintFieldSize,
  optionalBytesFieldSize,
  optionalNumberFieldSize,
  writeLengthPrefix,
  writeNumberField,
  writeOptionalBigintField,
  writeOptionalBytesField,
  writeOptionalNumberField,
} from '../wire/fields.js';
import { BinaryReader } from '../wire/reader.js';

/** Field numbers of mvccpb.KeyValue. */
const KEY = 1;
const CREATE_REVISION = 2;
const MOD_REVISION = 3;
const VERSION = 4;
const VALUE = 5;
const LEASE = 6;

/** Returns the length of {@link encodeKeyValue}'s result, if the value had `valueBytes`. */
export function keyValueSize(keyValue: KeyValue, valueBytes: number): number {
  return (
    optionalBytesFieldSize(keyValue.key.length) +
    optionalNumberFieldSize(keyValue.createRevision) +
    optionalNumberFieldSize(keyValue.modRevision) +
    optionalNumberFieldSize(keyValue.version) +
    optionalBytesFieldSize(valueBytes) +
    optionalBigintFieldSize(keyValue.lease)
  );
}

/**
 * Encodes a KeyValue for the bucket `key`. The bytes must be identical to those of etcd, because
 * HashKV compares them between members.
 */
export function encodeKeyValue(
  keyValue: KeyValue,
  allocate: (size: number) => Buffer = Buffer.allocUnsafe,
): Buffer {
  const { key, createRevision, modRevision, version, value, lease } = keyValue;
  const buffer = allocate(keyValueSize(keyValue, value.length));
  let offset = writeOptionalBytesField(buffer, 0, KEY, key);
  offset = writeOptionalNumberField(buffer, offset, CREATE_REVISION, createRevision);
  offset = writeOptionalNumberField(buffer, offset, MOD_REVISION, modRevision);
  offset = writeOptionalNumberField(buffer, offset, VERSION, version);
  offset = writeOptionalBytesField(buffer, offset, VALUE, value);
  writeOptionalBigintField(buffer, offset, LEASE, lease);
  return buffer;
}

/** Encodes the KeyValue stored for a deletion. It contains only the key. */
export function encodeTombstone(key: Uint8Array | KeyText): Buffer {
  if (typeof key === 'string') return encodeTombstones([key])[0] as Buffer;
  const buffer = Buffer.allocUnsafe(optionalBytesFieldSize(key.length));
  writeOptionalBytesField(buffer, 0, KEY, key);
  return buffer;
}

/** Like {@link encodeTombstone} for several keys. The results share their memory. */
export function encodeTombstones(keys: readonly KeyText[]): Buffer[] {
  let size = 0;
  for (const { length } of keys) size += optionalBytesFieldSize(length);
  const buffer = Buffer.allocUnsafe(size);
  const { buffer: memory, byteOffset } = buffer;
  let end = 0;
  return keys.map((key) => {
    const start = end;
    if (key !== '') {
      end = writeLengthPrefix(buffer, start, KEY, key.length);
      end += writeKeyText(buffer, key, end);
    }
    return new BufferView(memory, byteOffset + start, end - start);
  });
}

/** The KeyValue of a DELETE event: the key and the revision of the deletion. */
export interface DeletedKey {
  readonly key: KeyText;
  readonly modRevision: number;
}

export function deletedKeyValueSize({ key, modRevision }: DeletedKey): number {
  return optionalBytesFieldSize(key.length) + numberFieldSize(modRevision);
}

/** Returns the offset after the KeyValue. */
export function writeDeletedKeyValue(buffer: Buffer, start: number, deleted: DeletedKey): number {
  const { key, modRevision } = deleted;
  const offset = key === '' ? start : writeLengthPrefix(buffer, start, KEY, key.length);
  return writeNumberField(
    buffer,
    offset + writeKeyText(buffer, key, offset),
    MOD_REVISION,
    modRevision,
  );
}

export function encodeDeletedKeyValue(deleted: DeletedKey): Buffer {
  const buffer = Buffer.allocUnsafe(deletedKeyValueSize(deleted));
  writeDeletedKeyValue(buffer, 0, deleted);
  return buffer;
}

/*
 * The following functions read single fields of a stored KeyValue. All encoders write the fields in
 * ascending order and at most once, so the search ends at the first higher field number. The
 * functions throw DecodeError if the bytes are malformed.
 */

/** Returns a reader positioned at the value of a field, or undefined if the field is missing. */
function seek(bytes: Uint8Array, tag: number): BinaryReader | undefined {
  const reader = new BinaryReader(bytes);
  while (reader.pos < reader.len) {
    const found = reader.tag();
    if (found === tag) return reader;
    if (found > tag) return undefined;
    reader.skip(found);
  }
  return undefined;
}

/** The expected tags of the fields 1 to 6. */
const TAGS: ReadonlySet<number> = new Set([
  (KEY << 3) | 2,
  CREATE_REVISION << 3,
  MOD_REVISION << 3,
  VERSION << 3,
  (VALUE << 3) | 2,
  LEASE << 3,
]);

/**
 * Returns the key as a view of `bytes`, after checking the whole message. Use it for rows that may
 * be damaged.
 *
 * @throws DecodeError
 */
export function keyOfChecked(bytes: Uint8Array): Buffer {
  const reader = new BinaryReader(bytes);
  let key: Buffer = EMPTY_BYTES;
  while (reader.pos < reader.len) {
    const start = reader.pos;
    const tag = reader.tag();
    if (tag === ((KEY << 3) | 2)) {
      key = reader.bytes();
      continue;
    }
    if (tag >>> 3 <= LEASE && !TAGS.has(tag)) throw new DecodeError('wrong wire type', start);
    reader.skip(tag);
  }
  return key;
}

/**
 * Checks the KeyValue in `bytes[start, end)` and returns the length of its key, which begins at
 * `start + 2`. This is a fast path for messages in the usual form. Returns -1 for all other
 * messages, for example if the fields are in another order, the key is missing or longer than 127
 * bytes, or a number is negative. Use {@link keyOfChecked} for such messages.
 */
export function plainKeyLength(bytes: Uint8Array, start: number, end: number): number {
  const length = bytes[start + 1] as number;
  if (end - start < 2 || bytes[start] !== ((KEY << 3) | 2) || length > 0x7f) return -1;
  let at = start + 2 + length;
  if (at < end && bytes[at] === CREATE_REVISION << 3) at = varintEnd(bytes, at + 1);
  if (at < end && bytes[at] === MOD_REVISION << 3) at = varintEnd(bytes, at + 1);
  if (at < end && bytes[at] === VERSION << 3) at = varintEnd(bytes, at + 1);
  if (at < end && bytes[at] === ((VALUE << 3) | 2)) {
    const lengthAt = at + 1;
    at = varintEnd(bytes, lengthAt);
    if (at > end) return -1;
    let valueLength = 0;
    for (let index = at - 1; index >= lengthAt; index--) {
      valueLength = valueLength * 128 + ((bytes[index] as number) & 0x7f);
    }
    at += valueLength;
  }
  if (at < end && bytes[at] === LEASE << 3) at = varintEnd(bytes, at + 1);
  return at === end ? length : -1;
}

/**
 * Returns the offset after a varint of at most nine bytes. Returns infinity if the varint is longer
 * or truncated.
 */
function varintEnd(bytes: Uint8Array, start: number): number {
  for (let at = start; at < start + 9; at++) if ((bytes[at] ?? 0x80) < 0x80) return at + 1;
  return Number.POSITIVE_INFINITY;
}

/** The fields of a stored KeyValue that {@link PlainKeyValue.read} finds. */
export class PlainKeyValue {
  /** Position of the key in the encoded bytes. */
  keyStart = 0;
  keyEnd = 0;
  /** Position of the value, which is the last field. */
  valueStart = 0;
  createRevision = 0;
  version = 0;
  #at = 0;

  /**
   * Reads the KeyValue in `bytes[start, end)` without creating objects. Returns false if the
   * KeyValue is not in the usual form or has a lease. In that case, decode it with
   * {@link KeyValue}.
   */
  read(bytes: Uint8Array, start: number, end: number): boolean {
    if (bytes[start] !== ((KEY << 3) | 2)) return false;
    this.#at = start + 1;
    const length = this.#varint(bytes);
    this.keyStart = this.#at;
    this.keyEnd = this.#at + length;
    this.#at = this.keyEnd;
    this.createRevision = this.#number(bytes, CREATE_REVISION, end);
    this.#number(bytes, MOD_REVISION, end);
    this.version = this.#number(bytes, VERSION, end);
    const hasValue = this.#at < end && bytes[this.#at] === ((VALUE << 3) | 2);
    this.valueStart = end;
    if (hasValue) {
      this.#at++;
      const valueLength = this.#varint(bytes);
      this.valueStart = this.#at;
      this.#at += valueLength;
    }
    return this.#at === end;
  }

  #number(bytes: Uint8Array, field: number, end: number): number {
    if (this.#at >= end || bytes[this.#at] !== field << 3) return 0;
    this.#at++;
    return this.#varint(bytes);
  }

  /**
   * Reads a number below 2^49. Returns infinity for any other number, so that {@link read} returns
   * false.
   */
  #varint(bytes: Uint8Array): number {
    let value = 0;
    let factor = 1;
    for (let count = 0; count < 7; count++) {
      const byte = bytes[this.#at++] as number;
      if (byte < 0x80) return value + byte * factor;
      value += (byte & 0x7f) * factor;
      factor *= 128;
    }
    return Number.POSITIVE_INFINITY;
  }
}

/** Returns the key as a view of `bytes`. */
export function keyOf(bytes: Uint8Array): Buffer {
  return seek(bytes, (KEY << 3) | 2)?.bytes() ?? EMPTY_BYTES;
}

/** Returns the revision in which the key was created, or 0 for a tombstone. */
export function createRevisionOf(bytes: Uint8Array): number {
  return seek(bytes, CREATE_REVISION << 3)?.int64Saturated() ?? 0;
}

/**
 * Returns the number of puts since the key was created, including the put that created it, or 0 for
 * a tombstone.
 */
export function versionOf(bytes: Uint8Array): number {
  return seek(bytes, VERSION << 3)?.int64Saturated() ?? 0;
}

/** Returns the value as a view of `bytes`. */
export function valueBytesOf(bytes: Uint8Array): Buffer {
  return seek(bytes, (VALUE << 3) | 2)?.bytes() ?? EMPTY_BYTES;
}

/** Returns the lease of the key, or 0n if it has none. */
export function leaseOf(bytes: Uint8Array): bigint {
  return seek(bytes, LEASE << 3)?.int64() ?? 0n;
}

const plain = new PlainKeyValue();

/** The fields of a KeyValue that the index and the lessor need. */
export interface KeyValueSummary {
  readonly key: KeyText;
  readonly createRevision: number;
  readonly version: number;
  readonly lease: bigint;
}

/** Reads several fields at once. */
export function summaryOf(bytes: Buffer): KeyValueSummary {
  if (plain.read(bytes, 0, bytes.length)) {
    const { keyStart, keyEnd, createRevision, version } = plain;
    return { key: keyTextOf(bytes, keyStart, keyEnd), createRevision, version, lease: 0n };
  }
  const key = keyOfChecked(bytes).toString('latin1');
  const [createRevision, version] = [createRevisionOf(bytes), versionOf(bytes)];
  return { key, createRevision, version, lease: leaseOf(bytes) };
}

/** Returns the KeyValue without its value, for requests with `keys_only`. The lease is kept. */
export function withoutValue(bytes: Buffer): Buffer {
  const value = valueBytesOf(bytes);
  if (value.length === 0) return bytes;
  const valueEnd = value.byteOffset - bytes.byteOffset + value.length;
  const valueStart = valueEnd - bytesFieldSize(value.length);
  return Buffer.concat([bytes.subarray(0, valueStart), bytes.subarray(valueEnd)]);
}
