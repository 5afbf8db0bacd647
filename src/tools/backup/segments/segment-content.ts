import { createHash } from 'node:crypto';
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { crc32c } from '../../../base/crc32c.js';
import { isError } from '../../../base/errors.js';
import type { Row } from '../../../storage/backend/backend.js';
import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { BackupDamage } from '../../archives/damage.js';

/*
 * The content of a segment, before it is compressed and encrypted: one line of JSON with the
 * revisions and a SHA-256, and then binary records. A record is a row of the database, or the time
 * of the rows after it.
 */

/** Version of the format. A reader refuses any other version. */
const FORMAT = 1;
const LINE_END = 0x0a;
/** A record header holds the kind (1 byte), key length (1 byte) and value length (4 bytes). */
const RECORD_HEADER_BYTES = 6;
const PAGE_BYTES = 256 * 1024;

/** Kinds of records. The numbers are part of the format. */
const Kind = { time: 0, key: 1, lease: 2 } as const;

/** The first line of a segment, as JSON. */
export interface SegmentHeader {
  readonly clusterId: string;
  /** Name of the full backup that the segment extends. */
  readonly backup: string;
  readonly firstRevision: number;
  readonly lastRevision: number;
  /**
   * Hash of the rows of the revision before the segment, as the backup follower received them. A
   * reader compares it with the end of the previous segment, to check that both are of one history.
   */
  readonly previousHash?: number | undefined;
}

/**
 * A record that says when the changes after it were made. Times are milliseconds since the Unix
 * epoch.
 */
export interface TimeRecord {
  readonly kind: 'time';
  /** Upper bound: the time at which the changes were received. */
  readonly millis: number;
  /**
   * Lower bound. It is less than `millis` if no backup follower was watching when the changes were
   * made.
   */
  readonly sinceMillis: number;
}

/** A record of a segment: a row of the bucket `key` or `lease`, or a time. */
export type SegmentRecord = { readonly kind: 'key' | 'lease'; readonly row: Row } | TimeRecord;

/** Adds a row of the bucket `key` to the running hash of a revision. */
export function hashRow([key, value]: Row, hash = 0): number {
  return crc32c(value, crc32c(key, hash));
}

/** Collects the records of a segment in memory. */
export class SegmentBuffer {
  #full: Buffer[] = [];
  #page = EMPTY_BYTES;
  #used = 0;
  #fullBytes = 0;

  get bytes(): number {
    return this.#fullBytes + this.#used;
  }

  addRow(kind: 'key' | 'lease', [key, value]: Row): void {
    this.#add(Kind[kind], key, value);
  }

  addTime({ millis, sinceMillis }: Omit<TimeRecord, 'kind'>): void {
    const value = Buffer.alloc(16);
    value.writeDoubleBE(sinceMillis, value.writeDoubleBE(millis));
    this.#add(Kind.time, EMPTY_BYTES, value);
  }

  /**
   * Yields the whole segment. The buffer keeps its records, so that a failed write can be retried.
   */
  content(header: SegmentHeader): Generator<Buffer> {
    return segmentContent(header, this.parts);
  }

