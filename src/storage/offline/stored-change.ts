import { copyOf, EMPTY_BYTES } from '../../base/bytes.js';
import { compareWith } from '../../base/compare-ranges.js';
import { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import {
  createRevisionOf,
  keyOfChecked,
  leaseOf,
  PlainKeyValue,
  valueBytesOf,
  versionOf,
} from '../../protocol/proto/hot/key-value.js';

const plain = new PlainKeyValue();

/**
 * A put or a deletion in the bucket `key`, read in place. Like a `PlacedRow`, one object moves from
 * row to row, and is valid only during the call that gets it. {@link keyValue} makes a lasting copy.
 */
export class StoredChange {
  revision = 0;
  /** The place of the change in its transaction. */
  sub = 0;
  isDelete = false;
  /** Where the encoded KeyValue begins in the file. */
  position = 0;
  /** The encoded KeyValue is `bytes[start, end)`. */
  bytes: Buffer = EMPTY_BYTES;
  start = 0;
  end = 0;
  /** The user's key is `bytes[keyStart, keyEnd)`. */
  keyStart = 0;
  keyEnd = 0;
  valueStart = 0;
  valueEnd = 0;
  createRevision = 0;
  version = 0;
  lease = 0n;

  /**
   * Finds the fields of an encoded KeyValue.
   * @throws DecodeError
   */
  locate(bytes: Buffer, start: number, end: number): void {
    this.bytes = bytes;
    this.start = start;
    this.end = end;
    if (!plain.read(bytes, start, end)) {
      this.#locateAny(bytes.subarray(start, end));
      return;
    }
    this.keyStart = plain.keyStart;
    this.keyEnd = plain.keyEnd;
    this.valueStart = plain.valueStart;
    this.valueEnd = end;
    this.createRevision = plain.createRevision;
    this.version = plain.version;
    this.lease = 0n;
  }

  #locateAny(encoded: Buffer): void {
    const startOf = (part: Buffer): number =>
      part.length === 0 ? this.start : part.byteOffset - this.bytes.byteOffset;
    const [key, value] = [keyOfChecked(encoded), valueBytesOf(encoded)];
    this.keyStart = startOf(key);
    this.keyEnd = this.keyStart + key.length;
    this.valueStart = startOf(value);
    this.valueEnd = this.valueStart + value.length;
    this.createRevision = createRevisionOf(encoded);
    this.version = versionOf(encoded);
    this.lease = leaseOf(encoded);
  }

  /** A view of the user's key. */
  get key(): Buffer {
    return this.bytes.subarray(this.keyStart, this.keyEnd);
  }

  /** A view of the user's value. */
  get value(): Buffer {
    return this.bytes.subarray(this.valueStart, this.valueEnd);
  }

  /** Whether `from` <= key < `below`. Without `below`, there is no upper bound. */
  isWithin(from: Buffer, below: Buffer | undefined): boolean {
    const { bytes, keyStart, keyEnd } = this;
    return (
      compareWith(bytes, keyStart, keyEnd, from) >= 0 &&
      (below === undefined || compareWith(bytes, keyStart, keyEnd, below) < 0)
    );
  }

  /** Decodes a copy. A deletion has only its key and its revision, as in a watch event. */
  keyValue(): KeyValue {
    const keyValue = KeyValue.decode(copyOf(this.bytes, this.start, this.end));
    return this.isDelete ? { ...keyValue, modRevision: this.revision } : keyValue;
  }
}
