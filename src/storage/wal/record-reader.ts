import { join } from 'node:path';
import { crc32c } from '../../base/crc32c.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import { decodeRecord, type RecordFields } from '../../protocol/proto/hot/record.js';
import { isTorn, LENGTH_FIELD_BYTES } from './frame.js';
import { RecordType } from './record-types.js';
import { SegmentDecoder } from './segment-decoder.js';
import type { SegmentName } from './segment-name.js';
import { isWalFault, WalError } from './wal-error.js';

/** The position of a record. */
export interface RecordPosition {
  readonly segment: SegmentName;
  /** Offset of the record's length field in the segment. */
  readonly offset: number;
}

/**
 * Called with each record whose CRC is correct, including records of type Crc. `data` is a view of
 * the read buffer. If the function throws a DecodeError, the record is reported as undecodable. If
 * it returns a promise, reading waits for it.
 */
export type RecordVisitor = (
  record: RecordFields,
  position: RecordPosition,
) => void | Promise<void>;

/** The part of the file system that readers use. */
export type SegmentFiles = Pick<Fs, 'open'>;

/** The position at which reading ended. */
export interface WalEnd {
  /** Set if the log ends in the middle of a record, as it may after a power failure. */
  readonly torn: WalError | undefined;
  readonly segment: SegmentName;
  /** Length of the segment in bytes. */
  readonly fileBytes: number;
  /** Offset after the last valid record of the segment. */
  readonly offset: number;
  /** Running CRC up to `offset`. */
  readonly crc: number;
}

/** Where to start reading in the first segment: the position at which an earlier read ended. */
export type WalStart = Pick<WalEnd, 'offset' | 'crc'>;

export const SEGMENT_START: WalStart = { offset: 0, crc: 0 };

/**
 * Reads the records of `segments` in order and checks their running CRC. Keeps only one chunk of a
 * file in memory, apart from what the visitor retains.
 *
 * @param reusesMemory whether to read all chunks into the same memory; the visitor must then not
 *   keep views of records
 * @throws {WalError} crc-mismatch, undecodable; file-not-found if `segments` is empty
 * @throws any error of the visitor
 */
export async function readRecords(
  fs: SegmentFiles,
  directory: string,
  segments: readonly SegmentName[],
  visit: RecordVisitor,
  first = SEGMENT_START,
  reusesMemory = false,
): Promise<WalEnd> {
  const last = segments.at(-1);
  if (last === undefined) throw new WalError('file-not-found', 'wal: file not found');
  let start = first;
  for (const segment of segments) {
    const end = await readSegment(
      fs,
      directory,
      segment,
      start,
      segment === last,
      visit,
      reusesMemory,
    );
    if (segment === last || end.torn !== undefined) return end;
    start = { offset: 0, crc: end.crc };
  }
  throw new WalError('file-not-found', 'wal: file not found');
}

async function readSegment(
  fs: SegmentFiles,
  directory: string,
  segment: SegmentName,
  start: WalStart,
  isLast: boolean,
  visit: RecordVisitor,
  reusesMemory: boolean,
): Promise<WalEnd> {
  const handle = await fs.open(join(directory, segment.name), { read: true });
  try {
    const fileBytes = await handle.size();
    const decoder = new SegmentDecoder(handle, segment.name, fileBytes, start.offset, reusesMemory);
    const checker = new RecordChecker(decoder, segment, isLast, start.crc);
    let torn: WalError | undefined;
    try {
      for (let status = decoder.next(); status !== 'end'; status = decoder.next()) {
        if (status === 'more') {
          await decoder.fill();
          continue;
        }
        const waiting = checker.take(visit);
        if (waiting !== undefined) await waiting;
      }
    } catch (error) {
      if (!(error instanceof WalError) || !isWalFault(error, 'unexpected-eof')) throw error;
      torn = error;
    }
    return { torn, segment, fileBytes, offset: decoder.offset, crc: checker.crc };
  } finally {
    await handle.close();
  }
}

/** Checks the records of one segment. */
class RecordChecker {
  readonly #decoder: SegmentDecoder;
  readonly #segment: SegmentName;
  readonly #isLast: boolean;
  #crc: number;

  constructor(decoder: SegmentDecoder, segment: SegmentName, isLast: boolean, crc: number) {
    this.#decoder = decoder;
    this.#segment = segment;
    this.#isLast = isLast;
    this.#crc = crc;
  }

  get crc(): number {
    return this.#crc;
  }

  /** Checks the current record, passes it to `visit` and moves to the next one. */
  take(visit: RecordVisitor): void | Promise<void> {
    const record = this.#decode();
    const crc = this.#check(record);
    const { offset } = this.#decoder;
    this.#decoder.accept();
    this.#crc = crc;
    try {
      return visit(record, { segment: this.#segment, offset });
    } catch (error) {
      throw error instanceof DecodeError ? this.#undecodable(error, offset) : error;
    }
  }

  #decode(): RecordFields {
    try {
      return decodeRecord(this.#decoder.record());
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.#throwIfTorn();
      throw this.#undecodable(error, this.#decoder.offset);
    }
  }

  /** Returns the running CRC after `record`. */
  #check(record: RecordFields): number {
    const { name } = this.#segment;
    const { offset } = this.#decoder;
    if (record.type === RecordType.Crc) {
      // A reader that starts at a later segment does not know the running CRC yet, so it skips the
      // comparison.
      if (this.#crc !== 0 && record.crc !== this.#crc) {
        throw new WalError('crc-mismatch', 'walpb: crc mismatch', { file: name, offset });
      }
      return record.crc;
    }
    const computed = crc32c(record.data, this.#crc);
    if (record.crc === computed) return computed;
    this.#throwIfTorn();
    throw new WalError(
      'crc-mismatch',
      `walpb: crc mismatch: expected: ${record.crc.toString(16)} ` +
        `computed: ${computed.toString(16)}: in file '${name}' at position: ${offset}`,
      { file: name, offset },
    );
  }

  #throwIfTorn(): void {
    const { offset } = this.#decoder;
    const fileOffset = offset + LENGTH_FIELD_BYTES;
    if (this.#isLast && isTorn(this.#decoder.recordAndPadding(), fileOffset)) {
      throw new WalError('unexpected-eof', 'unexpected EOF', { file: this.#segment.name, offset });
    }
  }

  #undecodable(error: DecodeError, offset: number): WalError {
    const { name } = this.#segment;
    return new WalError(
      'undecodable',
      `wal: cannot decode record: ${error.reason}: in file '${name}' at position: ${offset}`,
      { file: name, offset, cause: error },
    );
  }
}
