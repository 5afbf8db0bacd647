import { silentLogger } from '../../../base/logger.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import type { EntryFields } from '../../../protocol/proto/hot/entry.js';
import type { RecordFields } from '../../../protocol/proto/hot/record.js';
import { type RecordPosition, readRecords } from '../../../storage/wal/record-reader.js';
import {
  decodeHardState,
  decodeLogEntry,
  decodeSnapshotRecord,
  decodeWalIdentity,
  EMPTY_HARD_STATE,
  type HardState,
  RecordType,
  type WalIdentity,
} from '../../../storage/wal/record-types.js';
import { type SegmentName, segmentsFrom } from '../../../storage/wal/segment-name.js';
import { listSegments } from '../../../storage/wal/segments.js';
import { WalError } from '../../../storage/wal/wal-error.js';
import type { KeptSegments } from './log-directory.js';

/** The snapshot after which a dump starts. */
export interface DumpStart {
  readonly index: number;
  /** If undefined, any term is accepted, and the log need not have a record of the snapshot. */
  readonly term: number | undefined;
}

/** A truncation of the log: record number `record` drops all earlier entries from `index` on. */
interface Rewind {
  readonly record: number;
  readonly index: number;
}

/** Everything about a log except its entries, which {@link readEntries} reads in a second pass. */
export interface LogOutline {
  readonly start: DumpStart;
  readonly segments: readonly SegmentName[];
  /** Ids of the member and its cluster; zero if the log does not contain them. */
  readonly identity: WalIdentity;
  readonly hardState: HardState;
  /** Index of the last entry, or the start index if there are no entries. */
  readonly lastIndex: number;
  /** Set if the log ends within a record. */
  readonly torn: WalError | undefined;
  /** Set if entries are missing. The outline ends at the gap. */
  readonly gap: WalError | undefined;
  /** Number of records. Records written later are not part of the outline. */
  readonly records: number;
  /** Truncations, sorted by record number. Their indexes are strictly increasing. */
  readonly rewinds: readonly Rewind[];
}

export interface OutlineOptions {
  /** Whether to stop at missing entries instead of failing. */
  readonly stopAtGap: boolean;
}

/** Thrown to stop reading. */
class EnoughError extends Error {}

/**
 * Reads a log for {@link readEntries} without keeping entries. As during a member's startup, each
 * entry replaces all previously written entries with the same or a higher index.
 * @throws WalError, ErrnoException
 */
export async function readOutline(
  fs: Fs,
  files: KeptSegments,
  directory: string,
  start: DumpStart,
  { stopAtGap }: OutlineOptions,
): Promise<LogOutline> {
  // Fail if the directory does not exist. `listSegments` would treat it as empty.
  await fs.readDirectory(directory);
  const all = await listSegments(fs, directory, silentLogger);
  const segments = segmentsFrom(all, start.index);
  const builder = new OutlineBuilder(start);
  let torn: WalError | undefined;
  let gap: WalError | undefined;
  try {
    const end = await readRecords(files, directory, segments, (record, position) =>
      builder.take(record, position),
    );
    torn = end.torn;
  } catch (error) {
    const isGap = error instanceof WalError && error.fault === 'slice-out-of-range';
    if (!isGap || !stopAtGap) throw error;
    gap = error;
  }
  if (!builder.snapshotFound && start.term !== undefined && gap === undefined) {
    throw new WalError('snapshot-not-found', 'wal: snapshot not found', { file: directory });
  }
  const { identity, hardState, lastIndex, records, rewinds } = builder;
  return { start, segments, identity, hardState, lastIndex, torn, gap, records, rewinds };
}

/**
 * Passes the entries of an outline to `take`, sorted by index. Only one chunk is in memory at a
 * time.
 * @param take called for each entry. The entry's data is valid only during the call. If the
 *   callback returns a promise, reading waits for it
 * @throws WalError, ErrnoException, and any error from `take`
 */
