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
} from '../wal/record-types.js';
import type { LogFile } from './find-log.js';
import type { LogDamage, ScanEnd, ScannedRecord } from './scan-records.js';

/*
 * The outline of a write-ahead log is a table of contents: which entries the log has, where they
 * are in its files, and what is damaged or missing. `log-reader.ts` builds it in a first pass over
 * the records, and uses it to go straight to entries afterwards.
 *
 * The files are only ever appended to, so one index can occur several times. If a member has
 * written the entries 10 to 14 in term 2, and a new leader then sends it entry 12 of term 3, the
 * old entries 12 to 14 stay in the file, but are *replaced*.
 */

/**
 * Maximum total number of runs ({@link EntryRun}) and snapshot records in an outline, which limits
 * its memory. The rest of a log that has more is not read, and is reported as damage.
 */
const MAX_PARTS = 200_000;
/** Maximum number of damaged places that are listed. The last one then stands for all others. */
const MAX_DAMAGE = 1_000;

/** Consecutive entries of one term in one file. */
export interface EntryRun {
  readonly file: LogFile;
  /** Offset of the record of the first entry, and that record's checksum. */
  readonly offset: number;
  readonly crc: number;
  readonly term: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** The last index that was written in this run. The entries above `lastIndex` were replaced. */
  readonly writtenIndex: number;
  /**
   * The entries of the run up to this index are certain. Those above it were not committed yet when
   * a part of the log went missing, and a new leader may have replaced them in that part. Infinite
   * if there is no such risk.
   */
  readonly certainIndex: number;
  /** False for an entry whose checksum is wrong or cannot be compared. It is a run by itself. */
  readonly isVerified: boolean;
}

/**
 * Entries that the log lacks. Either they were lost through damage, or the member never had them,
 * because it was far behind and the leader sent it a snapshot instead.
 */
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
  /** All runs in the order in which they were written, including those that were replaced. */
  readonly writtenRuns: readonly EntryRun[];
  readonly gaps: readonly LogGap[];
  readonly damage: readonly LogDamage[];
  /** Whether the log begins with the first entry of a cluster that had no keys then. */
  readonly beginsEmpty: boolean;
}

/**
 * Whether nothing is damaged or lost. It is no loss that the member has purged old files, or that a
 * crash has left half a record at the end.
 */
export function isComplete({ damage, gaps }: Pick<LogOutline, 'damage' | 'gaps'>): boolean {
  return damage.length === 0 && gaps.every(({ cause }) => cause === 'snapshot');
}

type Run = { -readonly [Field in keyof EntryRun]: EntryRun[Field] };

