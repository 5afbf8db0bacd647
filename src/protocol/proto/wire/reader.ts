import { isUtf8 } from 'node:buffer';
import { asBuffer, BufferView } from '../../../base/bytes.js';
import { DecodeError } from '../decode-error.js';

/**
 * Maximum nesting depth of messages, so that a malicious message cannot exhaust the stack. Valid
 * requests stay far below this depth, because only transactions can be nested. Each nested
 * transaction adds two levels and counts towards the limit on operations per transaction (128 by
 * default).
 */
export const MAX_MESSAGE_DEPTH = 1000;

const MAX_FIELD_NUMBER = 0x1fff_ffff;
const TWO_POW_32 = 0x1_0000_0000;

const scratch = new DataView(new ArrayBuffer(8));

/**
 * Reads protobuf from a buffer. It never reads beyond the current message, and throws a
 * {@link DecodeError} for all malformed input: truncated data, a varint of more than 64 bits, field
 * number 0, wire type 6 or 7, an unexpected end of a group, or a submessage that is longer than its
 * parent.
 *
 * Bytes fields are views of the input. Do not use the reader after an error.
 */
export class BinaryReader {
  readonly buf: Buffer;
  /** Offset of the next byte. */
  pos = 0;
  /** End of the current message. */
  len: number;
  /**
   * Whether a bytes or string field was present but empty. Protobuf encoders normally omit such
   * fields.
   */
  sawEmptyBytes = false;
  /** The ArrayBuffer behind {@link buf}. It is set when the first bytes field is read. */
  #memory: ArrayBufferLike | undefined = undefined;
  #depth = 0;
  /** The halves of the last varint. They are signed, because V8 allocates larger numbers. */
  #low = 0;
  #high = 0;

  constructor(input: Uint8Array) {
    this.buf = asBuffer(input);
    this.len = input.length;
  }

  /** Creates a DecodeError with the current offset. */
  fail(reason: string): DecodeError {
    return new DecodeError(reason, this.pos);
  }