export async function readEntries(
  files: KeptSegments,
  directory: string,
  { start, segments, records, rewinds }: LogOutline,
  take: (entry: EntryFields) => void | Promise<void>,
): Promise<void> {
  let record = 0;
  let next = 0;
  try {
    await readRecords(files, directory, segments, ({ type, data }) => {
      if (record === records) throw new EnoughError();
      const own = record++;
      if (type !== RecordType.Entry) return;
      const entry = decodeLogEntry(data);
      while ((rewinds[next]?.record ?? records) <= own) next += 1;
      const limit = rewinds[next]?.index ?? Number.POSITIVE_INFINITY;
      if (entry.index > start.index && entry.index < limit) return take(entry);
    });
  } catch (error) {
    if (!(error instanceof EnoughError)) throw error;
  }
}

/** Collects the outline while the records of a log are read. */
class OutlineBuilder {
  readonly #start: DumpStart;
  #metadata: Buffer | undefined;
  identity: WalIdentity = { memberId: 0n, clusterId: 0n };
  hardState = EMPTY_HARD_STATE;
  snapshotFound = false;
  lastIndex: number;
  records = 0;
  rewinds: Rewind[] = [];
  /** Term of the entry at the start index, if the log contains that entry. */
  #termAtStart: number | undefined;

  constructor(start: DumpStart) {
    this.#start = start;
    this.lastIndex = start.index;
  }

  take({ type, data }: RecordFields, position: RecordPosition): void {
    switch (type) {
      case RecordType.Metadata:
        this.#takeMetadata(data, position);
        break;
      case RecordType.Entry:
        this.#takeEntry(decodeLogEntry(data), position);
        break;
      case RecordType.State:
        this.hardState = decodeHardState(data);
        break;
      case RecordType.Crc:
        break;
      case RecordType.Snapshot:
        this.#takeSnapshot(data, position);
        break;
      default:
        throw faultAt(position, 'unexpected-block-type', `unexpected block type ${type}`);
    }
    this.records += 1;
  }

  #takeMetadata(metadata: Buffer, position: RecordPosition): void {
    if (this.#metadata !== undefined && !this.#metadata.equals(metadata)) {
      throw faultAt(position, 'metadata-conflict', 'wal: conflicting metadata found');
    }
    this.identity = decodeWalIdentity(metadata);
    this.#metadata = Buffer.from(metadata);
  }

  #takeEntry({ index, term }: EntryFields, position: RecordPosition): void {
    const start = this.#start.index;
    if (index > this.lastIndex + 1) {
      throw faultAt(
        position,
        'slice-out-of-range',
        `wal: slice bounds out of range, snapshot[Index: ${start}, Term: ${this.#start.term ?? 0}], ` +
          `current entry[Index: ${index}, Term: ${term}], len(ents): ${this.lastIndex - start}`,
      );
    }
    // An entry replaces all entries with higher indexes, even if its own index is below the start
    // index.
    if (index <= this.lastIndex) this.#rewind(index);
    if (index > start) this.lastIndex = index;
    else this.#termAtStart = index === start ? term : undefined;
  }

  /**
   * Handles a snapshot record. A snapshot that came from the leader replaces the whole log, whereas
   * a snapshot that the member made itself replaces nothing. A snapshot came from the leader if the
   * log does not contain the snapshot's last entry.
   */
  #takeSnapshot(data: Buffer, position: RecordPosition): void {
    const { index, term } = decodeSnapshotRecord(data);
    const { index: start, term: startTerm } = this.#start;
    if (index !== start) return;
    if (startTerm !== undefined && term !== startTerm) {
      throw faultAt(position, 'snapshot-mismatch', 'wal: snapshot mismatch');
    }
    this.snapshotFound = true;
    if (this.#termAtStart !== term) this.#rewind(start);
    this.#termAtStart = term;
  }

  /** Drops the entries from `index` on. */
  #rewind(index: number): void {
    if (this.lastIndex === this.#start.index) return;
    // This rewind supersedes all earlier rewinds to the same index or a higher one.
    while ((this.rewinds.at(-1)?.index ?? -1) >= index) this.rewinds.pop();
    this.rewinds.push({ record: this.records, index });
    this.lastIndex = Math.max(this.#start.index, index - 1);
  }
}

function faultAt(position: RecordPosition, fault: WalError['fault'], message: string): WalError {
  return new WalError(fault, message, { file: position.segment.name, offset: position.offset });
}