/**
 * Collects the outline while the records of a log are read. An entry replaces all entries that were
 * written before it and have the same or a higher index, as it does when a member starts.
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
  /**
   * The newest snapshot record that is ahead of the commit index. It counts only once a later
   * record shows that the member has continued from it, because the member may have crashed first.
   */
  #pendingSnapshot: SnapshotRecord | undefined;
  /** The run that the next entry may continue. */
  #openRun: Run | undefined;
  /**
   * Set from damage until the next verified entry: the commit index that was known before the
   * damage.
   */
  #commitAtDamage: number | undefined;
  #isFull = false;

  damage(damage: LogDamage): void {
    this.#openRun = undefined;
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
      this.#reportAsDamage(record, 'unreadable', `not read: the log has over ${MAX_PARTS} parts`);
      return;
    }
    try {
      if (record.type === RecordType.Entry) this.#takeEntry(decodeLogEntry(record.data), record);
      else if (record.isVerified) this.#takeOther(record);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      if (!record.isVerified) return;
      this.#reportAsDamage(record, 'garbage', `wal: cannot decode record: ${error.reason}`);
    }
  }

  finish({ segments, torn }: ScanEnd): LogOutline {
    this.#endDamage(undefined);
    const runs = this.#runs;
    const firstIndex = runs[0]?.firstIndex ?? 0;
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
      beginsEmpty: firstIndex === 1 && !this.#mayBeRestored(),
    };
  }

  /**
   * The log of a member that was restored from a snapshot also begins with entry 1, although its
   * database had keys by then. Only such a log has a snapshot record of term 1. That record comes
   * before the first election, so damage in that part of the log may have destroyed it.
   */
  #mayBeRestored(): boolean {
    if (this.#snapshots.some(({ index, term }) => index > 0 && term === 1)) return true;
    const firstFile = this.#runs[0]?.file.name;
    const elected = this.#runs.find(({ term }) => term > 1);
    return this.#damage.some(
      ({ file, offset }) => file === firstFile && offset < (elected?.offset ?? offset + 1),
    );
  }

  #takeOther(record: ScannedRecord): void {
    const { type, data } = record;
    if (type === RecordType.State) {
      const state = decodeHardState(data);
      if (state.commit >= (this.#pendingSnapshot?.index ?? Number.POSITIVE_INFINITY))
        this.#confirmSnapshot();
      // A commit index never falls. If a record that is found after damage has a lower one, it is
      // taken for leftover old data and ignored.
      const isStale = this.#commitAtDamage !== undefined && state.commit < this.#hardState.commit;
      if (!isStale) this.#hardState = state;
    } else if (type === RecordType.Snapshot) {
      const snapshot = decodeSnapshotRecord(data);
      this.#snapshots.push(snapshot);
      if (snapshot.index > this.#hardState.commit) this.#pendingSnapshot = snapshot;
    } else if (type === RecordType.Metadata) {
      if (this.#metadata?.equals(data) === false) {
        this.#reportAsDamage(record, 'garbage', 'wal: conflicting metadata found');
        return;
      }
      this.#identity = decodeWalIdentity(data);
      this.#metadata = Buffer.from(data);
    } else if (type !== RecordType.Crc || data.length > 0) {
      this.#reportAsDamage(record, 'garbage', `unexpected block type ${type}`);
    }
  }

  #takeEntry({ index, term }: EntryFields, record: ScannedRecord): void {
    const { file, offset, crc, isVerified } = record;
    if (index - 1 === this.#pendingSnapshot?.index && isVerified) this.#confirmSnapshot();
    const last = this.#runs.at(-1)?.lastIndex;
    if (!isVerified) {
      // The index of an unverified entry may itself be damaged, so the entry must never replace
      // earlier ones. If its checksum is wrong (`computedCrc` is set), it is accepted only if its
      // index is the very next one. If its checksum just could not be compared, any higher index is
      // accepted: should that be too high, the next verified entry replaces it.
      const isInPlace = record.computedCrc === undefined || index === (last ?? index - 1) + 1;
      if (index <= (last ?? 0) || !isInPlace) return;
    } else if (this.#commitAtDamage !== undefined) {
      if (index <= Math.min(this.#commitAtDamage, last ?? 0)) {
        this.#reportAsDamage(record, 'foreign', 'entries that would replace committed ones');
        return;
      }
      this.#dropEntriesFrom(index);
      this.#endDamage(term);
    }
    const open = this.#openRun;
    if (open?.lastIndex === index - 1 && open.term === term && open.file === file && isVerified) {
      open.lastIndex = index;
      open.writtenIndex = index;
      return;
    }
    this.#dropEntriesFrom(index);
    const indexes = { firstIndex: index, lastIndex: index, writtenIndex: index };
    const certainIndex = Number.POSITIVE_INFINITY;
    const run = { file, offset, crc, term, ...indexes, certainIndex, isVerified };
    this.#runs.push(run);
    this.#writtenRuns.push(run);
    this.#openRun = isVerified && record.computedCrc === undefined ? run : undefined;
  }

  /**
   * Takes the pending snapshot into account. A member that makes a snapshot itself has the
   * snapshot's last entry in its log. If the log lacks that entry, the snapshot came from the
   * leader, and the entries that it covers are missing for a harmless reason.
   */
  #confirmSnapshot(): void {
    const { index, term } = this.#pendingSnapshot as SnapshotRecord;
    this.#pendingSnapshot = undefined;
    const run = this.#runs.findLast(({ firstIndex }) => firstIndex <= index);
    const isInLog = run !== undefined && index <= run.lastIndex && run.term === term;
    const isBeforeLog = run === undefined && this.#runs.length > 0;
    // After damage, the snapshot's entry may simply be among the lost ones.
    if (isInLog || isBeforeLog || this.#commitAtDamage !== undefined) return;
    this.#dropEntriesFrom(index);
    this.#markUncertain(this.#hardState.commit, term);
    this.#received.add(index);
  }

  /**
   * Called at the first verified entry after damage, and at the end of the log.
   * @param term the term of that entry, if there is one
   */
  #endDamage(term: number | undefined): void {
    const commit = this.#commitAtDamage;
    this.#commitAtDamage = undefined;
    if (commit !== undefined) this.#markUncertain(commit, term ?? this.#hardState.term);
  }

  /**
   * Marks the entries that may have been replaced in a missing part of the log. Only a new leader
   * replaces entries, and only uncommitted ones. So these are the entries above `commit` whose term
   * is lower than `nextTerm`, the term of what follows the missing part.
   */
  #markUncertain(commit: number, nextTerm: number): void {
    for (let at = this.#runs.length - 1; at >= 0; at--) {
      const run = this.#runs[at] as Run;
      if (run.lastIndex <= commit || run.certainIndex <= commit) return;
      if (run.term >= nextTerm && run.isVerified) return;
      if (run.term < nextTerm) run.certainIndex = commit;
    }
  }

  /** Drops the entries from `index` on. */
  #dropEntriesFrom(index: number): void {
    for (let run = this.#runs.at(-1); run !== undefined; run = this.#runs.at(-1)) {
      if (run.lastIndex < index) return;
      this.#openRun = undefined;
      run.lastIndex = Math.max(run.firstIndex, index) - 1;
      if (run.lastIndex < run.firstIndex) this.#runs.pop();
    }
  }

  /** Returns the indexes up to the commit index, or the last entry, that no run has. */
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

  #reportAsDamage(
    { file, offset, end }: ScannedRecord,
    kind: LogDamage['kind'],
    reason: string,
  ): void {
    this.damage({ kind, file: file.name, offset, end, reason });
  }
}
