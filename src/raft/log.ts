import type { Logger } from '../base/logger.js';
import { entriesSize, limitSize } from './entry-size.js';
import { LogTooShortError, RaftError, RaftInvariantError } from './errors.js';
import type { Storage } from './storage.js';
import { type Entry, NO_ENTRIES, type Snapshot } from './types.js';
import { Unstable } from './unstable.js';

/**
 * The complete log: entries in storage, followed by unstable ones. Three indexes describe its
 * state, and `applied` <= `applying` <= `committed` always holds:
 * - `committed`: the last entry that the cluster has committed.
 * - `applying`: the last entry that was given to the state machine.
 * - `applied`: the last entry that the state machine has applied.
 */
export class RaftLog {
  readonly storage: Storage;
  readonly unstable: Unstable;
  committed: number;
  applying: number;
  applied: number;
  readonly #logger: Logger;
  /** Maximum encoded length of entries that are being applied, in bytes. */
  readonly #maxApplyingSize: number;
  #applyingSize = 0;
  #applyingPaused = false;

  constructor(storage: Storage, logger: Logger, maxApplyingSize: number) {
    const first = storage.firstIndex();
    this.storage = storage;
    this.unstable = new Unstable(storage.lastIndex() + 1, logger);
    this.committed = first - 1;
    this.applying = first - 1;
    this.applied = first - 1;
    this.#logger = logger;
    this.#maxApplyingSize = maxApplyingSize;
  }

  firstIndex(): number {
    return this.unstable.maybeFirstIndex() ?? this.storage.firstIndex();
  }

  lastIndex(): number {
    return this.unstable.maybeLastIndex() ?? this.storage.lastIndex();
  }

  lastTerm(): number {
    const term = this.term(this.lastIndex());
    if (term === undefined) {
      throw new RaftInvariantError(`term of the last entry at ${this.lastIndex()} is unavailable`);
    }
    return term;
  }

  /**
   * Returns the term of the entry at `index`, or undefined if the entry was compacted or does not
   * exist.
   */
  term(index: number): number | undefined {
    const unstable = this.unstable.maybeTerm(index);
    if (unstable !== undefined) return unstable;
    if (index + 1 < this.firstIndex() || index > this.lastIndex()) return undefined;
    return this.storage.term(index);
  }

  matchTerm(index: number, term: number): boolean {
    return this.term(index) === term;
  }

  /** Whether a log that ends with this index and term is at least as complete as ours. */
  isUpToDate(index: number, term: number): boolean {
    const own = this.lastTerm();
    return term > own || (term === own && index >= this.lastIndex());
  }

  /** Appends an entry. Its index must directly follow the last index. */
  push(entry: Entry): void {
    this.unstable.push(entry);
  }

