import type { Logger } from '../base/logger.js';
import { RaftInvariantError } from './errors.js';
import { type Entry, NO_ENTRIES, type Snapshot } from './types.js';

/**
 * The tail of the log: the entries that storage has not confirmed yet, possibly preceded by a
 * received snapshot. The entry at position i has the index `offset + i`. Entries that were given to
 * storage remain here, marked as in progress, until storage reports that they are saved.
 */
export class Unstable {
  snapshot: Snapshot | undefined = undefined;
  offset: number;
  snapshotInProgress = false;
  /**
   * Index after the last entry that was given to storage. It always lies between `offset` and the
   * end of the entries, inclusive.
   */
  offsetInProgress: number;
  readonly #logger: Logger;
  #entries: Entry[] = [];

  constructor(offset: number, logger: Logger) {
    this.offset = offset;
    this.offsetInProgress = offset;
    this.#logger = logger;
  }

  /** Number of entries. */
  get length(): number {
    return this.#entries.length;
  }

  /** Returns the first index of the whole log if a snapshot is pending, otherwise undefined. */
  maybeFirstIndex(): number | undefined {
    return this.snapshot === undefined ? undefined : this.snapshot.index + 1;
  }

  /** Returns the last index, if there is an entry or a snapshot. */
  maybeLastIndex(): number | undefined {
    if (this.#entries.length > 0) return this.offset + this.#entries.length - 1;
    return this.snapshot?.index;
  }

  /** Returns the term at `index`, if it is known here. */
  maybeTerm(index: number): number | undefined {
    if (index >= this.offset) return this.#entries[index - this.offset]?.term;
    return this.snapshot?.index === index ? this.snapshot.term : undefined;
  }

  /** Returns the entries that were not given to storage yet. */
  nextEntries(): readonly Entry[] {
    const inProgress = this.offsetInProgress - this.offset;
    return inProgress === this.#entries.length ? NO_ENTRIES : this.#entries.slice(inProgress);
  }

  hasNextEntries(): boolean {
    return this.offsetInProgress - this.offset < this.#entries.length;
  }

  /** Returns the snapshot, if it was not given to storage yet. */
  nextSnapshot(): Snapshot | undefined {
    return this.snapshotInProgress ? undefined : this.snapshot;
  }

  /** Marks all entries and the snapshot as given to storage. */
  acceptInProgress(): void {
    this.offsetInProgress = this.offset + this.#entries.length;
    if (this.snapshot !== undefined) this.snapshotInProgress = true;
  }

  /**
   * Removes the entries up to `index` after storage has saved them. `term` is the term that the
   * entry at `index` had when it was given to storage. If the terms differ, the entry was replaced
   * in the meantime. The report is then ignored, because the new entry is still being written.
   */
  stableTo(index: number, term: number): void {
    const own = this.maybeTerm(index);
    if (own === undefined) {
      this.#logger.info(`entry at index ${index} missing from unstable log; ignoring`);
      return;
    }
    if (index < this.offset) {
      this.#logger.info(`entry at index ${index} matched unstable snapshot; ignoring`);
      return;
    }
    if (own !== term) {
      this.#logger.info(
        `entry at (index,term)=(${index},${term}) mismatched with ` +
          `entry at (${index},${own}) in unstable log; ignoring`,
      );
      return;
    }
    this.#set(this.#entries.slice(index + 1 - this.offset), index + 1);
    this.offsetInProgress = Math.max(this.offsetInProgress, this.offset);
  }

  stableSnapshotTo(index: number): void {
    if (this.snapshot?.index !== index) return;
    this.snapshot = undefined;
    this.snapshotInProgress = false;
  }

  /** Replaces the whole contents with a received snapshot. */
  restore(snapshot: Snapshot): void {
    this.#set([], snapshot.index + 1);
    this.offsetInProgress = this.offset;
    this.snapshot = snapshot;
    this.snapshotInProgress = false;
  }

  /** Appends an entry. Its index must directly follow the last index. */
  push(entry: Entry): void {
    this.#entries.push(entry);
  }

  /** Appends entries. Existing entries at or after the first new index are replaced. */
  truncateAndAppend(entries: readonly Entry[]): void {
    const from = entries[0]?.index;
    if (from === undefined) return;
    if (from === this.offset + this.#entries.length) {
      for (const entry of entries) this.#entries.push(entry);
      return;
    }
    if (from <= this.offset) {
      this.#logger.info(`replace the unstable entries from index ${from}`);
      this.#set([...entries], from);
      this.offsetInProgress = this.offset;
      return;
    }
    this.#logger.info(`truncate the unstable entries before index ${from}`);
    this.#set([...this.slice(this.offset, from), ...entries], this.offset);
    this.offsetInProgress = Math.min(this.offsetInProgress, from);
  }

  /** Returns the entries in [low, high), which must all be present. */
  slice(low: number, high: number): readonly Entry[] {
    const end = this.offset + this.#entries.length;
    if (low > high) throw new RaftInvariantError(`invalid unstable.slice ${low} > ${high}`);
    if (low < this.offset || high > end) {
      throw new RaftInvariantError(
        `unstable.slice[${low},${high}) out of bound [${this.offset},${end}]`,
      );
    }
    return this.#entries.slice(low - this.offset, high - this.offset);
  }

  #set(entries: Entry[], offset: number): void {
    this.#entries = entries;
    this.offset = offset;
  }
}
