import { dirname, join } from 'node:path';
import { errorMessage } from '../../base/errors.js';
import { formatGoMillis } from '../../base/go-format.js';
import { type Logger, silentLogger } from '../../base/logger.js';
import { type Gauge, type Histogram, silentGauge, silentHistogram } from '../../base/metrics.js';
import type { FileHandle, Fs } from '../../base/platform/files/fs.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { EntryFields } from '../../protocol/proto/hot/entry.js';
import { NextSegment } from './next-segment.js';
import type { WalTail } from './reader.js';
import { RecordEncoder } from './record-encoder.js';
import {
  EMPTY_HARD_STATE,
  encodeSnapshotRecord,
  type HardState,
  isEmptyHardState,
  RecordType,
  type SnapshotRecord,
} from './record-types.js';
import { type SegmentName, segmentName } from './segment-name.js';
import { haveWal } from './segments.js';
import { WalError } from './wal-error.js';

const DIRECTORY_MODE = 0o700;

/**
 * A new segment is started when the current segment reaches this length. As in etcd, it is
 * 64,000,000 bytes, not 64 MiB.
 */
export const SEGMENT_BYTES = 64_000_000;
/** Records that need no sync are kept in memory up to this many bytes. */
const MAX_UNWRITTEN_BYTES = 128 * 1024;
/** A write that takes longer than this is logged as a warning. */
const SLOW_SYNC_MILLIS = 1_000;

export interface WalWriterOptions {
  readonly clock: Clock;
  readonly logger?: Logger;
  /** Default {@link SEGMENT_BYTES}. */
  readonly segmentBytes?: number | undefined;
  /**
   * If true, writes never wait for the disk. A power failure may then lose acknowledged writes.
   * Default false.
   */
  readonly unsafeNoFsync?: boolean;
  readonly metrics?: WalMetrics | undefined;
}

export interface WalMetrics {
  /** Duration of each durable write in seconds: etcd_disk_wal_fsync_duration_seconds. */
  readonly syncSeconds: Histogram;
  /**
   * Time to encode each record into the write buffer, in seconds:
   * etcd_disk_wal_write_duration_seconds.
   */
  readonly writeSeconds: Histogram;
  /** Number of bytes written: etcd_disk_wal_write_bytes_total, which is a gauge in etcd. */
  readonly writtenBytes: Gauge;
}

/**
 * Appends records to a log in etcd's format.
 *
 * Calls are carried out one at a time, in the order in which they were made. To write many entries
 * with one sync, collect them while a `save` is running and pass them to the next `save`.
 *
 * After a failed write, sync or change of segment, every later call rejects with the first error.
 * The state of the disk is then unknown, and a retry is not safe: a second fdatasync may report
 * success although the first one lost pages.
 */
export class WalWriter {
  readonly #fs: Fs;
  readonly #directory: string;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #segmentBytes: number;
  readonly #isSafe: boolean;
  readonly #metrics: WalMetrics;
  readonly #metadata: Buffer;
  readonly #encoder: RecordEncoder;
  readonly #next: NextSegment;
  /**
   * Segments that may still be needed for a replay, oldest first. Records are appended to the last
   * one.
   */
  #held: SegmentName[];
  #file: FileHandle;
  /** Offset after the last byte written to the current segment. */
  #offset: number;
  #lastIndex: number;
  /**
   * The most recently saved hard state. It is initially empty even for an existing log, so that the
   * first `save` causes a sync.
   */
  #savedState: HardState = EMPTY_HARD_STATE;
  #queue: Promise<void> = Promise.resolve();
  #failure: Error | undefined;
  #closing: Promise<void> | undefined;

