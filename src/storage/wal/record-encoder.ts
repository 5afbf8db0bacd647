import { dataViewOf, EMPTY_BYTES } from '../../base/bytes.js';
import { crc32c, crc32cRange } from '../../base/crc32c.js';
import {
  type EntryFields,
  encodeEntryInto,
  entryEncodedSize,
} from '../../protocol/proto/hot/entry.js';
import { writeLengthPrefix } from '../../protocol/proto/wire/fields.js';
import { varintSize, writeBigintVarint, writeVarint } from '../../protocol/proto/wire/varint.js';
import { LENGTH_FIELD_BYTES, paddingOf, writeLengthField } from './frame.js';
import { type HardState, hardStateBytes, RecordType } from './record-types.js';

const INITIAL_CAPACITY = 64 * 1024;
/** After a large batch, a buffer bigger than this is replaced by a small one. */
const MAX_IDLE_CAPACITY = 4 * 1024 * 1024;

/** Entry data of at least this length is written from its own buffer, without a copy. */
const REFERENCE_BYTES = 64 * 1024;

const TYPE_TAG = 0x08;
const CRC_TAG = 0x10;
const DATA_TAG = 0x1a;
/** Field number of `data` in raftpb.Entry. */
const ENTRY_DATA_FIELD = 4;
const TYPE_FIELD_BYTES = 2;
/** Maximum length of the crc field, including its tag. Most CRCs have this length. */
const MAX_CRC_FIELD_BYTES = 6;
const MAX_PADDING = 7;

/** Data that is not copied into the buffer. It is written after the buffer's first `at` bytes. */
interface Reference {
  readonly at: number;
  readonly data: Buffer;
}

/**
 * Encodes a batch of framed records into one buffer, which is reused for the next batch. The data
 * of large entries is referenced instead of copied. Also computes the running CRC over all records
 * of the log.
 */
export class RecordEncoder {
  #buffer = Buffer.allocUnsafe(INITIAL_CAPACITY);
  #view = dataViewOf(this.#buffer);
  /** Number of bytes used in the buffer. */
  #used = 0;
  #references: Reference[] = [];
  #length = 0;
  #crc: number;

  /** @param crc running CRC of the existing log */
  constructor(crc = 0) {
    this.#crc = crc;
  }

  /** Running CRC over the data of all records so far. */
  get crc(): number {
    return this.#crc;
  }

  /** Number of encoded bytes since the last {@link clear}. */
  get length(): number {
    return this.#length;
  }

  /**
   * Returns the encoded bytes in parts. They are valid until the next record is added or
   * {@link clear} is called.
   */
  parts(): Buffer[] {
    const parts: Buffer[] = [];
    let start = 0;
    for (const { at, data } of this.#references) {
      parts.push(this.#buffer.subarray(start, at), data);
      start = at;
    }
    if (start < this.#used) parts.push(this.#buffer.subarray(start, this.#used));
    return parts;
  }

  clear(): void {
    this.#used = 0;
    this.#length = 0;
    this.#references = [];
    if (this.#buffer.length > MAX_IDLE_CAPACITY) this.#resize(INITIAL_CAPACITY);
  }

  #resize(capacity: number): void {
    const buffer = Buffer.allocUnsafe(capacity);
    this.#buffer.copy(buffer, 0, 0, this.#used);
    this.#buffer = buffer;
    this.#view = dataViewOf(buffer);
  }

  /** Adds the first record of a segment, which contains the running CRC and no data. */
  crcRecord(): void {
    this.record(RecordType.Crc, EMPTY_BYTES);
  }

  record(type: number, data: Uint8Array): void {
    const at = this.#reserve(data.length);
    this.#buffer.set(data, at);
    this.#finish(type, at, data.length);
  }

  entry(entry: EntryFields): void {
    const size = entryEncodedSize(entry);
    if (entry.data.length >= REFERENCE_BYTES) {
      this.#largeEntry(entry, size);
      return;
    }
    const at = this.#reserve(size);
    encodeEntryInto(this.#buffer, at, entry);
    this.#finish(RecordType.Entry, at, size);
  }

  state(state: HardState): void {
    const size = hardStateBytes(state);
    const start = this.#reserve(size);
    let at = start;
    this.#buffer[at++] = 0x08;
    at = writeVarint(this.#buffer, at, state.term);
    this.#buffer[at++] = 0x10;
    at = writeBigintVarint(this.#buffer, at, state.vote);
    this.#buffer[at++] = 0x18;
    writeVarint(this.#buffer, at, state.commit);
    this.#finish(RecordType.State, start, size);
  }

  /**
   * Copies all fields of the entry except `data`. Because `data` is the last field, it can be
   * written from its own buffer right after them.
   */
  #largeEntry(entry: EntryFields, size: number): void {
    const { data } = entry;
    const start = this.#reserve(size - data.length, size);
    const end = encodeEntryInto(this.#buffer, start, { ...entry, data: EMPTY_BYTES });
    writeLengthPrefix(this.#buffer, end, ENTRY_DATA_FIELD, data.length);
    this.#finish(RecordType.Entry, start, size, data);
  }

  /**
   * Reserves space for a record and returns the offset for its data. The CRC precedes the data but
   * is known only after the data is written, so the offset leaves room for the longest CRC.
   * @param bytes how many of the `size` bytes of data are written to the buffer
   */
  #reserve(bytes: number, size = bytes): number {
    const head = LENGTH_FIELD_BYTES + TYPE_FIELD_BYTES + MAX_CRC_FIELD_BYTES + dataHeadBytes(size);
    const needed = this.#used + head + bytes + MAX_PADDING;
    if (needed > this.#buffer.length) this.#resize(Math.max(needed, this.#buffer.length * 2));
    return this.#used + head;
  }

  /**
   * Completes the record whose data was written at `dataAt`.
   * @param referred the last bytes of the data, if they are not in the buffer
   */
  #finish(type: number, dataAt: number, size: number, referred = EMPTY_BYTES): void {
    const buffer = this.#buffer;
    const written = size - referred.length;
    this.#crc = crc32cRange(buffer, dataAt, dataAt + written, this.#crc, this.#view);
    if (referred.length > 0) this.#crc = crc32c(referred, this.#crc);
    const start = this.#used;
    const recordAt = start + LENGTH_FIELD_BYTES;
    buffer[recordAt] = TYPE_TAG;
    buffer[recordAt + 1] = type;
    buffer[recordAt + 2] = CRC_TAG;
    let at = writeVarint(buffer, recordAt + 3, this.#crc);
    const head = dataHeadBytes(size);
    if (at + head < dataAt) buffer.copyWithin(at + head, dataAt, dataAt + written);
    if (size > 0) {
      buffer[at] = DATA_TAG;
      at = writeVarint(buffer, at + 1, size) + written;
    }
    if (referred.length > 0) this.#references.push({ at, data: referred });
    const recordBytes = at - recordAt + referred.length;
    writeLengthField(buffer, start, recordBytes);
    const end = at + paddingOf(recordBytes);
    while (at < end) buffer[at++] = 0;
    this.#used = end;
    this.#length += end - start + referred.length;
  }
}

/**
 * Size of the tag and the length prefix that precede the data. A record without data has neither.
 */
function dataHeadBytes(size: number): number {
  return size === 0 ? 0 : 1 + varintSize(size);
}
