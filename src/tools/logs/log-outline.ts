import { DecodeError } from '../../protocol/proto/decode-error.js';
import type { EntryFields } from '../../protocol/proto/hot/entry.js';
import {
  decodeHardState,
  decodeLogEntry,
  decodeSnapshotRecord,
  decodeWalIdentity,
  EMPTY_HARD_STATE,
  type HardState,
  RecordType,
  type SnapshotRecord,
  type WalIdentity,
} from '../../storage/wal/record-types.js';
import type { LogFile } from './find-log.js';
import type { LogDamage, ScanEnd, ScannedRecord } from './scan-records.js';

/** Maximum number of runs and of snapshot records. A log with more is read only up to there. */
const MAX_PARTS = 200_000;
/** Maximum number of damaged places that are listed. The last one then stands for all others. */
const MAX_DAMAGE = 1_000;

/** Entries of one term that follow each other in one file. */
export interface EntryRun {
  readonly file: LogFile;
  /** Offset of the record of the first entry, and that record's checksum. */
  readonly offset: number;
  readonly crc: number;
  readonly term: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** Index of the last entry in the file. Later entries have replaced those above `lastIndex`. */
  readonly writtenIndex: number;
  /** Entries above this index were not committed yet when a part of the log went missing. */
  readonly certainIndex: number;
  readonly isVerified: boolean;
}

/** Entries that the log lacks. The member never had those that a snapshot from the leader covers. */
export interface LogGap {
  readonly from: number;
  readonly to: number;
  readonly cause: 'damage' | 'snapshot';
}

/** Everything about a log except its entries. */
export interface LogOutline extends ScanEnd {
  /** Ids of the member and its cluster; zero if the log does not contain them. */
  readonly identity: WalIdentity;
  readonly hardState: HardState;
  readonly snapshots: readonly SnapshotRecord[];
  /** The first and last entry; 0 if there are no entries. */
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** The entries that were not replaced, in ascending order. */
  readonly runs: readonly EntryRun[];
  /** The same, with the runs that were replaced as a whole, in the order of the files. */
  readonly writtenRuns: readonly EntryRun[];
  readonly gaps: readonly LogGap[];
  readonly damage: readonly LogDamage[];
  /** Whether the log begins with the first entry of a cluster that had no keys then. */
  readonly beginsEmpty: boolean;
}

/** Whether nothing is damaged or lost. Purged files and a torn end do not count. */
export function isComplete({ damage, gaps }: Pick<LogOutline, 'damage' | 'gaps'>): boolean {
  return damage.length === 0 && gaps.every(({ cause }) => cause === 'snapshot');
}

type Run = { -readonly [Field in keyof EntryRun]: EntryRun[Field] };

/**
 * Collects the outline while the records of a log are read. As at a member's start, an entry
 * replaces all earlier entries with the same or a higher index.
 */
export class OutlineBuilder {
  #metadata: Buffer | undefined;
  #identity: WalIdentity = { memberId: 0n, clusterId: 0n };
  #hardState = EMPTY_HARD_STATE;
  readonly #snapshots: SnapshotRecord[] = [];
  readonly #runs: Run[] = [];
  readonly #writtenRuns: Run[] = [];
  readonly #damage: LogDamage[] = [];
  /** Indexes of the snapshots that came from the leader. */
  readonly #received = new Set<number>();
  /** The newest snapshot record, until the log shows that the member went on from it. */
  #announced: SnapshotRecord | undefined;
  /** The run that the next entry may continue. */
  #open: Run | undefined;
  /** The commit index before the latest damage, until a verified entry follows. */
  #commitAtDamage: number | undefined;
  #isFull = false;

