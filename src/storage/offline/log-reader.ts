import { crc32c } from '../../base/crc32c.js';
import type { Fs } from '../../base/platform/files/fs.js';
import type { EntryFields } from '../../protocol/proto/hot/entry.js';
import { decodeLogEntry, RecordType } from '../wal/record-types.js';
import { type Frame, SegmentWindow } from '../wal/segment-window.js';
import { WalError } from '../wal/wal-error.js';
import { findLog, type LogFiles } from './find-log.js';
import { KeptSegments } from './log-directory.js';
import { type EntryRun, type LogOutline, OutlineBuilder } from './log-outline.js';
import { type LogDamage, PROGRESS_BYTES, type ScannedRecord, scanRecords } from './scan-records.js';

/**
 * A run is a series of consecutive entries of one term in one file. If at most this many entries of
 * it must be read, the file is read in small chunks, so that little is read in vain.
 */
const SHORT_RUN = 16;
const SHORT_CHUNK_BYTES = 16 * 1024;

export interface LogEntry extends EntryFields {
  /** False if the checksum is wrong, or cannot be compared because the record follows damage. */
  readonly isVerified: boolean;
  /**
   * - `committed`: the entry is final.
   * - `pending`: it is above the last commit index in the log. That index may lag, so the entry may
   *   be committed all the same.
   * - `replaced`: a later leader has overwritten it.
   * - `uncertain`: it may have been overwritten in a part of the log that is missing.
   */
  readonly status: 'committed' | 'pending' | 'replaced' | 'uncertain';
}

/**
 * Called for each entry. The entry's data is valid only during the call. If the visitor returns a
 * promise, reading waits for it.
 */
export type EntryVisitor = (entry: LogEntry) => void | Promise<void>;

export interface EntryRange {
  /** The first and the last index. Default: all entries. */
  readonly from?: number | undefined;
  readonly to?: number | undefined;
  /** Whether to include replaced entries. They come before the entries that replaced them. */
  readonly withReplaced?: boolean | undefined;
}

interface ChosenEntries extends EntryRange {
  /**
   * Rules out entries before they are checked and decoded. It is not asked about unverified ones, whose
   * indexes may be wrong.
   */
  readonly isWantedIndex?: ((index: number) => boolean) | undefined;
}

export interface LogReaderOptions {
  /** Called during each pass, with the bytes that were read and the size of the log. */
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
  /** Called for each record of the first pass. */
  readonly onRecord?: ((record: ScannedRecord) => void) | undefined;
  /** Called during the first pass for each damaged part, in order with the calls of `onRecord`. */
  readonly onDamage?: ((damage: LogDamage) => void) | undefined;
}

/**
 * Reads the entries of a write-ahead log, even one that lacks its beginning, is damaged, or is
 * still being written. Opening the log reads all records once, to build the {@link outline};
 * entries that are written after that are left out. The reader takes no locks, changes nothing, and
 * keeps only one chunk of a file in memory.
 */
export class LogReader {
  readonly files: LogFiles;
  readonly outline: LogOutline;
  readonly #kept: KeptSegments;
  readonly #onProgress: LogReaderOptions['onProgress'];

  private constructor(
    files: LogFiles,
    outline: LogOutline,
    kept: KeptSegments,
    { onProgress }: LogReaderOptions,
  ) {
    this.files = files;
    this.outline = outline;
    this.#kept = kept;
    this.#onProgress = onProgress;
  }

  /**
   * Opens a log. Damage does not make this fail; the outline lists it.
   * @param log what {@link findLog} takes or returns
   * @throws NoLogError, ErrnoException
   */
  static async open(
    fs: Fs,
    log: string | readonly string[] | LogFiles,
    options: LogReaderOptions = {},
  ): Promise<LogReader> {
    const files = typeof log === 'object' && 'files' in log ? log : await findLog(fs, log);
    const { onProgress, onRecord, onDamage } = options;
    const kept = new KeptSegments(fs);
    const builder = new OutlineBuilder();
    try {
      const end = await scanRecords(kept, files.files, {
        record: (record) => {
          builder.record(record);
          onRecord?.(record);
        },
        damage: (damage) => {
          builder.damage(damage);
          onDamage?.(damage);
        },
        onProgress,
      });
      return new LogReader(files, builder.finish(end), kept, options);
    } catch (error) {
      await kept.close();
      throw error;
    }
  }

