import { join } from 'node:path';
import { silentLogger } from '../../../base/logger.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import { pause } from '../../../base/platform/time/pause.js';
import type { EntryFields } from '../../../protocol/proto/hot/entry.js';
import { isEndMark, LENGTH_FIELD_BYTES } from '../../../storage/wal/frame.js';
import {
  type RecordVisitor,
  readRecords,
  type WalEnd,
} from '../../../storage/wal/record-reader.js';
import { decodeLogEntry, RecordType } from '../../../storage/wal/record-types.js';
import type { SegmentName } from '../../../storage/wal/segment-name.js';
import { listSegments } from '../../../storage/wal/segments.js';
import { WalError } from '../../../storage/wal/wal-error.js';

/** Interval at which the log is polled for new records. */
const POLL_MILLIS = 100;
/** A write in progress can look like damage, so damage is reported only if it lasts this long. */
const DAMAGE_MILLIS = 2_000;
/** Number of bytes before the known end by which the log is recognized. */
const TAIL_BYTES = 4096;

export interface FollowOptions {
  /** Index of the first entry to read. If undefined, only entries written from now on are read. */
  readonly from: number | undefined;
  readonly clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>;
  /** Reading stops when this signal is aborted. */
  readonly signal: AbortSignal;
  /**
   * Called for each entry. The entry's data is valid only during the call. If the callback returns
   * a promise, reading waits for it.
   */
  readonly take: (entry: EntryFields) => void | Promise<void>;
  /**
   * Called after each poll of the log, even if the poll found nothing new.
   * @param isAtEnd whether `take` has received all entries up to the end of the log. It is false
   *   while a record looks damaged.
   */
  readonly onPause: (isAtEnd: boolean) => void | Promise<void>;
}

/**
 * Reads a log while a member is writing it, and continues into new segments until the signal is
 * aborted. Entries that are never committed are passed on too, followed later by the entries that
 * replace them.
 * @throws WalError if the log is damaged, or was removed or replaced; ErrnoException
 */
export async function followLog(fs: Fs, directory: string, options: FollowOptions): Promise<void> {
  const { from, clock, signal, take, onPause } = options;
  const all = await listSegments(fs, directory, silentLogger);
  const wanted = from ?? Number.POSITIVE_INFINITY;
  const start = all.findLast(({ index }) => index <= wanted) ?? all[0];
  if (start === undefined) throw new WalError('file-not-found', 'wal: file not found');
  /** Position of the last entry that was read. */
  let done = { segment: start, offset: -1 };
  let isOld = from === undefined;
  const visit: RecordVisitor = ({ type, data }, { segment, offset }) => {
    if (type !== RecordType.Entry || isOld) return;
    // After a damaged record, reading restarts where the last complete pass ended. Skip the entries
    // that were already read.
    const { sequence } = done.segment;
    if (segment.sequence < sequence) return;
    if (segment.sequence === sequence && offset <= done.offset) return;
    const entry = decodeLogEntry(data);
    done = { segment, offset };
    if (entry.index >= (from ?? 0)) return take(entry);
  };
  let end: Pick<WalEnd, 'segment' | 'offset' | 'crc'> = { segment: start, offset: 0, crc: 0 };
  let tail: Buffer | undefined;
  let damagedSince: number | undefined;
  while (!signal.aborted) {
    const segments = await segmentsFrom(fs, directory, end.segment);
    // A restored member starts a new log whose first file has the same name.
    if (tail !== undefined && !tail.equals(await tailOf(fs, directory, end))) {
      const message = `wal: ${end.segment.name} was replaced by another log, as after a restore`;
      throw new WalError('file-not-found', message);
    }
    if (segments.length > 1 || (await hasMore(fs, directory, end))) {
      try {
        const next = await readRecords(fs, directory, segments, visit, end);
        end = next;
        tail = await tailOf(fs, directory, end);
        // Only the last segment may end within a record.
        if (next.torn !== undefined && next.segment !== segments.at(-1)) throw next.torn;
        damagedSince = undefined;
      } catch (error) {
        damagedSince ??= clock.monotonicMillis();
        const isLasting = clock.monotonicMillis() - damagedSince > DAMAGE_MILLIS;
        if (!(error instanceof WalError) || isLasting) throw error;
      }
    }
    const isAtEnd = damagedSince === undefined;
    if (isAtEnd) isOld = false;
    await onPause(isAtEnd);
    await pause(POLL_MILLIS, { clock, signal });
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