  /**
   * Enters a message of `length` bytes (undefined: the rest of the input) and returns its end. The
   * caller must save {@link len} beforehand and pass the saved value to {@link leave}.
   */
  enter(length?: number): number {
    if (this.#depth >= MAX_MESSAGE_DEPTH) throw this.fail('message nested too deeply');
    const end = length === undefined ? this.len : this.pos + length;
    if (end > this.len) throw this.fail('truncated message');
    this.#depth += 1;
    this.len = end;
    return end;
  }

  /** Leaves the current message. `outerEnd` is the end of the enclosing message. */
  leave(outerEnd: number): void {
    this.#depth -= 1;
    this.len = outerEnd;
  }

  /** Reads a field's tag: `field number << 3 | wire type`. */
  tag(): number {
    const byte = this.buf[this.pos];
    if (byte !== undefined && byte < 0x80 && byte > 7 && (byte & 7) < 6 && this.pos < this.len) {
      this.pos += 1;
      return byte;
    }
    const start = this.pos;
    this.#varint();
    if (this.#high !== 0 || this.#low >>> 3 === 0 || this.#low >>> 3 > MAX_FIELD_NUMBER) {
      throw new DecodeError('illegal field number', start);
    }
    if ((this.#low & 7) > 5) throw new DecodeError(`illegal wire type ${this.#low & 7}`, start);
    return this.#low >>> 0;
  }

  /** Skips the value of an unknown field. */
  skip(tag: number): void {
    switch (tag & 7) {
      case 0:
        this.#varint();
        return;
      case 1:
        this.#advance(8);
        return;
      case 2:
        this.#advance(this.lengthPrefix());
        return;
      case 3:
        this.#skipGroup(tag >>> 3);
        return;
      case 5:
        this.#advance(4);
        return;
      default:
        throw this.fail('end of a group that never began');
    }
  }

  /**
   * Reads the length of a submessage, bytes or string field. Checks that this much data is left.
   */
  lengthPrefix(): number {
    let length = this.buf[this.pos] ?? 0x80;
    if (length < 0x80 && this.pos < this.len) {
      this.pos += 1;
    } else {
      this.#varint();
      length = this.#high === 0 && this.#low >= 0 ? this.#low : this.#unsigned();
    }
    if (length > this.len - this.pos) throw this.fail('truncated field');
    return length;
  }

  /** Reads a varint and returns its low 32 bits as an unsigned number. */
  uint32(): number {
    this.#varint();
    return this.#low >>> 0;
  }

  /** Reads a varint and returns its low 32 bits as a signed number. */
  int32(): number {
    this.#varint();
    return this.#low;
  }

  /**
   * Reads an enum value. Unknown numbers are returned as they are; the caller decides what to do
   * with them.
   */
  enumeration<T extends number>(): T {
    return this.int32() as T;
  }

  bool(): boolean {
    this.#varint();
    return this.#low !== 0 || this.#high !== 0;
  }

  int64(): bigint {
    this.#varint();
    scratch.setUint32(0, this.#high);
    scratch.setUint32(4, this.#low);
    return scratch.getBigInt64(0);
  }

  uint64(): bigint {
    this.#varint();
    scratch.setUint32(0, this.#high);
    scratch.setUint32(4, this.#low);
    return scratch.getBigUint64(0);
  }

  /**
   * Reads an int64 as a number, clamped to ±{@link Number.MAX_SAFE_INTEGER}. Clients send the
   * largest int64 for "no limit". Real revisions, counts and TTLs are far below 2^53, so
   * comparisons with the clamped value give the same result.
   */
  int64Saturated(): number {
    this.#varint();
    const value = this.#signed();
    return Math.max(-Number.MAX_SAFE_INTEGER, Math.min(value, Number.MAX_SAFE_INTEGER));
  }

  /** Reads a uint64 as a number, clamped to {@link Number.MAX_SAFE_INTEGER}. */
  uint64Saturated(): number {
    this.#varint();
    return Math.min(this.#unsigned(), Number.MAX_SAFE_INTEGER);
  }

  /**
   * Reads an int64 as a number, for stored or replicated data. A value beyond the safe integers is
   * an error.
   */
  int64Safe(): number {
    this.#varint();
    return this.#safe(this.#signed());
  }

  /**
   * Reads a uint64 as a number, for stored or replicated data. A value beyond the safe integers is
   * an error.
   */
  uint64Safe(): number {
    this.#varint();
    return this.#safe(this.#unsigned());
  }

  /** Reads a bytes field as a view of the input. */
  bytes(): Buffer {
    const length = this.lengthPrefix();
    if (length === 0) {
      this.sawEmptyBytes = true;
    }
    const start = this.pos;
    this.pos += length;
    this.#memory ??= this.buf.buffer;
    return new BufferView(this.#memory, this.buf.byteOffset + start, length);
  }

  /** Reads a proto3 string, which must be valid UTF-8. */
  string(): string {
    const bytes = this.bytes();
    if (!isUtf8(bytes)) throw this.fail('string field contains invalid UTF-8');
    return bytes.toString('utf8');
  }

  /** Reads a proto2 string. As in other protobuf libraries, its UTF-8 is not checked. */
  stringUnchecked(): string {
    return this.bytes().toString('utf8');
  }

  #signed(): number {
    return this.#high * TWO_POW_32 + (this.#low >>> 0);
  }

  #unsigned(): number {
    return (this.#high >>> 0) * TWO_POW_32 + (this.#low >>> 0);
  }

  #safe(value: number): number {
    if (!Number.isSafeInteger(value)) throw this.fail('number beyond 2^53');
    return value;
  }

  #advance(bytes: number): void {
    if (bytes > this.len - this.pos) throw this.fail('truncated field');
    this.pos += bytes;
  }

  /** Reads a varint of up to 64 bits into `low` and `high`. */
  #varint(): void {
    const buf = this.buf;
    const len = this.len;
    let pos = this.pos;
    let low = 0;
    let high = 0;
    for (let shift = 0; shift < 70; shift += 7) {
      const byte = pos < len ? buf[pos++] : undefined;
      if (byte === undefined) throw this.fail('truncated varint');
      const bits = byte & 0x7f;
      if (shift < 28) {
        low |= bits << shift;
      } else if (shift === 28) {
        low |= bits << 28;
        high = bits >>> 4;
      } else {
        high |= bits << (shift - 32);
      }
      if (byte < 0x80) {
        if (shift === 63 && byte > 1) break;
        this.#low = low;
        this.#high = high;
        this.pos = pos;
        return;
      }
    }
    throw this.fail('varint overflows 64 bits');
  }

  #skipGroup(field: number): void {
    this.enter();
    for (;;) {
      const tag = this.tag();
      if ((tag & 7) !== 4) {
        this.skip(tag);
        continue;
      }
      if (tag >>> 3 !== field) throw this.fail('end of another group');
      this.leave(this.len);
      return;
    }
  }
}
