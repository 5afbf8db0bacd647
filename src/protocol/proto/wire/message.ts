import type { BinaryReader } from './reader.js';
import type { BinaryWriter } from './writer.js';

/**
 * The codec of a message type. The generated files export it under the name of the message.
 * - `RangeRequest.create({ key })` sets the other fields to their defaults.
 * - `RangeRequest.encode(message).finish()` returns the bytes.
 * - `RangeRequest.decode(bytes)` throws a DecodeError if the bytes are malformed. Bytes fields are
 *   views of the input. Unknown fields, and known fields with the wrong wire type, are skipped. If
 *   a submessage occurs twice, the last one is used.
 */
export interface MessageCodec<T> {
  create(fields?: Partial<T>): T;
  encode(message: T, writer?: BinaryWriter): BinaryWriter;
  decode(input: BinaryReader | Uint8Array, length?: number): T;
}
