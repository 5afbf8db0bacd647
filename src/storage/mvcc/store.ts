import type { KeyText } from '../../base/bytes.js';
import type { Logger } from '../../base/logger.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { Steps } from '../../base/steps.js';
import { etcdError } from '../../protocol/proto/errors.js';
import type { Backend, Row } from '../backend/backend.js';
import { eventOf, readChanges } from './change-log.js';
import { type CompactionLimits, CompactionQueue } from './compaction.js';
import { markScheduled, readCompactionMarks, removeCompactionMarks } from './compaction-marks.js';
import { writeCopiedRows } from './copied-rows.js';
import { hashBackend, hashKeyValues } from './hashing.js';
import { FROM_KEY } from './key-range.js';
import { CompactionHashes, type KeyValueHash } from './kv-hasher.js';
import { type MvccMetrics, silentMvccMetrics } from './metrics.js';
import { PinnedReader } from './pinned-reader.js';
import { findChanges } from './range-changes.js';
import { MvccReader } from './reader.js';
import { type RestoredState, restoreState, StateRestorer } from './restore.js';
import {
  encodeMainRevision,
  encodeRevisionKey,
  mainRevisionOf,
  subRevisionOf,
} from './revision-key.js';
import type { MvccState } from './state.js';
import type {
  ChangeSearch,
  EventPage,
  EventSource,
  LeaseAttachments,
  MvccChange,
  MvccEvent,
  MvccHistory,
  PageLimits,
  Revision,
} from './types.js';
import { type WriteContext, WriteTransaction } from './write-transaction.js';

export interface StoreSettings extends CompactionLimits {
  /** Maximum size of the row cache, in bytes. If undefined, the cache's default applies. */
  readonly readCacheBytes?: number | undefined;
}

export interface MvccStoreOptions extends StoreSettings {
  readonly backend: Backend;
  /** The lessor, with its leases already restored: opening the store attaches keys to them. */
  readonly leases: LeaseAttachments;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called once if the backend fails during a compaction. The owner must then stop the member. */
  readonly onFatal: (error: Error) => void;
  readonly metrics?: MvccMetrics | undefined;
}

/** The result of HashKV with the current revision for the response header. */
export interface HashKeyValuesResult extends KeyValueHash {
  readonly currentRevision: number;
}

/**
 * The multi-version key-value store of one member: an index of the keys in memory, and their
 * revisions in the backend. Single reads and writes are synchronous. Compaction, hashing and the
 * rebuilding of the index run over several turns of the event loop.
 */
export class MvccStore implements MvccHistory {
  readonly #options: MvccStoreOptions;
  readonly #metrics: MvccMetrics;
  readonly #hashes = new CompactionHashes();
  /** Hash computations in progress and open pinned readers. New compactions wait for them. */
  readonly #longReads = new Set<Promise<unknown>>();
  #state: MvccState;
  #writes: WriteContext;
  #compactions: CompactionQueue;
  #onChange: (change: MvccChange) => void = () => {};
  #reader: MvccReader;

  private constructor(options: MvccStoreOptions, restored: RestoredState) {
    this.#options = options;
    this.#metrics = options.metrics ?? silentMvccMetrics;
    this.#state = restored.state;
    this.#reader = new MvccReader(restored.state, this.#metrics);
    this.#writes = this.#newWriteContext();
    this.#compactions = this.#newQueue();
    this.#adopt(restored);
  }

  /**
   * Opens the store of a backend and rebuilds the index.
   *
   * @throws DecodeError if a row of the backend is not a KeyValue
   */
  static async open(options: MvccStoreOptions): Promise<MvccStore> {
    const { backend, clock, logger } = options;
    const restored = await restoreState(backend, clock, logger);
    return new MvccStore(options, restored);
  }

  /** Packs the unused parts of the index, in short steps. Does not change the store's contents. */
  packIdleKeys(): Steps<void> {
    return this.#state.index.packIdle();
  }

