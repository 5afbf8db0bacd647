const NUMBER_BYTES = 8;

/** Thrown if a row does not have the format of its bucket. */
export class RowFormError extends Error {}

/**
 * Decodes an 8-byte value as a number.
 * @throws RowFormError if the value has a different length
 */
export function rowNumber(value: Buffer): bigint {
  if (value.length !== NUMBER_BYTES) {
    throw new RowFormError(`a number of ${value.length} bytes instead of ${NUMBER_BYTES}`);
  }
  return value.readBigUInt64BE(0);
}

/** Encodes a number as an 8-byte value. */
export function numberRow(value: number): Buffer {
  const bytes = Buffer.alloc(NUMBER_BYTES);
  bytes.writeBigUInt64BE(BigInt(value));
  return bytes;
}
