import type { EntryFields } from '../../protocol/proto/hot/entry.js';
import type { RecordFields } from '../../protocol/proto/hot/record.js';
import {
  decodeHardState,
  decodeLogEntry,
  decodeSnapshotRecord,
  decodeWalIdentity,
  EMPTY_HARD_STATE,
  type HardState,
  RecordType,
  type SnapshotRecord,
} from '../../storage/wal/record-types.js';

/*
 * The rules by which `wal verify` (`verify-log.ts`) judges the order of a log's records. Checksums
 * show that each record is intact, but not that the records fit together: for example, no index may
 * be skipped, no committed entry may be replaced, and terms may not fall.
 */

/** Thrown for a record that is valid in itself but contradicts the records before it. */
export class Contradiction extends Error {
  override readonly name = 'Contradiction';
}

/** Consecutive entries of one term, which begin at `index` and end where the next run begins. */
interface TermRun {
  readonly index: number;
  readonly term: number;
}

/** The range of entries in a log. The indexes are 0 if the log has no entries. */
export interface LogExtent {
  readonly entries: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
}

/** Checks that the records of a log are consistent with each other, without storing the records. */
export class LogCheck {
  hardState: HardState = EMPTY_HARD_STATE;
  readonly snapshots: SnapshotRecord[] = [];
  #metadata: Buffer | undefined;
  #sawEntry = false;
  /** Undefined until the first entry or snapshot. */
  #firstIndex: number | undefined;
  #lastIndex = 0;
  #runs: TermRun[] = [];

  /** Index of the last entry, or of a snapshot that replaced the whole log. */
  get lastIndex(): number {
    return this.#lastIndex;
  }

  get extent(): LogExtent {
    const first = this.#firstIndex ?? 1;
    const entries = Math.max(0, this.#lastIndex - first + 1);
    const lastTerm = this.#termAt(this.#lastIndex) ?? 0;
    return {
      entries,
      firstIndex: entries > 0 ? first : 0,
      lastIndex: entries > 0 ? this.#lastIndex : 0,
      lastTerm,
    };
  }

  /**
   * Checks the next record.
   * @param place index of the record within its segment, starting at 0
   * @throws Contradiction, DecodeError
   */
  take({ type, data }: RecordFields, place: number): void {
    if (place === 0 && type !== RecordType.Crc) {
      throw new Contradiction('the segment does not begin with a crc record');
    }
    if (place === 1 && type !== RecordType.Metadata) {
      throw new Contradiction('the second record of the segment is not metadata');
    }
    switch (type) {
      case RecordType.Metadata:
        this.#takeMetadata(data);
        return;
      case RecordType.Entry:
        this.#takeEntry(decodeLogEntry(data));
        return;
      case RecordType.State:
        this.#takeState(decodeHardState(data));
        return;
      case RecordType.Snapshot:
        this.#takeSnapshot(decodeSnapshotRecord(data));
        return;
      case RecordType.Crc:
        if (data.length > 0) throw new Contradiction('a crc record with data');
        return;
      default:
        throw new Contradiction(`unexpected block type ${type}`);
    }
  }

  #takeMetadata(metadata: Buffer): void {
    decodeWalIdentity(metadata);
    if (this.#metadata !== undefined && !this.#metadata.equals(metadata)) {
      throw new Contradiction('wal: conflicting metadata found');
    }
    this.#metadata = Buffer.from(metadata);
  }

  #takeEntry({ index, term }: EntryFields): void {
    const isFirst = !this.#sawEntry;
    this.#sawEntry = true;
    // Earlier entries may have been in files that were removed.
    if (isFirst && index !== this.#lastIndex + 1) this.#restart(index);
    if (!isFirst && index > this.#lastIndex + 1) {
      throw new Contradiction(`entry ${index} follows entry ${this.#lastIndex}`);
    }
    if (!isFirst && index <= this.hardState.commit) {
      throw new Contradiction(
        `entry ${index} replaces a committed entry: all up to ${this.hardState.commit} are committed`,
      );
    }
    this.#cutRuns(index);
    const before = this.#runs.at(-1);
    if (before !== undefined && term < before.term) {
      throw new Contradiction(
        `entry ${index} has term ${term}, but the entry before it has term ${before.term}`,
      );
    }
    if (before?.term !== term) this.#runs.push({ index, term });
    this.#firstIndex = Math.min(this.#firstIndex ?? index, index);
    this.#lastIndex = index;
  }

  #takeState(state: HardState): void {
    const { term, commit } = this.hardState;
    if (state.term < term) {
      throw new Contradiction(`the state goes back from term ${term} to ${state.term}`);
    }
    if (state.commit < commit) {
      throw new Contradiction(`the state goes back from commit ${commit} to ${state.commit}`);
    }
    this.hardState = state;
  }

  /**
   * Handles a snapshot record. A snapshot that the member made itself ends at an entry that its log
   * has, or that lies before the log's first entry. Any other snapshot came from the leader, and
   * replaces the whole log.
   */
  #takeSnapshot(snapshot: SnapshotRecord): void {
    const { index, term } = snapshot;
    this.snapshots.push(snapshot);
    const isBelow = this.#firstIndex !== undefined && index < this.#firstIndex;
    if (index === 0 || isBelow || this.#termAt(index) === term) return;
    this.#runs = [{ index, term }];
    this.#firstIndex = index + 1;
    this.#lastIndex = index;
  }

  #restart(firstIndex: number): void {
    this.#runs = [];
    this.#firstIndex = firstIndex;
  }

  /** Returns the term of an entry, or undefined if the log does not contain the entry. */
  #termAt(index: number): number | undefined {
    if (index > this.#lastIndex) return undefined;
    return this.#runs.findLast((run) => run.index <= index)?.term;
  }

  #cutRuns(index: number): void {
    while ((this.#runs.at(-1)?.index ?? -1) >= index) this.#runs.pop();
  }
}
