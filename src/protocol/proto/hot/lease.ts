import {
  bytesFieldSize,
  optionalBigintFieldSize,
  optionalNumberFieldSize,
  writeBytesField,
  writeOptionalBigintField,
  writeOptionalNumberField,
} from '../wire/fields.js';

/** Encodes a LeaseKeepAliveResponse with an encoded header. */
export function encodeKeepAliveResponse(header: Buffer, id: bigint, ttl: number): Buffer {
  const buffer = Buffer.allocUnsafe(
    bytesFieldSize(header.length) + optionalBigintFieldSize(id) + optionalNumberFieldSize(ttl),
  );
  const offset = writeOptionalBigintField(buffer, writeBytesField(buffer, 0, 1, header), 2, id);
  writeOptionalNumberField(buffer, offset, 3, ttl);
  return buffer;
}