  damage(damage: LogDamage): void {
    this.#open = undefined;
    this.#commitAtDamage ??= this.#hardState.commit;
    const last = this.#damage.at(-1);
    const continues =
      last?.file === damage.file && last.kind === damage.kind && last.end === damage.offset;
    if (continues) this.#damage[this.#damage.length - 1] = { ...last, end: damage.end };
    else if (this.#damage.length < MAX_DAMAGE - 1) this.#damage.push(damage);
    else this.#damage[MAX_DAMAGE - 1] = { ...damage, reason: 'the last of many more places' };
  }

  record(record: ScannedRecord): void {
    if (this.#isFull) return;
    if (this.#writtenRuns.length + this.#snapshots.length >= MAX_PARTS) {
      this.#isFull = true;
      this.#refuse(record, 'unreadable', `not read: the log has over ${MAX_PARTS} parts`);
      return;
    }
    try {
      if (record.type === RecordType.Entry) this.#takeEntry(decodeLogEntry(record.data), record);
      else if (record.isVerified) this.#takeOther(record);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      if (!record.isVerified) return;
      this.#refuse(record, 'garbage', `wal: cannot decode record: ${error.reason}`);
    }
  }

  finish({ segments, torn }: ScanEnd): LogOutline {
    this.#doubtAcross(undefined);
    const runs = this.#runs;
    const firstIndex = runs[0]?.firstIndex ?? 0;
    // A restored member has a log from entry 1 too. Only such a log has a snapshot of term 1.
    const elected = runs.find(({ term }) => term > 1);
    const mayBeRestored =
      this.#snapshots.some(({ index, term }) => index > 0 && term === 1) ||
      this.#damage.some(
        ({ file, offset }) =>
          file === runs[0]?.file.name && offset < (elected?.offset ?? offset + 1),
      );
    return {
      segments,
      torn,
      identity: this.#identity,
      hardState: this.#hardState,
      snapshots: this.#snapshots,
      firstIndex,
      lastIndex: runs.at(-1)?.lastIndex ?? 0,
      lastTerm: runs.at(-1)?.term ?? 0,
      runs,
      writtenRuns: this.#writtenRuns,
      gaps: this.#gaps(),
      damage: this.#damage,
      beginsEmpty: firstIndex === 1 && !mayBeRestored,
    };
  }

  #takeOther(record: ScannedRecord): void {
    const { type, data } = record;
    if (type === RecordType.State) {
      const state = decodeHardState(data);
      if (state.commit >= (this.#announced?.index ?? Number.POSITIVE_INFINITY)) this.#goOn();
      const isStale = this.#commitAtDamage !== undefined && state.commit < this.#hardState.commit;
      if (!isStale) this.#hardState = state;
    } else if (type === RecordType.Snapshot) {
      const snapshot = decodeSnapshotRecord(data);
      this.#snapshots.push(snapshot);
      if (snapshot.index > this.#hardState.commit) this.#announced = snapshot;
    } else if (type === RecordType.Metadata) {
      if (this.#metadata?.equals(data) === false) {
        this.#refuse(record, 'garbage', 'wal: conflicting metadata found');
        return;
      }
      this.#identity = decodeWalIdentity(data);
      this.#metadata = Buffer.from(data);
    } else if (type !== RecordType.Crc || data.length > 0) {
      this.#refuse(record, 'garbage', `unexpected block type ${type}`);
    }
  }

  #takeEntry({ index, term }: EntryFields, record: ScannedRecord): void {
    const { file, offset, crc, isVerified } = record;
    if (index - 1 === this.#announced?.index && isVerified) this.#goOn();
    const last = this.#runs.at(-1)?.lastIndex;
    if (!isVerified) {
      // Its index may be wrong too, so it replaces nothing. If the index is too high, the next
      // entry replaces this one.
      const isInPlace = record.computedCrc === undefined || index === (last ?? index - 1) + 1;
      if (index <= (last ?? 0) || !isInPlace) return;
    } else if (this.#commitAtDamage !== undefined) {
      if (index <= Math.min(this.#commitAtDamage, last ?? 0)) {
        this.#refuse(record, 'foreign', 'entries that would replace committed ones');
        return;
      }
      this.#cut(index);
      this.#doubtAcross(term);
    }
    const open = this.#open;
    if (open?.lastIndex === index - 1 && open.term === term && open.file === file && isVerified) {
      open.lastIndex = index;
      open.writtenIndex = index;
      return;
    }
    this.#cut(index);
    const indexes = { firstIndex: index, lastIndex: index, writtenIndex: index };
    const certainIndex = Number.POSITIVE_INFINITY;
    const run = { file, offset, crc, term, ...indexes, certainIndex, isVerified };
    this.#runs.push(run);
    this.#writtenRuns.push(run);
    this.#open = isVerified && record.computedCrc === undefined ? run : undefined;
  }

  /** Takes the announced snapshot into account. If the log lacks its entry, the leader sent it. */
  #goOn(): void {
    const { index, term } = this.#announced as SnapshotRecord;
    this.#announced = undefined;
    const run = this.#runs.findLast(({ firstIndex }) => firstIndex <= index);
    const isInLog = run !== undefined && index <= run.lastIndex && run.term === term;
    const isBeforeLog = run === undefined && this.#runs.length > 0;
    // Behind damage, the entry may be among the lost ones.
    if (isInLog || isBeforeLog || this.#commitAtDamage !== undefined) return;
    this.#cut(index);
    this.#doubt(this.#hardState.commit, term);
    this.#received.add(index);
  }

  /** @param term the term of the first entry behind the damage, if there is one */
  #doubtAcross(term: number | undefined): void {
    const commit = this.#commitAtDamage;
    this.#commitAtDamage = undefined;
    if (commit !== undefined) this.#doubt(commit, term ?? this.#hardState.term);
  }

  /**
   * Marks the entries that a missing part of the log may have replaced: those that were not
   * committed, unless the leader that made them also made what follows the missing part.
   */
  #doubt(commit: number, nextTerm: number): void {
    for (let at = this.#runs.length - 1; at >= 0; at--) {
      const run = this.#runs[at] as Run;
      if (run.lastIndex <= commit || run.certainIndex <= commit) return;
      if (run.term >= nextTerm && run.isVerified) return;
      if (run.term < nextTerm) run.certainIndex = commit;
    }
  }

  /** Drops the entries from `index` on. */
  #cut(index: number): void {
    for (let run = this.#runs.at(-1); run !== undefined; run = this.#runs.at(-1)) {
      if (run.lastIndex < index) return;
      this.#open = undefined;
      run.lastIndex = Math.max(run.firstIndex, index) - 1;
      if (run.lastIndex < run.firstIndex) this.#runs.pop();
    }
  }

  #gaps(): LogGap[] {
    const gaps: LogGap[] = [];
    const received = [...this.#received].sort((a, b) => b - a);
    const add = (first: number, to: number): void => {
      let from = first;
      let snapshot = 0;
      while ((received.at(-1) ?? to + 1) <= to) snapshot = received.pop() as number;
      if (snapshot >= from) gaps.push({ from, to: snapshot, cause: 'snapshot' });
      from = Math.max(from, snapshot + 1);
      if (from <= to) gaps.push({ from, to, cause: 'damage' });
    };
    const [first] = this.#runs;
    if (first === undefined) return gaps;
    // The name of a file tells where it begins, in case its first records are lost.
    const isStartLost = this.#damage.some(
      ({ file, offset }) => file === first.file.name && offset < first.offset,
    );
    let last =
      (isStartLost ? Math.max(1, first.file.index ?? first.firstIndex) : first.firstIndex) - 1;
    for (const { firstIndex, lastIndex } of this.#runs) {
      add(last + 1, firstIndex - 1);
      last = lastIndex;
    }
    add(last + 1, this.#hardState.commit);
    return gaps;
  }

  #refuse({ file, offset, end }: ScannedRecord, kind: LogDamage['kind'], reason: string): void {
    this.damage({ kind, file: file.name, offset, end, reason });
  }
}
