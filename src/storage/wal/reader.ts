import { EMPTY_BYTES } from '../../base/bytes.js';
import { type Logger, silentLogger } from '../../base/logger.js';
import type { Fs } from '../../base/platform/files/fs.js';
import type { EntryFields } from '../../protocol/proto/hot/entry.js';
import type { RecordFields } from '../../protocol/proto/hot/record.js';
import { type RecordPosition, readRecords, SEGMENT_START, type WalEnd } from './record-reader.js';
import {
  decodeHardState,
  decodeLogEntry,
  decodeSnapshotRecord,
  type HardState,
  RecordType,
  type SnapshotRecord,
} from './record-types.js';
import { type SegmentName, segmentsFrom } from './segment-name.js';
import { listSegments } from './segments.js';
import { WalError } from './wal-error.js';

/** The snapshot after which reading starts. With index 0 and term 0, the whole log is read. */
export interface WalStart {
  readonly index: number;
  readonly term: number;
}

export const WAL_BEGINNING: WalStart = { index: 0, term: 0 };

/** The state that a writer needs to continue after the last record. */
export interface WalTail {
  readonly metadata: Buffer;
  /** The segments from the start snapshot onwards. New records are appended to the last segment. */
  readonly segments: readonly SegmentName[];
  /** Length of the last segment in bytes. */
  readonly fileBytes: number;
  /** Offset after the last valid record of the last segment. */
  readonly offset: number;
  /** Running CRC up to `offset`. */
  readonly crc: number;
  /** Index of the last entry, or of the start snapshot if no entry follows it. */
  readonly lastIndex: number;
}

export interface WalContents {
  /** Empty if the log has no metadata record. */
  readonly metadata: Buffer;
  /** Undefined if the log has no state record. */
  readonly hardState: HardState | undefined;
  /**
   * The entries after the start snapshot, without gaps. They include entries above
   * `hardState.commit`, which must not be applied yet.
   */
  readonly entries: EntryFields[];
  /** Whether the log contains a record of the start snapshot. */
  readonly snapshotFound: boolean;
  /**
   * Set if the log ends in the middle of a record. The log must then be repaired before a writer
   * can continue.
   */
  readonly torn: WalError | undefined;
  readonly tail: WalTail;
}

export interface WalReadOptions {
  readonly logger?: Logger;
}

export interface WalContentsOptions extends WalReadOptions {
  /** Entries up to this index are returned without their data, to save memory. Default 0. */
  readonly dataAfter?: number;
}

/**
 * Reads a log from `start` onwards. If an index occurs again, the new entry replaces the old entry
 * at that index and all entries after it. Changes nothing on disk.
 *
 * @throws {WalError} any fault except unexpected-eof, which is returned in `torn`
 */
export async function readWal(
  fs: Fs,
  directory: string,
  start: WalStart = WAL_BEGINNING,
  options: WalContentsOptions = {},
): Promise<WalContents> {
  const all = await listSegments(fs, directory, options.logger ?? silentLogger);
  const segments = segmentsFrom(all, start.index);
  const collector = new EntryCollector(start, options.dataAfter ?? 0);
  const end = await readRecords(
    fs,
    directory,
    segments,
    (record, position) => collector.take(record, position),
    SEGMENT_START,
    true,
  );
  return collector.contents(segments, end);
}

/**
 * Returns the snapshots that a member may start from, in ascending order. These are the snapshots
 * in the log whose index is at most the commit index. As long as the first segment exists, the list
 * begins with the empty snapshot (index 0, term 0).
 *
 * The log does not always record them in this order: the member may finish a snapshot of its own
 * state after it has recorded a newer snapshot from the leader.
 */
export async function validSnapshots(
  fs: Fs,
  directory: string,
  options: WalReadOptions = {},
): Promise<SnapshotRecord[]> {
  const segments = await listSegments(fs, directory, options.logger ?? silentLogger);
  const { snapshots, commit = 0 } = await readSnapshots(fs, directory, segments);
  return snapshots
    .filter((snapshot) => snapshot.index <= commit)
    .sort((one, other) => one.index - other.index);
}

/**
 * Returns the last snapshot that {@link validSnapshots} would return. Reads the segments from the
 * end of the log and stops as soon as the result is certain, usually after one segment.
 */
export async function newestSnapshot(
  fs: Fs,
  directory: string,
  options: WalReadOptions = {},
): Promise<SnapshotRecord | undefined> {
  const segments = await listSegments(fs, directory, options.logger ?? silentLogger);
  const candidates: SnapshotRecord[] = [];
  let commit: number | undefined;
  for (const segment of segments.toReversed()) {
    const found = await readSnapshots(fs, directory, [segment]);
    candidates.push(...found.snapshots);
    commit ??= found.commit;
    // Earlier segments record only snapshots whose index is below the index in this segment's name.
    const newest = candidates
      .filter(({ index }) => commit !== undefined && index <= commit && index + 1 >= segment.index)
      .sort((one, other) => one.index - other.index)
      .at(-1);
    if (newest !== undefined) return newest;
  }
  return (await validSnapshots(fs, directory, options)).at(-1);
}

/** Returns the metadata of the newest segment that still has them, however damaged the log is. */
export async function readMetadata(fs: Fs, directory: string): Promise<Buffer | undefined> {
  for (const segment of (await listSegments(fs, directory, silentLogger)).toReversed()) {
    let metadata: Buffer | undefined;
    const visit = ({ type, data }: RecordFields): void => {
      if (type === RecordType.Metadata) metadata ??= Buffer.from(data);
    };
    try {
      await readRecords(fs, directory, [segment], visit, SEGMENT_START, true);
    } catch (error) {
      if (!(error instanceof WalError)) throw error;
    }
    if (metadata !== undefined) return metadata;
  }
  return undefined;
}

