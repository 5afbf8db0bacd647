import { join } from 'node:path';
import { silentLogger } from '../../base/logger.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { withOpenFile } from '../../base/platform/files/whole-file.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { pause } from '../../base/platform/time/pause.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import type { RecordFields } from '../../protocol/proto/hot/record.js';
import { fileAt } from '../../storage/offline/find-log.js';
import type { LogEntry } from '../../storage/offline/log-reader.js';
import { type LogDamage, scanRecords } from '../../storage/offline/scan-records.js';
import { isEndMark, LENGTH_FIELD_BYTES } from '../../storage/wal/frame.js';
import { type RecordPosition, readRecords, type WalEnd } from '../../storage/wal/record-reader.js';
import { decodeLogEntry, RecordType } from '../../storage/wal/record-types.js';
import type { SegmentName } from '../../storage/wal/segment-name.js';
import { SegmentWindow } from '../../storage/wal/segment-window.js';
import { listSegments } from '../../storage/wal/segments.js';
import { WalError } from '../../storage/wal/wal-error.js';

/** Interval at which the log is polled for new records. */
const POLL_MILLIS = 100;
/** A write in progress can look like damage, so damage is reported only if it lasts this long. */
const DAMAGE_MILLIS = 2_000;
/** This many bytes before the known end are remembered, to notice if the log is replaced. */
const REMEMBERED_BYTES = 4096;

export interface TailOptions {
  /** Index of the first entry to read. If undefined, only entries written from now on are read. */
  readonly from: number | undefined;
  readonly clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>;
  /** Reading stops when this signal is aborted. */
  readonly signal: AbortSignal;
  /**
   * Called for each entry. The entry's data is valid only during the call. If the callback returns
   * a promise, reading waits for it.
   */
  readonly take: (entry: Omit<LogEntry, 'status'>) => void | Promise<void>;
  /** Called for damage that has lasted, and after which reading continues. */
  readonly onDamage: (damage: LogDamage) => void;
  /**
   * Called after each poll of the log, even if the poll found nothing new.
   * @param isAtEnd whether `take` has received all entries up to the end of the log. It is false
   *   while a record looks damaged.
   */
  readonly onPause: (isAtEnd: boolean) => void | Promise<void>;
}

/** The position up to which the log has been read, with the checksum of the records up to there. */
type End = Pick<WalEnd, 'segment' | 'offset' | 'crc'>;
type Visitor = (
  record: RecordFields,
  at: RecordPosition,
  isVerified?: boolean,
) => void | Promise<void>;

/**
 * Tails a log, for `wal follow`: reads it while a member is writing it, and continues into new
 * segments until the signal is aborted. Entries that are never committed are passed on too,
 * followed later by the entries that replace them.
 * @throws WalError if the log ends with damage, or was removed or replaced; ErrnoException
 */
export async function tailLog(fs: Fs, directory: string, options: TailOptions): Promise<void> {
  const { from, clock, signal, onPause } = options;
  const all = await listSegments(fs, directory, silentLogger);
  const wanted = from ?? Number.POSITIVE_INFINITY;
  const start = all.findLast(({ index }) => index <= wanted) ?? all[0];
  if (start === undefined) throw new WalError('file-not-found', 'wal: file not found');
  const tailer = new LogTailer(fs, directory, start, options);
  while (!signal.aborted) {
    await onPause(await tailer.poll());
    await pause(POLL_MILLIS, { clock, signal });
  }
}

/** Remembers how far a growing log has been read. */
class LogTailer {
  readonly #fs: Fs;
  readonly #directory: string;
  readonly #options: TailOptions;
  #end: End;
  /** The last bytes before `#end`; undefined until the log has been read once. */
  #lastBytes: Buffer | undefined;
  /** The position of the last entry that was read. */
  #lastEntry: { readonly segment: SegmentName; readonly offset: number };
  /** Set until the end of the log is first reached, if only new entries are wanted. */
  #skipsEntries: boolean;
  /** When the log began to look damaged; undefined while it looks sound. */
  #damagedSince: number | undefined;

  constructor(fs: Fs, directory: string, start: SegmentName, options: TailOptions) {
    this.#fs = fs;
    this.#directory = directory;
    this.#options = options;
    this.#end = { segment: start, offset: 0, crc: 0 };
    this.#lastEntry = { segment: start, offset: -1 };
    this.#skipsEntries = options.from === undefined;
  }

