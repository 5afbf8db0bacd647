import { EMPTY_BYTES } from '../../base/bytes.js';
import type { Logger } from '../../base/logger.js';
import type { MemoryStorage } from '../../raft/memory-storage.js';
import type { ConfState } from '../../raft/types.js';

/** Number of applied entries after which the in-memory log is compacted again. */
const CUT_ENTRIES = 100;
/** Number of applied entries that a single-member cluster keeps in memory. */
const ENTRIES_WHEN_ALONE = 100;
/**
 * If the log of a single-member cluster exceeds this many bytes, no applied entries are kept.
 * Keeping large values makes the process grow, and a large write then spends most of its time
 * allocating memory.
 */
const MAX_BYTES_WHEN_ALONE = 16 * 1024 * 1024;
/**
 * The same limit once the log has lost its first entry, so that a new member needs a snapshot
 * anyway. Large entries then die young, which saves full garbage collections.
 */
const MAX_PARTIAL_BYTES_WHEN_ALONE = 1024 * 1024;
/**
 * Maximum number of log bytes to keep for a member that is receiving a snapshot. A transfer may
 * take hours, and the leader must not run out of memory meanwhile. Beyond this limit the log is
 * compacted, and the member needs another snapshot.
 */
export const MAX_KEPT_LOG_BYTES = 1024 * 1024 * 1024;

export interface LogCompactorSettings {
  /** Number of applied entries that stay in memory for members that lag behind. */
  readonly snapshotCatchUpEntries: number;
  /** Fewer entries stay if they take more than this many bytes. Default: no limit. */
  readonly catchUpBytes?: number | undefined;
}

export interface LogCompactorOptions extends LogCompactorSettings {
  readonly storage: MemoryStorage;
  readonly logger: Logger;
  /** Whether a member that is receiving a snapshot may still need entries that would be removed. */
  readonly needsLog: () => boolean;
  /** The configuration after the last applied change. */
  readonly confState: () => ConfState;
}

/**
 * Limits the length of the in-memory log. Members that need removed entries get a snapshot instead.
 */
export class LogCompactor {
  readonly #options: LogCompactorOptions;
  #cutAt: number;

  /** @param lastIndex index of the snapshot that the log starts from */
  constructor(options: LogCompactorOptions, lastIndex: number) {
    this.#options = options;
    this.#cutAt = lastIndex;
  }

  /** Must be called whenever the applied index advances. */
  onApplied(index: number): void {
    if (index - this.#cutAt > CUT_ENTRIES || this.#isTooLarge()) this.compact(index);
  }

  /** Removes the entries before the applied entry `index` that no lagging member may ask for. */
  compact(index: number): void {
    if (index <= this.#cutAt) return;
    const { storage, snapshotCatchUpEntries, confState } = this.#options;
    const isTooLarge = this.#isTooLarge();
    this.#cutAt = index;
    const latest = index - snapshotCatchUpEntries;
    // Keep the whole log as long as it is short, so that a second member can catch up from it.
    if (latest < 1 && !isTooLarge) return;
    const least = this.#isAlone() ? Math.max(latest, index - ENTRIES_WHEN_ALONE) : latest;
    // Other members may be slightly behind, so keep the newer half of a large log for them.
    const middle = Math.floor((storage.firstIndex() + index) / 2);
    const cut = isTooLarge ? (this.#isAlone() ? index : Math.max(least, middle)) : least;
    if (cut < storage.firstIndex() || this.#isKept()) return;
    // The contents of the snapshot are created when it is sent.
    storage.createSnapshot(index, confState(), EMPTY_BYTES);
    storage.compact(cut);
  }

  /** Removes the applied entries up to `last`, so that no other member is sent them. */
  removeUpTo(last: number, appliedIndex: number): void {
    const { storage, confState } = this.#options;
    if (last < storage.firstIndex()) return;
    if (appliedIndex > this.#cutAt) storage.createSnapshot(appliedIndex, confState(), EMPTY_BYTES);
    this.#cutAt = appliedIndex;
    storage.compact(last);
  }

  /** Must be called after a snapshot has replaced the log. */
  replaced(index: number): void {
    this.#cutAt = index;
  }

  #isTooLarge(): boolean {
    const { storage, catchUpBytes = Number.POSITIVE_INFINITY } = this.#options;
    const whenAlone =
      storage.firstIndex() > 1 ? MAX_PARTIAL_BYTES_WHEN_ALONE : MAX_BYTES_WHEN_ALONE;
    return storage.bytes > (this.#isAlone() ? whenAlone : catchUpBytes);
  }

  /** Whether there is no other member that could lag behind and need the entries. */
  #isAlone(): boolean {
    const { voters, learners, votersOutgoing } = this.#options.confState();
    return voters.length + learners.length + votersOutgoing.length === 1;
  }

  #isKept(): boolean {
    const { storage, needsLog, logger } = this.#options;
    if (!needsLog()) return false;
    if (storage.bytes <= MAX_KEPT_LOG_BYTES) return true;
    logger.warn(
      'removed log entries that a member may need after its snapshot, because the log is too large',
      {
        'first-index': storage.firstIndex(),
        'last-index': storage.lastIndex(),
        bytes: storage.bytes,
      },
    );
    return false;
  }
}
