import type { GrpcCode } from '../../protocol/proto/errors.js';

/**
 * Size of a chunk of records, bytes; a larger record gets its own chunk. Passing a chunk to another
 * thread costs as much as adding hundreds of records.
 */
export const CHUNK_BYTES = 256 * 1024;

/**
 * Size of a chunk's header, which holds the wall-clock start time in ms and the number of records.
 */
const CHUNK_HEAD_BYTES = 16;
const COUNT_AT = 8;
/** Maximum size of a record that fits into an empty chunk of normal size, bytes. */
export const USUAL_RECORD_BYTES = CHUNK_BYTES - CHUNK_HEAD_BYTES;
/** Size of a record's header; see `#begin`. */
const RECORD_HEAD_BYTES = 16;
/**
 * Size of the second header that only excerpts have. It holds the request size, the response size
 * and the revision.
 */
const EXCERPT_HEAD_BYTES = 16;

/** The kind of data in a record. */
export const RecordForm = {
  /** JSON members that describe the caller of the following records. */
  Caller: 0,
  /** All JSON members about the request. */
  Members: 1,
  /** The request itself. The log thread extracts the JSON members from it. */
  Excerpt: 2,
} as const;
export type RecordForm = (typeof RecordForm)[keyof typeof RecordForm];

/** Pieces up to this size are copied in a loop, which is faster than calling a copy function. */
const SHORT_BYTES = 128;
const LITTLE_ENDIAN = true;

/**
 * A buffer of request records. It is passed to the thread that formats the records. The records are
 * bytes in shared memory, so they are not copied, and cause no garbage collection. Each chunk can
 * be read on its own. Records are kept small, because memory that another core wrote is slow to
 * read.
 *
 * A record has two times, both in milliseconds: the time since the start of the chunk, and the
 * duration. They are single-precision numbers with 24 significant bits, so durations below 16
 * seconds are exact to the microsecond.
 */
export class RecordChunk {
  readonly #bytes: Buffer;
  readonly #view: DataView;
  #length = CHUNK_HEAD_BYTES;
  #records = 0;
  #base = 0;
  #caller: Buffer | undefined;

  /** @param recordBytes size of the first record; see {@link recordBytes} */
  constructor(recordBytes = 0) {
    const size = Math.max(CHUNK_HEAD_BYTES + recordBytes, CHUNK_BYTES);
    this.#bytes = Buffer.from(new SharedArrayBuffer(size));
    this.#view = new DataView(this.#bytes.buffer);
  }

  /** Whether the chunk has the normal size and can be reused. */
  get isUsual(): boolean {
    return this.#bytes.length === CHUNK_BYTES;
  }

  /** Number of bytes used. */
  get length(): number {
    return this.#length;
  }

  get records(): number {
    return this.#records;
  }

