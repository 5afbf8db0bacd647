import { join } from 'node:path';
import { silentLogger } from '../../base/logger.js';
import type { Fs } from '../../base/platform/files/fs.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { pause } from '../../base/platform/time/pause.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import type { RecordFields } from '../../protocol/proto/hot/record.js';
import { isEndMark, LENGTH_FIELD_BYTES } from '../../storage/wal/frame.js';
import { type RecordPosition, readRecords, type WalEnd } from '../../storage/wal/record-reader.js';
import { decodeLogEntry, RecordType } from '../../storage/wal/record-types.js';
import type { SegmentName } from '../../storage/wal/segment-name.js';
import { SegmentWindow } from '../../storage/wal/segment-window.js';
import { listSegments } from '../../storage/wal/segments.js';
import { WalError } from '../../storage/wal/wal-error.js';
import { fileAt } from './find-log.js';
import type { LogEntry } from './log-reader.js';
import { type LogDamage, scanRecords } from './scan-records.js';

/** Interval at which the log is polled for new records. */
const POLL_MILLIS = 100;
/** A write in progress can look like damage, so damage is reported only if it lasts this long. */
const DAMAGE_MILLIS = 2_000;
/** Number of bytes before the known end by which the log is recognized. */
const TAIL_BYTES = 4096;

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
  /** Called for damage that lasts and that reading goes on behind. */
  readonly onDamage: (damage: LogDamage) => void;
  /**
   * Called after each poll of the log, even if the poll found nothing new.
   * @param isAtEnd whether `take` has received all entries up to the end of the log. It is false
   *   while a record looks damaged.
   */
  readonly onPause: (isAtEnd: boolean) => void | Promise<void>;
}

type End = Pick<WalEnd, 'segment' | 'offset' | 'crc'>;
type Visitor = (
  record: RecordFields,
  at: RecordPosition,
  isVerified?: boolean,
) => void | Promise<void>;

/**
 * Reads a log while a member is writing it, and continues into new segments until the signal is
 * aborted. Entries that are never committed are passed on too, followed later by the entries that
 * replace them.
 * @throws WalError if the log ends with damage, or was removed or replaced; ErrnoException
 */
export async function tailLog(fs: Fs, directory: string, options: TailOptions): Promise<void> {
  const { from, clock, signal, take, onDamage, onPause } = options;
  const all = await listSegments(fs, directory, silentLogger);
  const wanted = from ?? Number.POSITIVE_INFINITY;
  const start = all.findLast(({ index }) => index <= wanted) ?? all[0];
  if (start === undefined) throw new WalError('file-not-found', 'wal: file not found');
  /** Position of the last entry that was read. */
  let done = { segment: start, offset: -1 };
  let isOld = from === undefined;
  const visit: Visitor = ({ type, data }, { segment, offset }, isVerified = true) => {
    if (type !== RecordType.Entry || isOld) return;
    // After a damaged record, reading restarts where the last complete pass ended. Skip the entries
    // that were already read.
    const { sequence } = done.segment;
    if (segment.sequence < sequence) return;
    if (segment.sequence === sequence && offset <= done.offset) return;
    const entry = decodeLogEntry(data);
    done = { segment, offset };
    if (entry.index >= (from ?? 0) || !isVerified) return take({ ...entry, isVerified });
  };
  let end: End = { segment: start, offset: 0, crc: 0 };
  let tail: Buffer | undefined;
  let damagedSince: number | undefined;
  while (!signal.aborted) {
    const segments = await segmentsFrom(fs, directory, end.segment);
    // A restored member starts a new log whose first file has the same name.
    if (tail !== undefined && !tail.equals(await tailOf(fs, directory, end))) {
      const message = `wal: ${end.segment.name} was replaced by another log, as after a restore`;
      throw new WalError('file-not-found', message);
    }
    if (tail === undefined || segments.length > 1 || (await hasMore(fs, directory, end))) {
      try {
        const next = await readRecords(fs, directory, segments, visit, end);
        const isFirstLook = tail === undefined;
        end = next;
        tail = await tailOf(fs, directory, end);
        // Zeros look like the end of the log, and a broken length like a write in progress.
        if (isFirstLook && (await hidesRecords(fs, directory, end))) {
          end = await readBehind(fs, directory, end, visit, onDamage);
          tail = await tailOf(fs, directory, end);
        }
        // Only the last segment may end within a record.
        if (next.torn !== undefined && next.segment !== segments.at(-1)) throw next.torn;
        damagedSince = undefined;
      } catch (error) {
        damagedSince ??= clock.monotonicMillis();
        const isLasting = clock.monotonicMillis() - damagedSince > DAMAGE_MILLIS;
        if (!(error instanceof WalError)) throw error;
        if (isLasting) {
          const behind = await readBehind(fs, directory, end, visit, onDamage);
          if (behind === end) throw error;
          end = behind;
          tail = await tailOf(fs, directory, end);
          damagedSince = undefined;
        }
      }
    }
    const isAtEnd = damagedSince === undefined;
    if (isAtEnd) isOld = false;
    await onPause(isAtEnd);
    await pause(POLL_MILLIS, { clock, signal });
  }
}

/** Reads on from `end` behind any damage. Returns `end` itself if no record follows. */
async function readBehind(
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

/** Whether there are records in the space that seems unused. */
async function hidesRecords(fs: Fs, directory: string, { segment, offset }: End): Promise<boolean> {
  const file = await fs.open(join(directory, segment.name), { read: true });
  try {
    const window = new SegmentWindow(file, await file.size());
    return (await window.search(offset + LENGTH_FIELD_BYTES)).offset !== undefined;
  } finally {
    await file.close();
  }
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
async function tailOf(
  fs: Fs,
  directory: string,
  { segment, offset }: Pick<WalEnd, 'segment' | 'offset'>,
): Promise<Buffer> {
  const file = await fs.open(join(directory, segment.name), { read: true });
  try {
    const length = Math.min(offset, TAIL_BYTES);
    return Buffer.from(await file.read(offset - length, length));
  } finally {
    await file.close();
  }
}

/** Whether a record was written after the known end. Does not read the remaining unused space. */
async function hasMore(
  fs: Fs,
  directory: string,
  { segment, offset }: Pick<WalEnd, 'segment' | 'offset'>,
): Promise<boolean> {
  const file = await fs.open(join(directory, segment.name), { read: true });
  try {
    const length = await file.read(offset, LENGTH_FIELD_BYTES);
    return length.length === LENGTH_FIELD_BYTES && !isEndMark(length, 0);
  } finally {
    await file.close();
  }
}
