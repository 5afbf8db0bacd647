import { writeBytes } from '../../../base/bytes.js';
import { bigintVarintSize, varintSize, writeBigintVarint, writeVarint } from './varint.js';

/**
 * Functions that compute the size of protobuf fields and write them. Field numbers must be below
 * 16, so that the tag takes one byte. Each write function returns the offset after the field. The
 * functions do not check the buffer's length, so compute the required length with the size
 * functions first.
 */

/** Wire types: the low 3 bits of a tag. */
const VARINT = 0;
const LENGTH_DELIMITED = 2;

/** Size of a length-delimited field, which is written even if it is empty. */
export function bytesFieldSize(length: number): number {
  return 1 + varintSize(length) + length;
}

/** Size of a proto3 bytes field. An empty field is omitted. */
export function optionalBytesFieldSize(length: number): number {
  return length === 0 ? 0 : bytesFieldSize(length);
}

/** Size of a list of length-delimited fields. */
export function bytesFieldsSize(items: readonly Uint8Array[]): number {
  let size = 0;
  for (const item of items) {
    size += bytesFieldSize(item.length);
  }
  return size;
}

/** Writes the tag and the length of a length-delimited field. The caller writes the contents. */
export function writeLengthPrefix(
  buffer: Uint8Array,
  offset: number,
  field: number,
  length: number,
): number {
  buffer[offset] = (field << 3) | LENGTH_DELIMITED;
  return writeVarint(buffer, offset + 1, length);
}

/** Writes a length-delimited field, even if it is empty. */
export function writeBytesField(
  buffer: Uint8Array,
  offset: number,
  field: number,
  content: Uint8Array,
): number {
  return writeBytes(buffer, writeLengthPrefix(buffer, offset, field, content.length), content);
}

/** Writes a proto3 bytes field, unless it is empty. */
export function writeOptionalBytesField(
  buffer: Uint8Array,
  offset: number,
  field: number,
  content: Uint8Array,
): number {
  return content.length === 0 ? offset : writeBytesField(buffer, offset, field, content);
}

/** Writes a list of length-delimited fields. */
export function writeBytesFields(
  buffer: Uint8Array,
  start: number,
  field: number,
  items: readonly Uint8Array[],
): number {
  let offset = start;
  for (const item of items) {
    offset = writeBytesField(buffer, offset, field, item);
  }
  return offset;
}

/** Size of a number field, which is written even if it is zero. */
export function numberFieldSize(value: number): number {
  return 1 + varintSize(value);
}

/** Size of a proto3 number field. Zero is omitted. */
export function optionalNumberFieldSize(value: number): number {
  return value === 0 ? 0 : numberFieldSize(value);
}

/** Writes a number field, even if it is zero. */
export function writeNumberField(
  buffer: Uint8Array,
  offset: number,
  field: number,
  value: number,
): number {
  buffer[offset] = (field << 3) | VARINT;
  return writeVarint(buffer, offset + 1, value);
}

/** Writes a proto3 number field, unless it is zero. */
export function writeOptionalNumberField(
  buffer: Uint8Array,
  offset: number,
  field: number,
  value: number,
): number {
  return value === 0 ? offset : writeNumberField(buffer, offset, field, value);
}

/** Size of a 64-bit proto3 number field. Zero is omitted. */
export function optionalBigintFieldSize(value: bigint): number {
  return value === 0n ? 0 : 1 + bigintVarintSize(value);
}

/** Writes a 64-bit proto3 number field, unless it is zero. */
export function writeOptionalBigintField(
  buffer: Uint8Array,
  offset: number,
  field: number,
  value: bigint,
): number {
  if (value === 0n) return offset;
  buffer[offset] = (field << 3) | VARINT;
  return writeBigintVarint(buffer, offset + 1, value);
}

/** Size of a proto3 bool field. False is omitted. */
export function optionalFlagSize(value: boolean): number {
  return value ? 2 : 0;
}

/** Writes a proto3 bool field, unless it is false. */
export function writeOptionalFlag(
  buffer: Uint8Array,
  offset: number,
  field: number,
  value: boolean,
): number {
  if (!value) return offset;
  buffer[offset] = (field << 3) | VARINT;
  buffer[offset + 1] = 1;
  return offset + 2;
}
