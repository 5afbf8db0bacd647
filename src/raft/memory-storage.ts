import { EMPTY_BYTES } from '../base/bytes.js';
import { limitSize } from './entry-size.js';
import { RaftError, RaftInvariantError } from './errors.js';
import type { Storage } from './storage.js';
import {
  type ConfState,
  EMPTY_CONF_STATE,
  type Entry,
  type HardState,
  NO_ENTRIES,
  type Snapshot,
} from './types.js';

/**
 * Holds the recent part of the log in memory for Raft to read. The WAL stores the same data on
 * disk. The caller limits the memory use with `compact`.
 */
export class MemoryStorage implements Storage {
  #hardState: HardState | undefined;
  #snapshot: Snapshot = { data: EMPTY_BYTES, index: 0, term: 0, confState: EMPTY_CONF_STATE };
  /**
   * Index and term of the entry before the first one. That entry was compacted or is covered by a
   * received snapshot.
   */
  #cutIndex = 0;
  #cutTerm = 0;
  /** Begins with `#gaps` empty places, so that not every compaction moves the remaining entries. */
  #entries: (Entry | undefined)[] = [];
  #gaps = 0;
  #bytes = 0;

  initialState(): { readonly hardState: HardState | undefined; readonly confState: ConfState } {
    return { hardState: this.#hardState, confState: this.#snapshot.confState };
  }

  setHardState(hardState: HardState): void {
    this.#hardState = hardState;
  }

  entries(low: number, high: number, maxSize: number): readonly Entry[] {
    if (low <= this.#cutIndex) throw new RaftError('Compacted');
    if (high > this.lastIndex() + 1) throw new RaftError('Unavailable');
    if (low >= high) return NO_ENTRIES;
    const entries = this.#entries.slice(this.#positionOf(low), this.#positionOf(high));
    return limitSize(entries as Entry[], maxSize);
  }

  term(index: number): number | undefined {
    if (index === this.#cutIndex) return this.#cutTerm;
    return this.#entries[this.#positionOf(index)]?.term;
  }

  /** Total length of the data of all entries. */
  get bytes(): number {
    return this.#bytes;
  }

  firstIndex(): number {
    return this.#cutIndex + 1;
  }

  lastIndex(): number {
    return this.#cutIndex + this.#entries.length - this.#gaps;
  }

  snapshot(): Snapshot {
    return this.#snapshot;
  }

  /**
   * Replaces the whole log with a received snapshot.
   *
   * @throws {RaftError} SnapshotOutOfDate if the existing snapshot is as new or newer
   */
  applySnapshot(snapshot: Snapshot): void {
    const existing = this.#snapshot.index;
    if (existing !== 0 && existing >= snapshot.index) throw new RaftError('SnapshotOutOfDate');
    this.#snapshot = snapshot;
    this.#cutIndex = snapshot.index;
    this.#cutTerm = snapshot.term;
    this.#entries = [];
    this.#gaps = 0;
    this.#bytes = 0;
  }

  /**
   * Stores a snapshot of the member's own state at `index`. Entries are kept until `compact`.
   *
   * @throws {RaftError} SnapshotOutOfDate if `index` is not greater than the index of the previous
   *   snapshot
   */
  createSnapshot(index: number, confState: ConfState | undefined, data: Buffer): Snapshot {
    if (index <= this.#snapshot.index) throw new RaftError('SnapshotOutOfDate');
    const term = index > this.lastIndex() ? undefined : this.term(index);
    if (term === undefined) {
      throw new RaftInvariantError(
        `snapshot ${index} is out of bound lastindex(${this.lastIndex()})`,
      );
    }
    this.#snapshot = { data, index, term, confState: confState ?? this.#snapshot.confState };
    return this.#snapshot;
  }

  /**
   * Removes the entries up to and including `index`. They must have been applied.
   *
   * @throws {RaftError} Compacted if they were already removed
   */
  compact(index: number): void {
    if (index <= this.#cutIndex) throw new RaftError('Compacted');
    const term = index > this.lastIndex() ? undefined : this.term(index);
    if (term === undefined) {
      throw new RaftInvariantError(
        `compact ${index} is out of bound lastindex(${this.lastIndex()})`,
      );
    }
    const end = this.#positionOf(index + 1);
    this.#forget(this.#gaps, end);
    this.#gaps = end;
    if (2 * end >= this.#entries.length) {
      this.#entries.splice(0, end);
      this.#gaps = 0;
    }
    this.#cutIndex = index;
    this.#cutTerm = term;
  }

  /** Appends entries. Existing entries at or after the first new index are replaced. */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    const last = entries.at(-1);
    if (first === undefined || last === undefined || last.index <= this.#cutIndex) return;
    const skip = Math.max(0, this.#cutIndex + 1 - first.index);
    const keep = this.#positionOf(first.index + skip);
    if (keep > this.#entries.length) {
      throw new RaftInvariantError(
        `missing log entry [last: ${this.lastIndex()}, append at: ${first.index}]`,
      );
    }
    if (keep < this.#entries.length) {
      this.#forget(keep, this.#entries.length);
      this.#entries.length = keep;
    }
    for (let position = skip; position < entries.length; position++) {
      const entry = entries[position];
      if (entry === undefined) continue;
      this.#entries.push(entry);
      this.#bytes += entry.data.length;
    }
  }

  #positionOf(index: number): number {
    return this.#gaps + index - this.#cutIndex - 1;
  }

  #forget(start: number, end: number): void {
    for (let position = start; position < end; position++) {
      this.#bytes -= this.#entries[position]?.data.length ?? 0;
      this.#entries[position] = undefined;
    }
  }
}
