import { EMPTY_BYTES } from '../../base/bytes.js';
import { compareAcross } from '../../base/compare-ranges.js';
import { isErrno } from '../../base/platform/errno.js';
import type { FileHandle } from '../../base/platform/files/fs.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import { decodeRecord, type RecordFields } from '../../protocol/proto/hot/record.js';
import {
  isEndMark,
  isTorn,
  LENGTH_FIELD_BYTES,
  padBytesAt,
  paddingOf,
  recordBytesAt,
} from './frame.js';

const CHUNK_BYTES = 1024 * 1024;
/** The unit in which a chunk is read again after the disk has reported an error. */
const PAGE_BYTES = 4096;
/** The length field and the fields of a record up to its data are at most this long. */
const HEAD_BYTES = 32;
/** Protocol Buffers allow no longer message. */
const MAX_RECORD_BYTES = 2 ** 31 - 1;
const ZEROS = Buffer.alloc(PAGE_BYTES);
const TYPE_TAG = 0x08;
const CRC_TAG = 0x10;
const DATA_TAG = 0x1a;

/** A record whose lengths agree. Its checksum has not been compared. */
export interface RecordFrame extends RecordFields {
  readonly kind: 'record';
  /** Offset of the next frame. */
  readonly end: number;
}

/**
 * Why there is no record at an offset: the file ends there (`end`) or within the record (`cut`),
 * the length field is zero (`unused`), or the rest of the sector is (`zeros`).
 */
interface NoRecord {
  readonly kind: 'end' | 'cut' | 'unused' | 'zeros' | 'garbage';
}

export type Frame = RecordFrame | NoRecord;

/**
 * Reads the frames at any offsets of a segment that may be damaged. A record states its length
 * twice, in its frame and before its data. It is read only if both agree, so a damaged length
 * costs no memory, and records can be recognized behind damage.
 */
export class SegmentWindow {
  readonly #file: FileHandle;
  readonly #chunkBytes: number;
  #size: number;
  #memory: Buffer = EMPTY_BYTES;
  #chunk: Buffer = EMPTY_BYTES;
  #start = 0;
  /** The first and last offset that the disk failed to read. Such pages are read as zeros. */
  unreadable: { readonly offset: number; readonly end: number } | undefined;

  constructor(file: FileHandle, size: number, chunkBytes = CHUNK_BYTES) {
    this.#file = file;
    this.#size = size;
    this.#chunkBytes = chunkBytes;
  }

  /** Returns a window for reading only the first few records. */
  static forHead(file: FileHandle, size: number): SegmentWindow {
    return new SegmentWindow(file, Math.min(size, PAGE_BYTES), PAGE_BYTES);
  }

  /** Shrinks when a running member truncates the unused end of the file. */
  get size(): number {
    return this.#size;
  }

  /** Returns the frame at an offset. Its data is valid until the window reads again. */
  async read(offset: number): Promise<Frame> {
    for (;;) {
      const frame = this.#frameAt(offset);
      if (typeof frame !== 'number') return frame;
      await this.#load(offset, frame);
    }
  }

  /** Like {@link read}, but returns undefined if the frame is not in memory. */
  peek(offset: number): Frame | undefined {
    const frame = this.#frameAt(offset);
    return typeof frame === 'number' ? undefined : frame;
  }

