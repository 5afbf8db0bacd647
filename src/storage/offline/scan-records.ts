import { crc32c } from '../../base/crc32c.js';
import { isSystemError } from '../../base/platform/errno.js';
import { fileErrorText } from '../../base/platform/files/file-error-text.js';
import type { FileHandle } from '../../base/platform/files/fs.js';
import type { RecordFields } from '../../protocol/proto/hot/record.js';
import { LENGTH_FIELD_BYTES } from '../wal/frame.js';
import type { SegmentFiles } from '../wal/record-reader.js';
import { RecordType } from '../wal/record-types.js';
import { type Frame, type RecordFrame, SegmentWindow } from '../wal/segment-window.js';
import type { LogFile } from './find-log.js';

/*
 * The lowest layer of reading a write-ahead log in the tools: it yields every record of the files
 * that can be found. The server's own reader stops at the first damage. This one reports the
 * damage, searches for the next record, and continues.
 *
 * The checksum of each record continues that of the record before it, also from one file to the
 * next. After damage this chain is broken, and is taken up again from the next record that is
 * found.
 *
 * A frame is what the file has at some offset: normally a record with its length before it, but
 * possibly the unused end of the file, or damaged bytes.
 */

/** Progress is reported after this many bytes. */
export const PROGRESS_BYTES = 4 * 1024 * 1024;

export type RawKind = 'metadata' | 'entry' | 'state' | 'crc' | 'snapshot';

/** The types of records that etcd writes. */
export const RECORD_KINDS: ReadonlyMap<number, RawKind> = new Map([
  [RecordType.Metadata, 'metadata'],
  [RecordType.Entry, 'entry'],
  [RecordType.State, 'state'],
  [RecordType.Crc, 'crc'],
  [RecordType.Snapshot, 'snapshot'],
]);

export interface ScannedRecord extends RecordFields {
  readonly file: LogFile;
  /** Offsets of the record's frame and of the next one. */
  readonly offset: number;
  readonly end: number;
  /**
   * False if the checksum is wrong or cannot be compared. A comparison needs the checksum of the
   * previous record, so the first record after lost bytes is not verified.
   */
  readonly isVerified: boolean;
  /** Set if the stored checksum is wrong. */
  readonly computedCrc: number | undefined;
}

/** A part of a log that cannot be read or trusted. */
export interface LogDamage {
  readonly kind:
    | 'checksum'
    | 'garbage'
    | 'zeros'
    | 'cut'
    | 'empty'
    | 'missing-file'
    | 'broken-chain'
    | 'foreign'
    | 'unreadable';
  readonly file: string;
  /** The damaged bytes are those from `offset` up to `end`, where reading continued. */
  readonly offset: number;
  readonly end: number;
  readonly reason: string;
}

interface SegmentFacts {
  readonly name: string;
  readonly path: string;
  readonly bytes: number;
  /** Offset of the end of the last record. */
  readonly usedBytes: number;
  readonly records: number;
}

export interface ScanVisitor {
  /** The record's data is valid only during the call. If a promise is returned, reading waits. */
  record(record: ScannedRecord): void | Promise<void>;
  damage(damage: LogDamage): void;
  /** Called with the bytes that were read and the size of all files. */
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
}

export interface ScanEnd {
  readonly segments: readonly SegmentFacts[];
  /** Set if the last file ends within a record, as after a crash. */
  readonly torn: LogDamage | undefined;
}

const REASONS = {
  cut: 'unexpected EOF',
  zeros: 'zeros in place of records',
  garbage: 'bytes that are no record',
} as const;

/** What the first records of a file say about it, or why the file cannot be opened. */
interface Head {
  readonly size: number;
  /** Names the member and its cluster; undefined if it cannot be read. */
  readonly metadata: string | undefined;
  readonly error?: NodeJS.ErrnoException;
}

/**
 * Reads the records of a log's files in order, and continues after damage. A member may be writing
 * the files meanwhile. The log is taken to belong to the member that most files name, and files of
 * any other member are reported and left out.
 * @throws ErrnoException if no file can be opened, and any error of the visitor
 */