  /** The encoded records. */
  get parts(): readonly Buffer[] {
    return [...this.#full, this.#page.subarray(0, this.#used)];
  }

  #add(kind: number, key: Buffer, value: Buffer): void {
    const bytes = RECORD_HEADER_BYTES + key.length + value.length;
    if (this.#used + bytes > this.#page.length) {
      this.#full.push(this.#page.subarray(0, this.#used));
      this.#fullBytes += this.#used;
      this.#page = Buffer.allocUnsafeSlow(Math.max(PAGE_BYTES, bytes));
      this.#used = 0;
    }
    let at = this.#page.writeUInt8(kind, this.#used);
    at = this.#page.writeUInt8(key.length, at);
    at = this.#page.writeUInt32BE(value.length, at);
    at += key.copy(this.#page, at);
    value.copy(this.#page, at);
    this.#used += bytes;
  }
}

export function recordsSha256(parts: readonly Buffer[]): string {
  const hash = createHash('sha256');
  for (const part of parts) hash.update(part);
  return hash.digest('hex');
}

/**
 * Yields a whole segment with the encoded records in `parts`.
 * @param format the format to name in the first line. Indexes and extracts have the same layout as
 *   a segment, and pass their own.
 */
export function* segmentContent(
  header: SegmentHeader,
  parts: readonly Buffer[],
  format: number | string = FORMAT,
): Generator<Buffer> {
  const bytes = parts.reduce((sum, { length }) => sum + length, 0);
  const facts = { format, ...header, bytes, sha256: recordsSha256(parts) };
  yield Buffer.from(`${JSON.stringify(facts)}\n`);
  yield* parts;
}

/** A segment whose hash was checked. */
export interface SegmentContent {
  readonly header: SegmentHeader;
  records(): Iterable<SegmentRecord>;
  /**
   * The encoded records. Absent if the segment is empty, or if its file is lost and its changes
   * were taken from other segments that have the same revisions.
   */
  readonly body?: Buffer;
}

/**
 * Checks and decodes a whole segment.
 * @param format see {@link segmentContent}
 * @throws BackupDamage
 */
export function decodeSegment(
  content: Buffer,
  format: number | string = FORMAT,
): Required<SegmentContent> & { readonly sha256: string } {
  const lineEnd = content.indexOf(LINE_END);
  const facts = parseHeader(content.toString('utf8', 0, Math.max(0, lineEnd)), format);
  const body = content.subarray(lineEnd + 1);
  const sha256 = recordsSha256([body]);
  if (facts.bytes !== body.length || facts.sha256 !== sha256) {
    throw new BackupDamage('its content does not have the SHA-256 that it names');
  }
  return { header: facts, records: () => segmentRecords(body), body, sha256 };
}

/** @throws BackupDamage */
function parseHeader(
  line: string,
  format: number | string,
): SegmentHeader & { bytes: number; sha256: string } {
  let fields: Record<string, unknown>;
  try {
    fields = { ...JSON.parse(line) };
  } catch (error) {
    if (!isError(error)) throw error;
    throw new BackupDamage('its first line cannot be read', { cause: error });
  }
  if (fields.format !== format) {
    throw new BackupDamage(`it has the format ${fields.format}; a later etcdkit may read it`);
  }
  // The fields are not validated here. Callers compare them with the file's name and with the rows,
  // which shows any damage.
  return fields as unknown as ReturnType<typeof parseHeader>;
}

/**
 * Calls `visit` for each row of the bucket `key`. The row's key is `bytes[keyAt, valueAt)`, and its
 * value `bytes[valueAt, end)`. This creates no object for a row, and so is much faster than
 * `records`.
 */
export function visitKeyRows(
  { body, records }: Omit<SegmentContent, 'header'>,
  visit: (bytes: Buffer, keyAt: number, valueAt: number, end: number) => void,
): void {
  if (body === undefined) {
    for (const record of records()) {
      if (record.kind !== 'key') continue;
      const bytes = Buffer.concat(record.row);
      visit(bytes, 0, record.row[0].length, bytes.length);
    }
    return;
  }
  for (let at = 0; at < body.length;) {
    const keyAt = at + RECORD_HEADER_BYTES;
    const valueAt = keyAt + (body[at + 1] as number);
    const end = valueAt + body.readUInt32BE(at + 2);
    if (body[at] === Kind.key) visit(body, keyAt, valueAt, end);
    at = end;
  }
}

/**
 * Calls `visit` with the revision of each row of the bucket `key`, and the time record before it.
 * Like {@link visitKeyRows}, it creates no object for a row.
 */
export function visitTimes(
  body: Buffer,
  visit: (revision: number, time: TimeRecord) => void,
): void {
  let time: TimeRecord | undefined;
  for (let at = 0; at < body.length;) {
    const keyAt = at + RECORD_HEADER_BYTES;
    const valueAt = keyAt + (body[at + 1] as number);
    if (body[at] === Kind.time) time = timeRecordAt(body, valueAt);
    else if (body[at] === Kind.key && time !== undefined) visit(mainRevisionOf(body, keyAt), time);
    at = valueAt + body.readUInt32BE(at + 2);
  }
}

function timeRecordAt(body: Buffer, at: number): TimeRecord {
  return { kind: 'time', millis: body.readDoubleBE(at), sinceMillis: body.readDoubleBE(at + 8) };
}

/** Decodes whole records. */
export function* segmentRecords(body: Buffer): Generator<SegmentRecord> {
  for (let at = 0; at < body.length;) {
    const keyAt = at + RECORD_HEADER_BYTES;
    const valueAt = keyAt + body.readUInt8(at + 1);
    const end = valueAt + body.readUInt32BE(at + 2);
    const kind = body.readUInt8(at);
    if (kind === Kind.time) {
      yield timeRecordAt(body, valueAt);
    } else {
      const row = [body.subarray(keyAt, valueAt), body.subarray(valueAt, end)] as const;
      yield { kind: kind === Kind.lease ? 'lease' : 'key', row };
    }
    at = end;
  }
}
