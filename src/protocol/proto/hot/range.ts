import { writeBytes } from '../../../base/bytes.js';
import {
  bytesFieldSize,
  bytesFieldsSize,
  optionalFlagSize,
  optionalNumberFieldSize,
  writeBytesField,
  writeBytesFields,
  writeLengthPrefix,
  writeOptionalFlag,
  writeOptionalNumberField,
} from '../wire/fields.js';
import type { MessagePieces } from '../wire/message-pieces.js';

/** Field number of the KeyValues in a RangeResponse. */
export const KEY_VALUES = 2;

/** Encodes a RangeResponse from an encoded header (undefined: none) and encoded KeyValues. */
export function encodeRangeResponse(
  header: Uint8Array | undefined,
  keyValues: readonly Uint8Array[],
  more: boolean,
  count: number,
): Buffer {
  const buffer = Buffer.allocUnsafe(rangeResponseSize(header, keyValues, more, count));
  return writeRangeResponse(buffer, 0, header, keyValues, more, count);
}

function rangeResponseSize(
  header: Uint8Array | undefined,
  keyValues: readonly Uint8Array[],
  more: boolean,
  count: number,
): number {
  return (
    (header === undefined ? 0 : bytesFieldSize(header.length)) +
    bytesFieldsSize(keyValues) +
    optionalFlagSize(more) +
    optionalNumberFieldSize(count)
  );
}

function writeRangeResponse(
  buffer: Buffer,
  start: number,
  header: Uint8Array | undefined,
  keyValues: readonly Uint8Array[],
  more: boolean,
  count: number,
): Buffer {
  let offset = header === undefined ? start : writeBytesField(buffer, start, 1, header);
  offset = writeBytesFields(buffer, offset, KEY_VALUES, keyValues);
  offset = writeOptionalFlag(buffer, offset, 3, more);
  writeOptionalNumberField(buffer, offset, 4, count);
  return buffer;
}

/** Returns the size of an encoded KeyValue of `length` bytes as a field of a RangeResponse. */
export function rangeKeyValueSize(length: number): number {
  return bytesFieldSize(length);
}

/** Writes an encoded KeyValue as a field of a RangeResponse. Returns the offset after it. */
export function writeRangeKeyValue(
  buffer: Uint8Array,
  offset: number,
  keyValue: Uint8Array,
): number {
  return writeBytesField(buffer, offset, KEY_VALUES, keyValue);
}

/**
 * Encodes the response to a request for one key. `row` is the key's KeyValue, already encoded as a
 * field of a RangeResponse.
 */
export function encodeRangeRow(header: Uint8Array, row: Uint8Array): Buffer {
  const buffer = Buffer.allocUnsafe(bytesFieldSize(header.length) + row.length + 2);
  const offset = writeBytesField(buffer, 0, 1, header);
  writeOptionalNumberField(buffer, writeBytes(buffer, offset, row), 4, 1);
  return buffer;
}

/** Appends an encoded KeyValue to a RangeResponse that is built in pieces. */
export function appendRangeKeyValue(response: MessagePieces, keyValue: Uint8Array): void {
  response.appendField(KEY_VALUES, keyValue);
}

/** Appends the trailing fields `more` and `count` to a RangeResponse that is built in pieces. */
export function appendRangeSummary(response: MessagePieces, more: boolean, count: number): void {
  response.append(encodeRangeResponse(undefined, [], more, count));
}

/** Like {@link encodeRangeResponse}, but wraps the result in a RangeStreamResponse. */
export function encodeRangeStreamResponse(
  ...fields: Parameters<typeof encodeRangeResponse>
): Buffer {
  const size = rangeResponseSize(...fields);
  const buffer = Buffer.allocUnsafe(bytesFieldSize(size));
  return writeRangeResponse(buffer, writeLengthPrefix(buffer, 0, 1, size), ...fields);
}

/** Offset of the key in a request that {@link plainKeyEnd} recognizes. */
export const PLAIN_KEY_START = 2;

/**
 * Recognizes an encoded RangeRequest that contains only a key and, optionally, the flag
 * `serializable`. This is what `etcdctl get` and most clients send. Returns the offset after the
 * key, which equals the length of the request if the flag is absent. Returns 0 for all other
 * requests.
 */
export function plainKeyEnd(request: Uint8Array): number {
  const { length } = request;
  if (length < 3 || request[0] !== 0x0a) return 0;
  const keyBytes = request[1] as number;
  const end = PLAIN_KEY_START + keyBytes;
  if (keyBytes === 0 || keyBytes >= 0x80) return 0;
  if (end === length) return end;
  const isSerializable = end + 2 === length && request[end] === 0x38 && request[end + 1] === 1;
  return isSerializable ? end : 0;
}