export async function scanRecords(
  fs: SegmentFiles,
  files: readonly LogFile[],
  visitor: ScanVisitor,
): Promise<ScanEnd> {
  const heads: Head[] = [];
  for (const file of files) heads.push(await headOf(fs, file));
  if (heads.every(({ error }) => error !== undefined)) throw heads[0]?.error;
  const own = commonest(heads.map(({ metadata }) => metadata));
  const total = heads.reduce((sum, { size }) => sum + size, 0);
  const segments: SegmentFacts[] = [];
  let torn: LogDamage | undefined;
  let crc: number | undefined;
  let before: LogFile | undefined;
  let done = 0;
  for (const [at, file] of files.entries()) {
    const { size, metadata, error } = heads[at] as Head;
    // A running member has purged its oldest file since the directory was listed.
    if (error?.code === 'ENOENT' && before === undefined) continue;
    const report = (kind: LogDamage['kind'], end: number, reason: string): void => {
      visitor.damage({ kind, file: file.name, offset: 0, end, reason });
    };
    if (metadata !== undefined && metadata !== own) {
      report('foreign', size, 'the file belongs to the log of another member');
      continue;
    }
    if ((file.sequence ?? 0) > (before?.sequence ?? Number.POSITIVE_INFINITY) + 1) {
      report('missing-file', 0, `a file between ${before?.name} and this one is missing`);
      crc = undefined;
    }
    // A `.broken` copy repeats the records of its segment.
    if (file.sequence !== undefined && file.sequence === before?.sequence) crc = undefined;
    before = file;
    if (error !== undefined) {
      report('unreadable', 0, fileErrorText('open', file.path, error));
      crc = undefined;
      continue;
    }
    const handle = await fs.open(file.path, { read: true });
    try {
      const onProgress = (offset: number) => visitor.onProgress?.(done + offset, total);
      const isLast = at === files.length - 1;
      const window = new SegmentWindow(handle, await handle.size());
      const scan = new SegmentScan(window, file, isLast, crc, visitor);
      segments.push(await scan.run(onProgress));
      ({ crc, torn } = scan);
      onProgress(size);
      done += size;
    } finally {
      await handle.close();
    }
  }
  return { segments, torn };
}

async function headOf(fs: SegmentFiles, { path }: LogFile): Promise<Head> {
  let file: FileHandle | undefined;
  try {
    file = await fs.open(path, { read: true });
    const size = await file.size();
    const window = SegmentWindow.forHead(file, size);
    const first = await window.read(0);
    if (first.kind !== 'record') return { size, metadata: undefined };
    const second = await window.read(first.end);
    const isSound = continuesChecksum(second, first.crc) && second.type === RecordType.Metadata;
    return { size, metadata: isSound ? second.data.toString('hex') : undefined };
  } catch (error) {
    if (!isSystemError(error)) throw error;
    return { size: 0, metadata: undefined, error };
  } finally {
    await file?.close();
  }
}

/** Returns the value that occurs most often; of several such values the one that occurs last. */
function commonest(values: readonly (string | undefined)[]): string | undefined {
  const counts = new Map<string, number>();
  let most = 0;
  let found: string | undefined;
  for (const value of values) {
    if (value === undefined) continue;
    const count = (counts.get(value) ?? 0) + 1;
    counts.set(value, count);
    if (count >= most) [most, found] = [count, value];
  }
  return found;
}

/**
 * Whether a frame is a record whose checksum is right, given the checksum of the previous record.
 */
function continuesChecksum(frame: Frame, crc: number): frame is RecordFrame {
  return frame.kind === 'record' && frame.crc === crc32c(frame.data, crc);
}

/** Reads one file. */
class SegmentScan {
  readonly #window: SegmentWindow;
  readonly #file: LogFile;
  readonly #isLast: boolean;
  readonly #visitor: ScanVisitor;
  #records = 0;
  #usedBytes = 0;
  /** The checksum of all records so far; undefined if it is unknown, as it is after damage. */
  crc: number | undefined;
  torn: LogDamage | undefined;

  constructor(
    window: SegmentWindow,
    file: LogFile,
    isLast: boolean,
    crc: number | undefined,
    visitor: ScanVisitor,
  ) {
    this.#window = window;
    this.#file = file;
    this.#isLast = isLast;
    this.#visitor = visitor;
    this.crc = crc;
  }