/** Returns the snapshots recorded in the segments, and the commit index of the last hard state. */
async function readSnapshots(
  fs: Fs,
  directory: string,
  segments: readonly SegmentName[],
): Promise<{ snapshots: SnapshotRecord[]; commit: number | undefined }> {
  const snapshots: SnapshotRecord[] = [];
  let commit: number | undefined;
  const visit = (record: RecordFields): void => {
    if (record.type === RecordType.Snapshot) snapshots.push(decodeSnapshotRecord(record.data));
    else if (record.type === RecordType.State) commit = decodeHardState(record.data).commit;
  };
  await readRecords(fs, directory, segments, visit, SEGMENT_START, true);
  return { snapshots, commit };
}

/**
 * Collects everything except entries: the metadata, the hard state, and whether the start snapshot
 * was found.
 */
class WalState {
  readonly start: WalStart;
  metadata: Buffer | undefined;
  hardState: HardState | undefined;
  snapshotFound = false;

  constructor(start: WalStart) {
    this.start = start;
  }

  take(record: RecordFields, position: RecordPosition): void {
    switch (record.type) {
      case RecordType.Metadata:
        this.#takeMetadata(record.data, position);
        return;
      case RecordType.State:
        this.hardState = decodeHardState(record.data);
        return;
      case RecordType.Crc:
        return;
      case RecordType.Snapshot:
        this.#takeSnapshot(decodeSnapshotRecord(record.data), position);
        return;
      default:
        throw faultAt(position, 'unexpected-block-type', `unexpected block type ${record.type}`);
    }
  }

  #takeMetadata(metadata: Buffer, position: RecordPosition): void {
    if (this.metadata !== undefined && !this.metadata.equals(metadata)) {
      throw faultAt(position, 'metadata-conflict', 'wal: conflicting metadata found');
    }
    this.metadata = Buffer.from(metadata);
  }

  #takeSnapshot(snapshot: SnapshotRecord, position: RecordPosition): void {
    if (snapshot.index !== this.start.index) return;
    if (snapshot.term !== this.start.term) {
      throw faultAt(position, 'snapshot-mismatch', 'wal: snapshot mismatch');
    }
    this.snapshotFound = true;
  }
}

class EntryCollector {
  readonly #state: WalState;
  readonly #entries: EntryFields[] = [];
  readonly #dataAfter: number;
  #lastIndex: number;
  /** Term of the entry at the start snapshot's index, if the log contains that entry. */
  #termAtStart: number | undefined;

  constructor(start: WalStart, dataAfter: number) {
    this.#state = new WalState(start);
    this.#lastIndex = start.index;
    this.#dataAfter = dataAfter;
  }

  take(record: RecordFields, position: RecordPosition): void {
    if (record.type !== RecordType.Entry) {
      this.#state.take(record, position);
      if (record.type === RecordType.Snapshot) this.#takeSnapshot(record.data);
      return;
    }
    const entry = decodeLogEntry(record.data);
    const { start } = this.#state;
    if (entry.index <= start.index) {
      this.#takeBeforeStart(entry);
      return;
    }
    const place = entry.index - start.index - 1;
    if (place > this.#entries.length) {
      throw faultAt(
        position,
        'slice-out-of-range',
        `wal: slice bounds out of range, snapshot[Index: ${start.index}, Term: ${start.term}], ` +
          `current entry[Index: ${entry.index}, Term: ${entry.term}], ` +
          `len(ents): ${this.#entries.length}`,
      );
    }
    this.#entries.length = place;
    // Copy the data, because the memory of the record is reused.
    const data = entry.index > this.#dataAfter ? Buffer.from(entry.data) : EMPTY_BYTES;
    this.#entries.push({ ...entry, data });
    this.#lastIndex = entry.index;
  }

  /**
   * Handles an entry at or before the index of the start snapshot. Such an entry still replaces all
   * entries with higher indexes. If those entries were kept, they would follow entries of a later
   * term, and the member could vote for a leader that lacks committed entries.
   */
  #takeBeforeStart({ index, term }: EntryFields): void {
    this.#clear();
    this.#termAtStart = index === this.#state.start.index ? term : undefined;
  }

  /**
   * A snapshot from the leader replaces the whole log, while a snapshot of the member's own state
   * removes no entries. The start snapshot came from the leader if the log does not contain the
   * snapshot's last entry.
   */
  #takeSnapshot(data: Buffer): void {
    const { start } = this.#state;
    if (decodeSnapshotRecord(data).index !== start.index) return;
    if (this.#termAtStart !== start.term) this.#clear();
    this.#termAtStart = start.term;
  }

  #clear(): void {
    this.#entries.length = 0;
    this.#lastIndex = this.#state.start.index;
  }

  contents(segments: readonly SegmentName[], end: WalEnd): WalContents {
    const { metadata = Buffer.alloc(0), hardState, snapshotFound } = this.#state;
    const { fileBytes, offset, crc, torn } = end;
    const tail = { metadata, segments, fileBytes, offset, crc, lastIndex: this.#lastIndex };
    return { metadata, hardState, entries: this.#entries, snapshotFound, torn, tail };
  }
}

function faultAt(position: RecordPosition, fault: WalError['fault'], message: string): WalError {
  return new WalError(fault, message, { file: position.segment.name, offset: position.offset });
}