  /** Appends entries. Existing entries at or after the first new index are replaced. */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    if (first.index - 1 < this.committed) {
      throw new RaftInvariantError(
        `after(${first.index - 1}) is out of range [committed(${this.committed})]`,
      );
    }
    this.unstable.truncateAndAppend(entries);
  }

  /**
   * Appends the leader's entries that follow the entry (prevIndex, prevTerm), and commits them up
   * to the leader's commit index.
   *
   * @returns the last index that is now known to match the leader's log, or undefined if the
   *   previous entry does not match
   */
  maybeAppend(
    prevIndex: number,
    prevTerm: number,
    entries: readonly Entry[],
    leaderCommit: number,
  ): number | undefined {
    if (!this.matchTerm(prevIndex, prevTerm)) return undefined;
    const lastNew = prevIndex + entries.length;
    const conflict = this.#findConflict(entries);
    if (conflict !== 0) {
      if (conflict <= this.committed) {
        throw new RaftInvariantError(
          `entry ${conflict} conflict with committed entry [committed(${this.committed})]`,
        );
      }
      this.append(entries.slice(conflict - prevIndex - 1));
    }
    this.commitTo(Math.min(leaderCommit, lastNew));
    return lastNew;
  }

  /**
   * Returns the index of the first entry that conflicts with the log or is missing from it, or 0.
   */
  #findConflict(entries: readonly Entry[]): number {
    for (const entry of entries) {
      const own = this.term(entry.index);
      if (own === entry.term) continue;
      if (entry.index <= this.lastIndex()) {
        this.#logger.info(
          `found conflict at index ${entry.index} ` +
            `[existing term: ${own ?? 0}, conflicting term: ${entry.term}]`,
        );
      }
      return entry.index;
    }
    return 0;
  }

  /**
   * Returns the largest index <= `index` whose term is <= `term` or unknown. The logs of two
   * members can agree at most up to this index. The returned term is 0 if it is unknown.
   */
  findConflictByTerm(index: number, term: number): { index: number; term: number } {
    for (let at = index; at > 0; at--) {
      const own = this.term(at);
      if (own === undefined) return { index: at, term: 0 };
      if (own <= term) return { index: at, term: own };
    }
    return { index: 0, term: 0 };
  }

  commitTo(index: number): void {
    if (index <= this.committed) return;
    const last = this.lastIndex();
    if (index > last) {
      throw new LogTooShortError(
        `tocommit(${index}) is out of range [lastIndex(${last})]. ` +
          'Was the raft log corrupted, truncated, or lost?',
      );
    }
    this.committed = index;
  }

  /** Commits up to `index` if that advances the commit index and the entry has the given term. */
  maybeCommit(index: number, term: number): boolean {
    if (term === 0 || index <= this.committed || !this.matchTerm(index, term)) return false;
    this.commitTo(index);
    return true;
  }

  /** Replaces the whole log with a snapshot, which contains only committed state. */
  restore(snapshot: Snapshot): void {
    this.#logger.info(
      `log [committed=${this.committed}, applied=${this.applied}, applying=${this.applying}, ` +
        `unstable.offset=${this.unstable.offset}, ` +
        `unstable.offsetInProgress=${this.unstable.offsetInProgress}, ` +
        `len(unstable.Entries)=${this.unstable.length}] ` +
        `starts to restore snapshot [index: ${snapshot.index}, term: ${snapshot.term}]`,
    );
    this.committed = snapshot.index;
    this.unstable.restore(snapshot);
  }

  /** Returns a received snapshot if it is not saved yet, and otherwise the snapshot in storage. */
  snapshot(): Snapshot {
    return this.unstable.snapshot ?? this.storage.snapshot();
  }

  /**
   * Returns the entries from `low` on, with at most `maxSize` encoded bytes but at least one entry.
   *
   * @throws {RaftError} Compacted
   */
  entries(low: number, maxSize: number): readonly Entry[] {
    return low > this.lastIndex() ? NO_ENTRIES : this.slice(low, this.lastIndex() + 1, maxSize);
  }

  /**
   * Returns the entries in [low, high), with at most `maxSize` encoded bytes but at least one
   * entry.
   *
   * @throws {RaftError} Compacted
   */
  slice(low: number, high: number, maxSize: number): readonly Entry[] {
    this.#checkBounds(low, high);
    if (low === high) return NO_ENTRIES;
    const offset = this.unstable.offset;
    if (low >= offset) return limitSize(this.unstable.slice(low, high), maxSize);
    const cut = Math.min(high, offset);
    const stable = this.storage.entries(low, cut, maxSize);
    if (high <= offset || stable.length < cut - low) return stable;
    const size = entriesSize(stable);
    if (size >= maxSize) return stable;
    const unstable = limitSize(this.unstable.slice(offset, high), maxSize - size);
    if (unstable.length === 1 && size + entriesSize(unstable) > maxSize) return stable;
    return [...stable, ...unstable];
  }

  #checkBounds(low: number, high: number): void {
    if (low > high) throw new RaftInvariantError(`invalid slice ${low} > ${high}`);
    const first = this.firstIndex();
    if (low < first) throw new RaftError('Compacted');
    if (high > this.lastIndex() + 1) {
      throw new RaftInvariantError(
        `slice[${low},${high}) out of bound [${first},${this.lastIndex()}]`,
      );
    }
  }

  /**
   * Returns the committed entries to apply next. The result is empty if a snapshot must be applied
   * first, or if the entries that are being applied have reached their size limit. With
   * `allowUnstable`, the result includes entries that storage has not confirmed yet.
   */
  nextCommittedEntries(allowUnstable: boolean): readonly Entry[] {
    if (!this.hasNextCommittedEntries(allowUnstable)) return NO_ENTRIES;
    return this.slice(
      this.applying + 1,
      this.#maxAppliableIndex(allowUnstable) + 1,
      this.#maxApplyingSize - this.#applyingSize,
    );
  }

  hasNextCommittedEntries(allowUnstable: boolean): boolean {
    if (this.#applyingPaused || this.unstable.snapshot !== undefined) return false;
    return this.applying < this.#maxAppliableIndex(allowUnstable);
  }

  #maxAppliableIndex(allowUnstable: boolean): number {
    return allowUnstable ? this.committed : Math.min(this.committed, this.unstable.offset - 1);
  }

  /**
   * Records that the entries up to `index`, with a total encoded length of `size`, were passed to
   * the state machine.
   */
  acceptApplying(index: number, size: number, allowUnstable: boolean): void {
    if (this.committed < index) {
      throw new RaftInvariantError(
        `applying(${index}) is out of range [prevApplying(${this.applying}), ` +
          `committed(${this.committed})]`,
      );
    }
    this.applying = index;
    this.#applyingSize += size;
    // Also pause if some available entries were held back, because that means that the next entry
    // would exceed the limit.
    this.#applyingPaused =
      this.#applyingSize >= this.#maxApplyingSize || index < this.#maxAppliableIndex(allowUnstable);
  }

  /**
   * Records that the entries up to `index` were applied. `size` must be the value passed to
   * {@link acceptApplying}.
   */
  appliedTo(index: number, size: number): void {
    if (this.committed < index || index < this.applied) {
      throw new RaftInvariantError(
        `applied(${index}) is out of range [prevApplied(${this.applied}), ` +
          `committed(${this.committed})]`,
      );
    }
    this.applied = index;
    this.applying = Math.max(this.applying, index);
    this.#applyingSize = Math.max(0, this.#applyingSize - size);
    this.#applyingPaused = this.#applyingSize >= this.#maxApplyingSize;
  }
}