  async run(onProgress: (offset: number) => void): Promise<SegmentFacts> {
    const window = this.#window;
    let reported = 0;
    for (let offset: number | undefined = 0; offset !== undefined;) {
      const frame: Frame = window.peek(offset) ?? (await window.read(offset));
      if (!this.#isExpected(frame, offset)) {
        offset = await this.#skipDamage(frame, offset);
        continue;
      }
      const isFirst = offset === 0 && frame.type === RecordType.Crc;
      if (isFirst && this.crc !== undefined && frame.crc !== this.crc) {
        const reason = 'walpb: crc mismatch: the file does not continue the one before it';
        this.#report('broken-chain', 0, 0, reason);
      }
      const waiting = this.#take(frame, offset, isFirst || this.crc !== undefined);
      if (waiting !== undefined) await waiting;
      offset = frame.end;
      if (offset - reported < PROGRESS_BYTES) continue;
      reported = offset;
      onProgress(offset);
    }
    const { unreadable, size } = window;
    if (unreadable !== undefined) {
      this.#report('unreadable', unreadable.offset, unreadable.end, 'input/output error');
    }
    const { name, path } = this.#file;
    return { name, path, bytes: size, usedBytes: this.#usedBytes, records: this.#records };
  }

  /** Whether a frame has a record with the right checksum, as far as that is known. */
  #isExpected(frame: Frame, offset: number): frame is RecordFrame {
    if (frame.kind !== 'record') return false;
    if (this.crc === undefined || (offset === 0 && frame.type === RecordType.Crc)) return true;
    return frame.crc === crc32c(frame.data, this.crc);
  }

  #take(
    { type, crc, data, end }: RecordFrame,
    offset: number,
    isVerified: boolean,
    computedCrc?: number,
  ): void | Promise<void> {
    this.crc = crc;
    this.#records += 1;
    this.#usedBytes = end;
    const file = this.#file;
    return this.#visitor.record({ type, crc, data, file, offset, end, isVerified, computedCrc });
  }

  /**
   * Handles bytes that are not the expected record: the unused end of the file, a record that is
   * just being written, or damage. Returns where to continue, or undefined at the end of the file.
   */
  async #skipDamage(seen: Frame, offset: number): Promise<number | undefined> {
    const window = this.#window;
    const behind = await window.search(
      seen.kind === 'record' ? seen.end : offset + LENGTH_FIELD_BYTES,
    );
    if ((seen.kind === 'end' || seen.kind === 'unused') && behind.isZero) {
      if (offset > 0) return undefined;
      this.#report('empty', 0, window.size, 'the file has no records');
      this.crc = undefined;
      return undefined;
    }
    // A running member may have been writing this record when it was read. If the search has found
    // later records, the write is complete by now, so read the record again.
    window.forget();
    const frame = await window.read(offset);
    if (this.#isExpected(frame, offset)) return offset;
    return this.#skipConfirmedDamage(frame, offset, behind.offset);
  }

  /**
   * Reports a record that is still wrong at the second reading. Returns where to continue.
   * @param next the offset of the next record that was found, if there is one
   */
  async #skipConfirmedDamage(
    frame: Frame,
    offset: number,
    next: number | undefined,
  ): Promise<number | undefined> {
    const window = this.#window;
    if (frame.kind === 'record' && !window.hasZeroSector(offset, frame)) {
      return this.#takeWithWrongChecksum(frame, offset);
    }
    const kind = frame.kind === 'cut' || frame.kind === 'garbage' ? frame.kind : 'zeros';
    const end = next ?? window.size;
    // Half a record at the very end of the log is what a crash leaves, and does not count as
    // damage.
    if (this.#isLast && next === undefined && kind !== 'garbage' && offset > 0) {
      this.torn = { kind, file: this.#file.name, offset, end, reason: REASONS[kind] };
      return undefined;
    }
    this.#report(kind, offset, end, REASONS[kind]);
    // A record stores its checksum before its data, so the checksum may have survived the damage.
    // If the next record continues that checksum, it has, and the next record counts as verified.
    const survives =
      frame.kind === 'record' &&
      next === frame.end &&
      continuesChecksum(await window.read(next), frame.crc);
    this.crc = survives ? frame.crc : undefined;
    return next;
  }

  /**
   * Handles a record whose checksum does not match. Either its data or its stored checksum is
   * damaged. The next record tells which, because its checksum continues the right one.
   */
  async #takeWithWrongChecksum(frame: RecordFrame, offset: number): Promise<number> {
    const window = this.#window;
    const computed = crc32c(frame.data, this.crc);
    const record = { ...frame, data: Buffer.from(frame.data) };
    const next = await window.read(frame.end);
    const isDataSound = continuesChecksum(next, computed);
    const mayBeStoredCrcSound = next.kind !== 'record' || continuesChecksum(next, frame.crc);
    const values = `expected: ${frame.crc.toString(16)} computed: ${computed.toString(16)}`;
    this.#report('checksum', offset, frame.end, `walpb: crc mismatch: ${values}`);
    await this.#take(record, offset, isDataSound, computed);
    if (isDataSound) this.crc = computed;
    else this.crc = mayBeStoredCrcSound ? frame.crc : undefined;
    return frame.end;
  }

  #report(kind: LogDamage['kind'], offset: number, end: number, reason: string): void {
    this.#visitor.damage({ kind, file: this.#file.name, offset, end, reason });
  }
}
