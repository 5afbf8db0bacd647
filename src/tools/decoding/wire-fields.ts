import { EMPTY_BYTES } from '../../base/bytes.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import { BinaryReader } from '../../protocol/proto/wire/reader.js';

/*
 * Splits a protobuf message into its numbered fields, without a schema. Unlike an ordinary decoder
 * it does not throw on damaged bytes, but keeps what it could read, so that a damaged Kubernetes
 * object can still be shown in part.
 */

/** A raw protobuf value: an integer for a varint, and bytes for all other wire types. */
export type WireValue = bigint | Buffer;

/** Maps each field number of a message to its values. A repeated field has several values. */
export type WireFields = ReadonlyMap<number, readonly WireValue[]>;

/** Collects what is wrong with a value while it is decoded. */
export class Damage {
  readonly #start: number;
  #first: { readonly offset: number; readonly reason: string } | undefined;

  constructor(value: Buffer) {
    this.#start = value.byteOffset;
  }

  /** Records a fault in `part` of the value. Only the first fault is kept. */
  add(part: Buffer, offset: number, reason: string): void {
    this.#first ??= { offset: part.byteOffset - this.#start + offset, reason };
  }

  /** Describes the first fault: `truncated field at byte 120`. Undefined if there is none. */
  get text(): string | undefined {
    return this.#first === undefined
      ? undefined
      : `${this.#first.reason} at byte ${this.#first.offset}`;
  }
}

/**
 * Reads as many fields of a message as possible. A field that extends beyond the end of the message
 * is truncated.
 */
export function readFields(message: Buffer, damage: Damage): WireFields {
  const fields = new Map<number, WireValue[]>();
  const reader = new BinaryReader(message);
  try {
    while (reader.pos < reader.len) {
      const tag = reader.tag();
      const value = readValue(reader, tag, damage);
      const values = fields.get(tag >>> 3);
      if (values === undefined) fields.set(tag >>> 3, [value]);
      else values.push(value);
    }
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    damage.add(message, error.offset, error.reason);
  }
  return fields;
}

/** Returns the bytes of a field. As in protobuf, the last value counts, and the default is empty. */
export function lastBytes(values: readonly WireValue[] | undefined): Buffer {
  const last = values?.at(-1);
  return Buffer.isBuffer(last) ? last : EMPTY_BYTES;
}

/** @throws DecodeError */
function readValue(reader: BinaryReader, tag: number, damage: Damage): WireValue {
  // The lowest three bits are the wire type: 0 for a varint, and 2 for bytes with a length.
  if ((tag & 7) === 0) return reader.uint64();
  if ((tag & 7) !== 2) {
    const start = reader.pos;
    reader.skip(tag);
    return reader.buf.subarray(start, reader.pos);
  }
  const length = reader.uint64Saturated();
  const start = reader.pos;
  const end = Math.min(start + length, reader.len);
  if (end < start + length) damage.add(reader.buf, end, 'truncated field');
  reader.pos = end;
  return reader.buf.subarray(start, end);
}