  /** Whether a whole sector of the frame that was just read is zero. */
  hasZeroSector(offset: number, { end }: RecordFrame): boolean {
    const first = offset + LENGTH_FIELD_BYTES;
    return isTorn(this.#chunk.subarray(first - this.#start, end - this.#start), first);
  }

  /** Drops what is in memory, because a running member may have written more. */
  forget(): void {
    this.#chunk = EMPTY_BYTES;
  }

  /**
   * Searches for the next record.
   * @param from a multiple of 8
   * @returns its offset if there is one, and whether all bytes up to it or to the end are zero
   */
  async search(from: number): Promise<{ offset: number | undefined; isZero: boolean }> {
    let isZero = true;
    for (let offset = from; offset < this.#size;) {
      if (!this.#has(offset, Math.min(PAGE_BYTES + HEAD_BYTES, this.#size - offset))) {
        await this.#load(offset, PAGE_BYTES + HEAD_BYTES);
      }
      const at = offset - this.#start;
      const length = Math.min(PAGE_BYTES, this.#chunk.length - at);
      if (compareAcross(this.#chunk, at, at + length, ZEROS, 0, length) !== 0) {
        isZero = false;
        for (let skip = 0; skip < length; skip += LENGTH_FIELD_BYTES) {
          if (this.#fits(offset + skip)) return { offset: offset + skip, isZero };
        }
      }
      offset += PAGE_BYTES;
    }
    return { offset: undefined, isZero };
  }

  #fits(offset: number): boolean {
    const bytes = frameBytesAt(this.#chunk, offset - this.#start);
    return bytes > 0 && bytes <= this.#size - offset;
  }

  /** Returns the frame, or the number of bytes that must be in memory to tell. */
  #frameAt(offset: number): Frame | number {
    const left = this.#size - offset;
    if (left <= 0) return { kind: 'end' };
    const head = Math.min(left, HEAD_BYTES);
    if (!this.#has(offset, head)) return head;
    const chunk = this.#chunk;
    const at = offset - this.#start;
    if (left < LENGTH_FIELD_BYTES) return { kind: 'cut' };
    if (isEndMark(chunk, at)) return { kind: 'unused' };
    const bytes = frameBytesAt(chunk, at);
    const first = at + LENGTH_FIELD_BYTES;
    if (bytes === 0) {
      if (left < HEAD_BYTES) return { kind: 'cut' };
      const isZero = isTorn(chunk.subarray(first, at + head), offset + LENGTH_FIELD_BYTES);
      return { kind: isZero ? 'zeros' : 'garbage' };
    }
    if (bytes > left) return { kind: 'cut' };
    if (!this.#has(offset, bytes)) return bytes;
    try {
      const record = chunk.subarray(first, first + recordBytesAt(chunk, at));
      const { type, crc, data } = decodeRecord(record);
      return { kind: 'record', type, crc, data, end: offset + bytes };
    } catch (error) {
      if (error instanceof DecodeError) return { kind: 'garbage' };
      throw error;
    }
  }

  #has(offset: number, length: number): boolean {
    return offset >= this.#start && offset + length <= this.#start + this.#chunk.length;
  }

  async #load(offset: number, least: number): Promise<void> {
    const length = Math.min(Math.max(this.#chunkBytes, least), this.#size - offset);
    if (this.#memory.length < length) this.#memory = Buffer.allocUnsafe(length);
    try {
      this.#chunk = await this.#file.read(offset, length, this.#memory);
    } catch (error) {
      if (!isErrno(error, 'EIO')) throw error;
      this.#chunk = await this.#readPages(offset, length);
    }
    this.#start = offset;
    if (this.#chunk.length < length) this.#size = offset + this.#chunk.length;
  }

  async #readPages(from: number, length: number): Promise<Buffer> {
    const chunk = this.#memory.subarray(0, length).fill(0);
    for (let offset = from; offset < from + length;) {
      const end = Math.min(offset - (offset % PAGE_BYTES) + PAGE_BYTES, from + length);
      try {
        chunk.set(await this.#file.read(offset, end - offset), offset - from);
      } catch (error) {
        if (!isErrno(error, 'EIO')) throw error;
        this.unreadable = { offset: this.unreadable?.offset ?? offset, end };
      }
      offset = end;
    }
    return chunk;
  }
}

/** Returns the length of the frame at `at`, or 0 if its record does not begin as records do. */
function frameBytesAt(chunk: Buffer, at: number): number {
  const first = at + LENGTH_FIELD_BYTES;
  if (chunk[first] !== TYPE_TAG) return 0;
  const recordBytes = recordBytesAt(chunk, at);
  const padBytes = padBytesAt(chunk, at);
  if (recordBytes > MAX_RECORD_BYTES || padBytes !== paddingOf(recordBytes)) return 0;
  const end = first + recordBytes;
  let next = first + 2;
  if (next < end && chunk[next] === CRC_TAG) {
    do next += 1;
    while ((chunk[next] ?? 0) >= 0x80 && next < first + 7);
    next += 1;
  }
  if (next < end && chunk[next] === DATA_TAG) {
    let length = 0;
    for (let unit = 1; unit < 2 ** 35; unit *= 0x80) {
      const byte = chunk[++next] ?? 0;
      length += (byte & 0x7f) * unit;
      if (byte < 0x80) break;
    }
    next += 1 + length;
  }
  return next === end ? LENGTH_FIELD_BYTES + recordBytes + padBytes : 0;
}