  /** Passes on the entries that are new. Returns whether the end of the log was reached. */
  async poll(): Promise<boolean> {
    const segments = await segmentsFrom(this.#fs, this.#directory, this.#end.segment);
    await this.#requireSameLog();
    if (await this.#mayHaveGrown(segments)) {
      try {
        await this.#readNewRecords(segments);
      } catch (error) {
        if (!(error instanceof WalError)) throw error;
        await this.#skipDamageIfItLasts(error);
      }
    }
    const isAtEnd = this.#damagedSince === undefined;
    if (isAtEnd) this.#skipsEntries = false;
    return isAtEnd;
  }

  /**
   * Throws if the log has been replaced, as a restore of the member does. The new log's first file
   * has the same name as the old one's, so the last bytes that were read are compared instead.
   */
  async #requireSameLog(): Promise<void> {
    if (this.#lastBytes === undefined) return;
    if (this.#lastBytes.equals(await lastBytesBefore(this.#fs, this.#directory, this.#end))) return;
    const message = `wal: ${this.#end.segment.name} was replaced by another log, as after a restore`;
    throw new WalError('file-not-found', message);
  }

  async #mayHaveGrown(segments: readonly SegmentName[]): Promise<boolean> {
    if (this.#lastBytes === undefined || segments.length > 1) return true;
    return hasMore(this.#fs, this.#directory, this.#end);
  }

  /** @throws WalError if a record looks damaged */
  async #readNewRecords(segments: readonly SegmentName[]): Promise<void> {
    const isFirstRead = this.#lastBytes === undefined;
    const next = await readRecords(this.#fs, this.#directory, segments, this.#visit, this.#end);
    await this.#moveTo(next);
    // Some damage throws no error: zeros look like the end of the log, and a broken length looks
    // like a write in progress. So the first read checks whether more records follow.
    if (isFirstRead && (await hidesRecords(this.#fs, this.#directory, this.#end))) {
      await this.#moveTo(await this.#readPastDamage());
    }
    // Only the last segment may end within a record.
    if (next.torn !== undefined && next.segment !== segments.at(-1)) throw next.torn;
    this.#damagedSince = undefined;
  }

  /** @throws the error if the damage has lasted, and no record follows it */
  async #skipDamageIfItLasts(error: WalError): Promise<void> {
    const { clock } = this.#options;
    this.#damagedSince ??= clock.monotonicMillis();
    if (clock.monotonicMillis() - this.#damagedSince <= DAMAGE_MILLIS) return;
    const end = await this.#readPastDamage();
    if (end === this.#end) throw error;
    await this.#moveTo(end);
    this.#damagedSince = undefined;
  }

  #readPastDamage(): Promise<End> {
    const { onDamage } = this.#options;
    return readPastDamage(this.#fs, this.#directory, this.#end, this.#visit, onDamage);
  }

  async #moveTo(end: End): Promise<void> {
    this.#end = end;
    this.#lastBytes = await lastBytesBefore(this.#fs, this.#directory, end);
  }

  readonly #visit: Visitor = ({ type, data }, { segment, offset }, isVerified = true) => {
    if (type !== RecordType.Entry || this.#skipsEntries) return;
    // After a damaged record, reading restarts where the last complete pass ended. Skip the entries
    // that were already read.
    const { sequence } = this.#lastEntry.segment;
    if (segment.sequence < sequence) return;
    if (segment.sequence === sequence && offset <= this.#lastEntry.offset) return;
    const entry = decodeLogEntry(data);
    this.#lastEntry = { segment, offset };
    const { from = 0, take } = this.#options;
    // The index of an unverified entry may be wrong, so it does not rule the entry out.
    if (entry.index >= from || !isVerified) return take({ ...entry, isVerified });
  };
}

/** Reads the records after `end`, skipping any damage. Returns `end` itself if there are none. */
async function readPastDamage(
  fs: Fs,
  directory: string,
  end: End,
  visit: Visitor,
  onDamage: TailOptions['onDamage'],
): Promise<End> {
  const segments = await segmentsFrom(fs, directory, end.segment);
  const isNew = (name: string, offset: number) => name !== end.segment.name || offset >= end.offset;
  let last = end;
  const files = segments.map(({ name }) => fileAt(join(directory, name)));
  await scanRecords(fs, files, {
    damage: (damage) => {
      if (isNew(damage.file, damage.offset)) onDamage(damage);
    },
    record: (record) => {
      const { file, offset, isVerified } = record;
      if (!isNew(file.name, offset)) return undefined;
      const segment = segments[files.indexOf(file)] as SegmentName;
      last = { segment, offset: record.end, crc: record.crc };
      try {
        return visit(record, { segment, offset }, isVerified);
      } catch (error) {
        if (!(error instanceof DecodeError)) throw error;
        onDamage({
          kind: 'garbage',
          file: file.name,
          offset,
          end: record.end,
          reason: error.reason,
        });
        return undefined;
      }
    },
  });
  return last;
}

/** Whether there are records after the known end, in the part of the file that seems unused. */
async function hidesRecords(fs: Fs, directory: string, { segment, offset }: End): Promise<boolean> {
  return withOpenFile(fs, join(directory, segment.name), { read: true }, async (file) => {
    const window = new SegmentWindow(file, await file.size());
    return (await window.search(offset + LENGTH_FIELD_BYTES)).offset !== undefined;
  });
}

/** @throws WalError if the segment was removed */
async function segmentsFrom(
  fs: Fs,
  directory: string,
  { sequence, name }: SegmentName,
): Promise<readonly SegmentName[]> {
  const segments = await listSegments(fs, directory, silentLogger);
  const rest = segments.filter((segment) => segment.sequence >= sequence);
  if (rest[0]?.name === name) return rest;
  throw new WalError('file-not-found', `wal: ${name} was removed before it was read completely`);
}

/** Returns the last bytes before the known end. */
async function lastBytesBefore(
  fs: Fs,
  directory: string,
  { segment, offset }: Pick<WalEnd, 'segment' | 'offset'>,
): Promise<Buffer> {
  return withOpenFile(fs, join(directory, segment.name), { read: true }, async (file) => {
    const length = Math.min(offset, REMEMBERED_BYTES);
    return Buffer.from(await file.read(offset - length, length));
  });
}

/** Whether a record was written after the known end. Does not read the remaining unused space. */
async function hasMore(
  fs: Fs,
  directory: string,
  { segment, offset }: Pick<WalEnd, 'segment' | 'offset'>,
): Promise<boolean> {
  return withOpenFile(fs, join(directory, segment.name), { read: true }, async (file) => {
    const length = await file.read(offset, LENGTH_FIELD_BYTES);
    return length.length === LENGTH_FIELD_BYTES && !isEndMark(length, 0);
  });
}