  /** Returns the used part for reading. Nothing can be added afterwards. */
  close(): Uint8Array {
    this.#view.setUint32(COUNT_AT, this.#records, LITTLE_ENDIAN);
    return new Uint8Array(this.#bytes.buffer, 0, this.#length);
  }

  /**
   * Empties the chunk.
   * @param base current time on the monotonic clock, ms
   * @param wallBase the same time on the wall clock, ms
   */
  reset(base: number, wallBase: number): void {
    this.#view.setFloat64(0, wallBase, LITTLE_ENDIAN);
    this.#length = CHUNK_HEAD_BYTES;
    this.#records = 0;
    this.#base = base;
    this.#caller = undefined;
  }

  /** Whether a record of that size fits; see {@link recordBytes}. */
  fits(recordBytes: number): boolean {
    return this.#length + recordBytes <= this.#bytes.length;
  }

  /**
   * Adds a record whose JSON members are already formatted.
   * @param memberBytes length of the members in UTF-8
   */
  addMembers(
    method: number,
    code: GrpcCode,
    started: number,
    ended: number,
    caller: Buffer,
    members: string,
    memberBytes: number,
  ): void {
    this.#by(caller);
    this.#begin(RecordForm.Members, method, code, memberBytes, started, ended);
    this.#length += this.#bytes.write(members, this.#length);
    this.#records += 1;
  }

  /**
   * Adds a record of a successful request: the request itself, without the bytes from `cut` to
   * `cutEnd`.
   */
  addExcerpt(
    method: number,
    started: number,
    ended: number,
    caller: Buffer,
    request: Uint8Array,
    cut: number,
    cutEnd: number,
    responseBytes: number,
    revision: number,
  ): void {
    this.#by(caller);
    const bytes = cut + request.length - cutEnd;
    this.#begin(RecordForm.Excerpt, method, 0, bytes, started, ended);
    const view = this.#view;
    const at = this.#length;
    view.setUint32(at, request.length, LITTLE_ENDIAN);
    view.setUint32(at + 4, responseBytes, LITTLE_ENDIAN);
    view.setFloat64(at + 8, revision, LITTLE_ENDIAN);
    this.#length = at + EXCERPT_HEAD_BYTES;
    this.#copy(request, 0, cut);
    if (cutEnd < request.length) this.#copy(request, cutEnd, request.length);
    this.#records += 1;
  }

  #by(caller: Buffer): void {
    if (caller === this.#caller) return;
    this.#caller = caller;
    this.#begin(RecordForm.Caller, 0, 0, caller.length, this.#base, this.#base);
    this.#copy(caller, 0, caller.length);
  }

  #begin(
    form: RecordForm,
    method: number,
    code: number,
    bytes: number,
    started: number,
    ended: number,
  ): void {
    const view = this.#view;
    const at = this.#length;
    view.setUint8(at, form);
    view.setUint8(at + 1, code);
    view.setUint16(at + 2, method, LITTLE_ENDIAN);
    view.setUint32(at + 4, bytes, LITTLE_ENDIAN);
    view.setFloat32(at + 8, ended - this.#base, LITTLE_ENDIAN);
    view.setFloat32(at + 12, ended - started, LITTLE_ENDIAN);
    this.#length = at + RECORD_HEAD_BYTES;
  }

  #copy(source: Uint8Array, start: number, end: number): void {
    const bytes = this.#bytes;
    let at = this.#length;
    if (end - start > SHORT_BYTES) {
      bytes.set(source.subarray(start, end), at);
      at += end - start;
    } else {
      for (let from = start; from < end; from++) bytes[at++] = source[from] ?? 0;
    }
    this.#length = at;
  }
}

/**
 * Returns the maximum size of a record with `bytes` bytes of content, including the caller record
 * that may precede it.
 */
export function recordBytes(caller: Buffer, bytes: number): number {
  return 2 * RECORD_HEAD_BYTES + EXCERPT_HEAD_BYTES + caller.length + bytes;
}

/** Reads the records of a chunk in order. */
export class ChunkReader {
  readonly bytes: Buffer;
  readonly records: number;
  readonly #view: DataView;
  readonly #wallBase: number;
  form: RecordForm = RecordForm.Caller;
  code = 0;
  method = 0;
  /** Wall-clock time at which the request ended, whole ms. */
  endedMillis = 0;
  durationMillis = 0;
  /** Set for excerpts only. */
  requestBytes = 0;
  responseBytes = 0;
  /** Set for excerpts only; 0: none. */
  revision = 0;
  /** Position of the record's bytes. */
  start = 0;
  end = CHUNK_HEAD_BYTES;

  constructor({ buffer, byteOffset, length }: Uint8Array) {
    this.bytes = Buffer.from(buffer, byteOffset, length);
    this.#view = new DataView(buffer, byteOffset, length);
    this.#wallBase = this.#view.getFloat64(0, LITTLE_ENDIAN);
    this.records = this.#view.getUint32(COUNT_AT, LITTLE_ENDIAN);
  }

  /** Moves to the next record. Returns false at the end of the chunk. */
  next(): boolean {
    const view = this.#view;
    const at = this.end;
    if (at >= this.bytes.length) return false;
    this.form = view.getUint8(at) as RecordForm;
    this.code = view.getUint8(at + 1);
    this.method = view.getUint16(at + 2, LITTLE_ENDIAN);
    const length = view.getUint32(at + 4, LITTLE_ENDIAN);
    const ended = this.#wallBase + view.getFloat32(at + 8, LITTLE_ENDIAN);
    // Round to microseconds first, so that the limited precision does not make timestamps go
    // backwards.
    this.endedMillis = Math.floor(Math.round(ended * 1000) / 1000);
    this.durationMillis = view.getFloat32(at + 12, LITTLE_ENDIAN);
    this.start = at + RECORD_HEAD_BYTES;
    if (this.form === RecordForm.Excerpt) {
      this.requestBytes = view.getUint32(this.start, LITTLE_ENDIAN);
      this.responseBytes = view.getUint32(this.start + 4, LITTLE_ENDIAN);
      this.revision = view.getFloat64(this.start + 8, LITTLE_ENDIAN);
      this.start += EXCERPT_HEAD_BYTES;
    }
    this.end = this.start + length;
    return true;
  }
}