  private constructor(
    fs: Fs,
    directory: string,
    tail: WalTail,
    file: FileHandle,
    options: WalWriterOptions,
  ) {
    this.#fs = fs;
    this.#directory = directory;
    this.#clock = options.clock;
    this.#logger = options.logger ?? silentLogger;
    this.#segmentBytes = options.segmentBytes ?? SEGMENT_BYTES;
    this.#isSafe = !options.unsafeNoFsync;
    this.#metrics = options.metrics ?? {
      syncSeconds: silentHistogram,
      writeSeconds: silentHistogram,
      writtenBytes: silentGauge,
    };
    this.#metadata = tail.metadata;
    this.#encoder = new RecordEncoder(tail.crc);
    this.#next = new NextSegment(fs, directory, {
      segmentBytes: this.#segmentBytes,
      durableWrites: this.#isSafe,
    });
    this.#held = [...tail.segments];
    this.#file = file;
    this.#offset = tail.offset;
    this.#lastIndex = tail.lastIndex;
    this.#next.prepare();
  }

  /**
   * Creates a new log. Its first segment contains `metadata` and a snapshot record with index 0 and
   * term 0. Other files in the directory are kept.
   *
   * @throws {WalError} file-exists if the directory contains a segment
   */
  static async create(
    fs: Fs,
    directory: string,
    metadata: Buffer,
    options: WalWriterOptions,
  ): Promise<WalWriter> {
    const segmentBytes = options.segmentBytes ?? SEGMENT_BYTES;
    const tail = await createWalDirectory(fs, directory, { metadata, segmentBytes });
    const file = await openSegment(fs, directory, tail, options);
    return new WalWriter(fs, directory, tail, file, options);
  }

  /**
   * Continues an existing log. An unfinished write may have left bytes after the last valid record.
   * They are removed first, so that they cannot end up after a new record.
   *
   * @throws {WalError} write-failed
   */
  static async resume(
    fs: Fs,
    directory: string,
    tail: WalTail,
    options: WalWriterOptions,
  ): Promise<WalWriter> {
    const file = await openSegment(fs, directory, tail, options);
    try {
      await file.truncate(tail.offset);
      await file.truncate(tail.fileBytes);
      await file.datasync();
    } catch (error) {
      await file.close();
      throw writeFailed(error, tail.segments.at(-1)?.name);
    }
    return new WalWriter(fs, directory, tail, file, options);
  }

  /**
   * Appends entries and the hard state. Resolves when the entries and any new term or vote are on
   * disk. If only the commit index changed, the change may stay in memory, because Raft can recover
   * it. If there are no entries and no hard state, nothing is written.
   *
   * @throws {WalError} the first failure of this writer
   */
  save(hardState: HardState | undefined, entries: readonly EntryFields[]): Promise<void> {
    return this.#inTurn(() => this.#save(hardState ?? EMPTY_HARD_STATE, entries));
  }

  /**
   * Records that the state up to a snapshot is saved. Resolves when the record is durable.
   *
   * @throws {WalError} snapshot-without-conf-state, or the first failure of this writer
   */
  async saveSnapshot(snapshot: SnapshotRecord): Promise<void> {
    if (snapshot.index > 0 && snapshot.confState === undefined) {
      const { index, term } = snapshot;
      throw new WalError(
        'snapshot-without-conf-state',
        `Saved (not-initial) snapshot is missing ConfState: index:${index} term:${term}`,
      );
    }
    const data = encodeSnapshotRecord(snapshot);
    await this.#inTurn(() => {
      this.#throwIfFailed();
      this.#encoder.record(RecordType.Snapshot, data);
      this.#lastIndex = Math.max(this.#lastIndex, snapshot.index);
      return this.#write();
    });
  }

  /**
   * Makes everything saved so far durable, including commit indexes.
   *
   * @throws {WalError} the first failure of this writer
   */
  sync(): Promise<void> {
    return this.#inTurn(() => this.#write());
  }

  /**
   * Releases the segments that are not needed for a replay from a snapshot at `index`. These are
   * all segments that start below `index`, except the last such segment.
   */
  releaseTo(index: number): void {
    const found = this.#held.findIndex((segment) => segment.index >= index);
    const keepFrom = found < 0 ? this.#held.length - 1 : Math.max(0, found - 1);
    this.#held = this.#held.slice(keepFrom);
  }

  /** Whether a segment is still needed. Other segments may be deleted. */
  holds(name: string): boolean {
    return this.#held.some((segment) => segment.name === name);
  }

  /** Names of the segments that are still needed, oldest first. */
  get heldSegments(): string[] {
    return this.#held.map((segment) => segment.name);
  }

  /**
   * Makes everything durable and closes the files. The files are closed even if the promise
   * rejects. Further calls return the same promise.
   *
   * @throws {WalError} the first failure of this writer
   */
  close(): Promise<void> {
    this.#closing ??= this.#inTurn(() => this.#finish());
    return this.#closing;
  }

  #inTurn(operation: () => Promise<void>): Promise<void> {
    const result = this.#queue.then(async () => {
      try {
        await operation();
      } catch (error) {
        this.#failure ??= writeFailed(error, this.#current().name);
        throw this.#failure;
      }
    });
    this.#queue = result.catch(() => {});
    return result;
  }

  async #finish(): Promise<void> {
    try {
      await this.#write();
    } catch (error) {
      // A failure to close the files must not hide this one.
      this.#failure ??= writeFailed(error, this.#current().name);
      throw error;
    } finally {
      await this.#next.discard().finally(() => this.#file.close());
    }
    this.#failure = new WalError('closed', 'wal: closed', { file: this.#directory });
  }

  async #save(state: HardState, entries: readonly EntryFields[]): Promise<void> {
    this.#throwIfFailed();
    const isEmpty = isEmptyHardState(state);
    if (isEmpty && entries.length === 0) return;
    const saved = this.#savedState;
    const mustSync = entries.length > 0 || state.vote !== saved.vote || state.term !== saved.term;
    const started = this.#clock.monotonicMillis();
    for (const entry of entries) {
      this.#encoder.entry(entry);
      this.#lastIndex = entry.index;
    }
    if (!isEmpty) {
      this.#encoder.state(state);
      this.#savedState = state;
    }
    const records = entries.length + (isEmpty ? 0 : 1);
    const seconds = (this.#clock.monotonicMillis() - started) / 1000;
    this.#metrics.writeSeconds.observe(seconds / records, records);
    if (mustSync || this.#encoder.length > MAX_UNWRITTEN_BYTES) await this.#write();
    if (this.#offset >= this.#segmentBytes) await this.#cut();
  }

  #throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  #current(): SegmentName {
    const current = this.#held.at(-1);
    if (current === undefined) throw new Error('the writer has no segment');
    return current;
  }

  /**
   * Writes the encoded records. Unless `unsafeNoFsync` is set, the file was opened with
   * `durableWrites`, so the records are on disk when the write returns.
   */
  async #write(): Promise<void> {
    this.#throwIfFailed();
    const bytes = this.#encoder.length;
    if (bytes === 0) return;
    const started = this.#clock.monotonicMillis();
    await this.#file.write(this.#encoder.parts(), this.#offset);
    this.#offset += bytes;
    this.#metrics.writtenBytes.inc(bytes);
    this.#encoder.clear();
    if (this.#isSafe) this.#observeSync(this.#clock.monotonicMillis() - started);
  }

  #observeSync(millis: number): void {
    this.#metrics.syncSeconds.observe(millis / 1000);
    if (millis > SLOW_SYNC_MILLIS) {
      this.#logger.warn('slow fdatasync', {
        took: formatGoMillis(millis),
        'expected-duration': '1s',
      });
    }
  }

  /** Finishes the current segment and switches to the prepared segment. */
  async #cut(): Promise<void> {
    const old = this.#file;
    await this.#write();
    await old.truncate(this.#offset);
    if (this.#isSafe) await old.datasync();
    const { file, path } = await this.#next.take();
    const segment = segmentName(this.#current().sequence + 1, this.#lastIndex + 1);
    this.#file = file;
    this.#offset = 0;
    await old.close();
    this.#encoder.crcRecord();
    this.#encoder.record(RecordType.Metadata, this.#metadata);
    if (!isEmptyHardState(this.#savedState)) this.#encoder.state(this.#savedState);
    await this.#write();
    await this.#fs.rename(path, join(this.#directory, segment.name));
    await this.#fs.syncDirectory(this.#directory);
    this.#held.push(segment);
    this.#next.prepare();
    this.#logger.info('created a new WAL segment', {
      path: join(this.#directory, segment.name),
    });
  }
}

async function openSegment(
  fs: Fs,
  directory: string,
  tail: WalTail,
  options: WalWriterOptions,
): Promise<FileHandle> {
  const segment = tail.segments.at(-1);
  if (segment === undefined) throw new WalError('file-not-found', 'wal: file not found');
  return fs.open(join(directory, segment.name), {
    write: true,
    durableWrites: !options.unsafeNoFsync,
  });
}

function writeFailed(error: unknown, file: string | undefined): Error {
  if (error instanceof WalError) return error;
  const reason = errorMessage(error);
  return new WalError('write-failed', `wal: write failed: ${reason}`, { file, cause: error });
}

interface NewWal {
  readonly metadata: Buffer;
  /** Length to which the first segment is extended, in bytes. */
  readonly segmentBytes: number;
}

/**
 * The first segment has this name until it is complete. Readers ignore names that end in `.tmp`.
 */
const TEMPORARY_NAME = 'first.tmp';

/**
 * Creates a new log: the directory, if it is missing, and the first segment. After a crash the
 * segment is either complete or missing. Other files in the directory are kept, and the directory
 * may be a mount point. (etcd instead replaces the whole directory: server/storage/wal/wal.go,
 * `Create`.)
 *
 * @throws {WalError} file-exists
 */
async function createWalDirectory(fs: Fs, directory: string, wal: NewWal): Promise<WalTail> {
  if (await haveWal(fs, directory)) {
    throw new WalError('file-exists', 'file already exists', { file: directory });
  }
  if ((await fs.stat(directory)) === undefined) {
    await fs.makeDirectory(directory, { recursive: true, mode: DIRECTORY_MODE });
    await fs.syncDirectory(dirname(directory));
  }
  return writeFirstSegment(fs, directory, wal);
}

async function writeFirstSegment(fs: Fs, directory: string, wal: NewWal): Promise<WalTail> {
  const { metadata, segmentBytes } = wal;
  const segment = segmentName(0, 0);
  const encoder = new RecordEncoder();
  encoder.crcRecord();
  encoder.record(RecordType.Metadata, metadata);
  encoder.record(
    RecordType.Snapshot,
    encodeSnapshotRecord({ index: 0, term: 0, confState: undefined }),
  );
  const temporaryPath = join(directory, TEMPORARY_NAME);
  const file = await fs.open(temporaryPath, { write: true, create: true, truncate: true });
  try {
    await file.truncate(segmentBytes);
    await file.write(encoder.parts(), 0);
    await file.datasync();
  } finally {
    await file.close();
  }
  await fs.rename(temporaryPath, join(directory, segment.name));
  await fs.syncDirectory(directory);
  return {
    metadata,
    segments: [segment],
    fileBytes: segmentBytes,
    offset: encoder.length,
    crc: encoder.crc,
    lastIndex: 0,
  };
}