  /**
   * Passes the entries to `take`, sorted by index.
   * @throws WalError if a file was changed meanwhile, ErrnoException, and any error from `take`
   */
  async entries(take: EntryVisitor, range: ChosenEntries = {}): Promise<void> {
    const { from = 0, to = Number.POSITIVE_INFINITY, withReplaced = false } = range;
    const { runs, writtenRuns, segments } = this.outline;
    const starts = new Map<string, number>();
    let total = 0;
    for (const { path, usedBytes } of segments) {
      starts.set(path, total);
      total += usedBytes;
    }
    for (const run of withReplaced ? writtenRuns : runs) {
      const isWantedIndex = run.isVerified ? range.isWantedIndex : undefined;
      const isWanted = (index: number): boolean =>
        index >= from && isWantedIndex?.(index) !== false;
      const first = Math.max(from, run.firstIndex);
      let last = Math.min(to, withReplaced ? run.writtenIndex : run.lastIndex);
      while (last >= first && !isWanted(last)) last--;
      if (last < first) continue;
      const start = starts.get(run.file.path) ?? 0;
      await this.#readRun(run, isWanted, last, take, (at) => this.#onProgress?.(start + at, total));
    }
  }

  close(): Promise<void> {
    return this.#kept.close();
  }

  async #readRun(
    run: EntryRun,
    isWanted: (index: number) => boolean,
    last: number,
    take: EntryVisitor,
    onProgress: (offset: number) => void,
  ): Promise<void> {
    const { file, isVerified } = run;
    const handle = await this.#kept.open(file.path, { read: true });
    try {
      const chunkBytes = last - run.firstIndex < SHORT_RUN ? SHORT_CHUNK_BYTES : undefined;
      const window = new SegmentWindow(handle, await handle.size(), chunkBytes);
      let { offset, crc } = run;
      let reported = offset;
      for (let index = run.firstIndex; index <= last;) {
        const frame: Frame = window.peek(offset) ?? (await window.read(offset));
        if (frame.kind !== 'record') throw changed(file.name, offset);
        // The checksum of each record continues that of the record before. The outline has the
        // checksum of the run's first record, so recomputing them shows whether the file has
        // changed since it was opened. An entry that is skipped only passes its checksum on.
        const isSkipped = frame.type === RecordType.Entry && !isWanted(index);
        if (offset > run.offset) crc = isSkipped ? frame.crc : crc32c(frame.data, crc);
        if (frame.crc !== crc) throw changed(file.name, offset);
        offset = frame.end;
        if (frame.type !== RecordType.Entry) continue;
        if (!isSkipped) {
          const { type, term, data } = decodeLogEntry(frame.data);
          const status = this.#statusOf(run, index);
          const waiting = take({ type, term, index, data, isVerified, status });
          if (waiting !== undefined) await waiting;
        }
        index += 1;
        if (offset - reported < PROGRESS_BYTES) continue;
        reported = offset;
        onProgress(offset);
      }
    } finally {
      await handle.close();
    }
  }

  #statusOf({ lastIndex, certainIndex }: EntryRun, index: number): LogEntry['status'] {
    if (index > lastIndex) return 'replaced';
    if (index > certainIndex) return 'uncertain';
    return index > this.outline.hardState.commit ? 'pending' : 'committed';
  }
}

function changed(file: string, offset: number): WalError {
  return new WalError('crc-mismatch', 'the file was changed while it was read', { file, offset });
}