  /** Returns an object that builds an index for new contents of the backend; see {@link adopt}. */
  newRestorer(): StateRestorer {
    return new StateRestorer(this.#options.backend, this.#options.logger);
  }

  /**
   * Stops compactions, which write to the backend in the background. Call it before the contents
   * are replaced.
   */
  stopCompactions(): Promise<void> {
    return this.#compactions.stop();
  }

  /**
   * Switches to new contents of the backend, for example after a snapshot from the leader.
   * Compactions must be stopped, and the lessor must be restored already, because this attaches
   * keys to leases again.
   */
  adopt(restorer: StateRestorer): void {
    const restored = restorer.finish();
    this.#hashes.clear();
    this.#state = restored.state;
    this.#reader = new MvccReader(restored.state, this.#metrics);
    this.#writes = this.#newWriteContext();
    this.#compactions = this.#newQueue();
    this.#adopt(restored);
  }

  /**
   * Makes the store empty, at revision 1. The rows stay in the backend: the caller deletes them,
   * and calls this method again before anything is written.
   */
  reset(): void {
    // The running compaction touches nothing after this call, so there is no need to wait for it.
    void this.#compactions.stop();
    removeCompactionMarks(this.#options.backend);
    this.adopt(this.newRestorer());
  }

  /** Writes whole revisions of another store with their own numbers, which must be above ours. */
  writeCopied(rows: readonly Row[]): Steps<void> {
    return writeCopiedRows(this.#writes, rows);
  }

  /** Raises the current revision without a change. The caller must make the number durable. */
  advanceTo(revision: number): void {
    this.#state.currentRevision = Math.max(this.#state.currentRevision, revision);
  }

  /**
   * Stops compactions and waits for hash computations and pinned readers. Does not close the
   * backend.
   */
  async close(): Promise<void> {
    await this.#compactions.stop();
    await Promise.allSettled(this.#longReads);
  }

  get currentRevision(): number {
    return this.#state.currentRevision;
  }

  get compactRevision(): number {
    return this.#state.compactRevision;
  }

  /** Number of existing keys. */
  get keys(): number {
    return this.#reader.count('', FROM_KEY, this.#state.currentRevision);
  }

  /** What the key index holds: keys, including deleted ones, and uncompacted revisions. */
  get indexSize(): { readonly keys: number; readonly revisions: number } {
    const { index, currentRevision, compactRevision } = this.#state;
    return { keys: index.size, revisions: currentRevision - compactRevision };
  }

  /**
   * The reader for use outside of a write transaction. Do not keep the reader across a call of
   * {@link adopt}.
   */
  get reader(): MvccReader {
    return this.#reader;
  }

  /**
   * Returns a reader of the current state for a read that takes several turns of the event loop.
   * Compactions that are requested later remove nothing until the reader is closed.
   */
  pin(): PinnedReader {
    const state = this.#state;
    let release = (): void => {};
    const closed = new Promise<void>((resolve) => {
      release = resolve;
    });
    this.#longReads.add(closed);
    return new PinnedReader(
      state,
      this.#metrics,
      () => this.#state === state,
      () => {
        this.#longReads.delete(closed);
        release();
      },
    );
  }

  /** Whether the lease exists. A put may name only an existing lease. */
  hasLease(id: bigint): boolean {
    return this.#options.leases.has(id);
  }

  /**
   * Sets the listener that is called with each change before reads can see the change. Replaces the
   * previous listener.
   */
  setChangeListener(listener: (change: MvccChange) => void): void {
    this.#onChange = listener;
  }

  /**
   * Starts a write transaction. No other write transaction may start until this one has ended. It
   * may end in a later turn of the event loop.
   */
  write(): WriteTransaction {
    return new WriteTransaction(this.#writes);
  }

  /**
   * Returns the changes with `from` <= revision <= current in ascending order. Valid only during
   * this turn of the event loop.
   */
  changesFrom(from: number): Iterable<MvccChange> {
    return readChanges(this.#state, from);
  }

  eventsFrom(from: Revision, limits: PageLimits): EventPage {
    return readEventPage(this.#state, from, limits);
  }

  findChanges(search: ChangeSearch): Steps<EventSource | undefined> {
    return findChanges({ state: () => this.#state, rows: this.#reader }, search);
  }

  keyValueAt(key: KeyText, revision: number): Buffer | undefined {
    if (revision < this.#state.compactRevision) return undefined;
    // The events of a deleted range come in the order of their keys.
    const found = this.#state.index.getNext(key, revision);
    return found === undefined ? undefined : this.#reader.fetch(found);
  }

  /**
   * Starts a compaction: revisions below `revision` can no longer be read. Rows that are no longer
   * needed are deleted in the background. The promise resolves when the deletion is durable. It
   * rejects with EtcdError Stopped if the store is closed first, or with the backend's error. The
   * caller may ignore the promise.
   *
   * @throws EtcdError Compacted if `revision` is not above the compacted revision, FutureRev if it
   *   is above the current one
   */
  compact(revision: number): Promise<void> {
    if (revision <= this.#state.compactRevision) throw etcdError('Compacted');
    if (revision > this.#state.currentRevision) throw etcdError('FutureRev');
    return this.#schedule(revision);
  }

  /**
   * Resolves when all compactions started so far have ended. A request with `physical` waits for this
   * even if its revision is already compacted.
   */
  whenCompactionsEnd(): Promise<void> {
    return this.#compactions.whenIdle();
  }

  /**
   * Computes the hash of all keys at `revision` (0: the current one). If a compaction at that
   * revision has stored a hash, returns that hash instead. The `compactRevision` of a stored hash
   * is the revision of the preceding compaction.
   *
   * @throws EtcdError Compacted or FutureRev
   */
  async hashKeyValues(revision: number): Promise<HashKeyValuesResult> {
    const started = this.#options.clock.monotonicMillis();
    try {
      return await this.#hashKeyValues(revision);
    } finally {
      const millis = this.#options.clock.monotonicMillis() - started;
      this.#metrics.hashRevisionSeconds.observe(millis / 1000);
    }
  }

  async #hashKeyValues(revision: number): Promise<HashKeyValuesResult> {
    const { currentRevision, compactRevision, index } = this.#state;
    const stored = this.#hashes.of(revision);
    if (stored !== undefined) return { ...stored, currentRevision };
    if (revision > 0 && revision < compactRevision) throw etcdError('Compacted');
    if (revision > currentRevision) throw etcdError('FutureRev');
    const target = revision === 0 ? currentRevision : revision;
    const hash = await this.#withSnapshot((snapshot) =>
      hashKeyValues(snapshot, index, compactRevision, target, this.#options.clock),
    );
    return { ...hash, currentRevision };
  }

  /** Computes the hash of all buckets, the result of the Hash RPC. */
  async hashBackend(): Promise<number> {
    const { clock } = this.#options;
    const started = clock.monotonicMillis();
    const hash = await this.#withSnapshot((snapshot) => hashBackend(snapshot, clock));
    this.#metrics.hashSeconds.observe((clock.monotonicMillis() - started) / 1000);
    return hash;
  }

  /** Hashes of the latest compactions, at most ten, in ascending order of their revisions. */
  get compactionHashes(): readonly KeyValueHash[] {
    return this.#hashes.all;
  }

  async #withSnapshot<T>(
    hash: (snapshot: Awaited<ReturnType<Backend['snapshot']>>) => Promise<T>,
  ): Promise<T> {
    const run = async (): Promise<T> => {
      const snapshot = await this.#state.backend.snapshot();
      try {
        return await hash(snapshot);
      } finally {
        snapshot.close();
      }
    };
    const running = run();
    this.#longReads.add(running);
    try {
      return await running;
    } finally {
      this.#longReads.delete(running);
    }
  }

  #schedule(revision: number): Promise<void> {
    const state = this.#state;
    const queue = this.#compactions;
    const { scheduled, finished } = readCompactionMarks(state.backend);
    const previousRevision = state.compactRevision;
    state.compactRevision = revision;
    markScheduled(state.backend, revision);
    const deleted = queue.add({
      revision,
      previousRevision,
      isPreviousFinished: scheduled === finished,
      // Hash computations and pinned readers use index entries that this compaction may remove.
      ready: Promise.all([state.backend.commit(), Promise.allSettled(this.#longReads)]),
    });
    const durable = deleted.then(() => state.backend.commit());
    durable.catch((error: unknown) => {
      this.#options.logger.warn('compaction was interrupted', { revision, error: String(error) });
    });
    return durable;
  }

  #newWriteContext(): WriteContext {
    return {
      state: this.#state,
      leases: this.#options.leases,
      metrics: this.#metrics,
      onChange: (change) => this.#onChange(change),
    };
  }

  #newQueue(): CompactionQueue {
    const { clock, logger, onFatal, compactionBatchLimit, compactionSleepMillis } = this.#options;
    return new CompactionQueue({
      state: this.#state,
      clock,
      logger,
      onFatal,
      metrics: this.#metrics,
      hashes: this.#hashes,
      compactionBatchLimit,
      compactionSleepMillis,
    });
  }

  #adopt(restored: RestoredState): void {
    const { leases, logger, readCacheBytes } = this.#options;
    if (readCacheBytes !== undefined) restored.state.index.rows.setCapacity(readCacheBytes);
    for (const [key, lease] of restored.leases) {
      if (leases.has(lease)) {
        leases.attach(lease, key);
      } else {
        logger.error('failed to attach a lease', { 'lease-id': lease.toString(16) });
      }
    }
    if (restored.unfinishedCompaction !== undefined) {
      // `#schedule` logs a failure.
      void this.#schedule(restored.unfinishedCompaction);
    }
  }
}

/** Reads the events from revision `from` on, up to the limits. */
function readEventPage(state: MvccState, from: Revision, limits: PageLimits): EventPage {
  const events: MvccEvent[] = [];
  let bytes = 0;
  // Stop at the current revision: an open write transaction may already have written rows of the
  // next one.
  const start = encodeRevisionKey(from.main, from.sub);
  const end = encodeMainRevision(state.currentRevision + 1);
  for (const row of state.backend.range('key', start, end, limits.events)) {
    const main = mainRevisionOf(row[0]);
    events.push(eventOf(row, main));
    bytes += row[1].length;
    if (events.length < limits.events && bytes < limits.bytes) continue;
    return { events, bytes, next: { main, sub: subRevisionOf(row[0]) + 1 } };
  }
  return { events, bytes, next: { main: Math.max(from.main, state.currentRevision + 1), sub: 0 } };
}
