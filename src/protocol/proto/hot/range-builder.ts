import {
  bytesFieldSize,
  optionalFlagSize,
  optionalNumberFieldSize,
  writeBytesField,
  writeLengthPrefix,
  writeOptionalFlag,
  writeOptionalNumberField,
} from '../wire/fields.js';
import { encodeRangeResponse, KEY_VALUES, rangeKeyValueSize, writeRangeKeyValue } from './range.js';

/**
 * If the row buffers are larger than this many bytes on average, the response references them
 * instead of copying them.
 */
export const REFERENCE_BYTES: number = 32 * 1024;

/** An encoded message whose large parts were not copied. */
export interface SplitMessage {
  /** The first piece is the header. The last piece contains the fields that follow the rows. */
  readonly pieces: readonly Buffer[];
  readonly length: number;
  /** Size of the memory that cannot be freed while the pieces are in use, in bytes. */
  readonly heldBytes: number;
}

/** Collects the rows of a RangeResponse. Their bytes must not change afterwards. */
export class RangeBuilder {
  /** Total size of the rows when they are encoded as fields of a RangeResponse. */
  bytes = 0;
  readonly #list: Buffer[] = [];
  /**
   * For each buffer in `#list`: true if it is one bare KeyValue, false if it contains rows that are
   * already encoded as fields.
   */
  readonly #isKeyValue: boolean[] = [];

  /** Adds rows that are encoded as fields of a RangeResponse. */
  addFields(fields: Buffer): void {
    this.#list.push(fields);
    this.#isKeyValue.push(false);
    this.bytes += fields.length;
  }

  addKeyValue(keyValue: Buffer): void {
    this.#list.push(keyValue);
    this.#isKeyValue.push(true);
    this.bytes += rangeKeyValueSize(keyValue.length);
  }

  /** Encodes the response with an encoded header. */
  finish(header: Uint8Array, more: boolean, count: number): Buffer | SplitMessage {
    const summaryBytes = optionalFlagSize(more) + optionalNumberFieldSize(count);
    const length = bytesFieldSize(header.length) + this.bytes + summaryBytes;
    if (this.bytes > this.#list.length * REFERENCE_BYTES) {
      const pieces = [
        encodeRangeResponse(header, [], false, 0),
        ...this.#list.flatMap((rows, index) =>
          this.#isKeyValue[index] ? [prefixOf(rows), rows] : [rows],
        ),
        encodeRangeResponse(undefined, [], more, count),
      ];
      let heldBytes = length;
      for (const rows of this.#list) heldBytes += rows.buffer.byteLength - rows.length;
      return { pieces, length, heldBytes };
    }
    const buffer = Buffer.allocUnsafe(length);
    const offset = this.#writeRows(buffer, writeBytesField(buffer, 0, 1, header));
    writeOptionalNumberField(buffer, writeOptionalFlag(buffer, offset, 3, more), 4, count);
    return buffer;
  }

  #writeRows(buffer: Buffer, start: number): number {
    let offset = start;
    for (let index = 0; index < this.#list.length; index++) {
      const rows = this.#list[index] as Buffer;
      if (this.#isKeyValue[index]) {
        offset = writeRangeKeyValue(buffer, offset, rows);
      } else {
        buffer.set(rows, offset);
        offset += rows.length;
      }
    }
    return offset;
  }
}

/** Returns the tag and the length that precede a KeyValue in a RangeResponse. */
function prefixOf({ length }: Buffer): Buffer {
  const prefix = Buffer.allocUnsafe(rangeKeyValueSize(length) - length);
  writeLengthPrefix(prefix, 0, KEY_VALUES, length);
  return prefix;
}
