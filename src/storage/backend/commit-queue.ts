import { type KeyText, keyText } from '../../base/bytes.js';
import { queueLimits } from '../../base/queue-limits.js';
import { BackendDamageError, type BackendSnapshot, type Bucket } from './backend.js';
import type { BatchTimer } from './batch-timer.js';
import type { DeferredRows } from './sorted-rows.js';
import type { ArenaSlab } from './value-arena.js';
import { WriteBuffer } from './write-buffer.js';

/**
 * Producers must wait once this many writes are waiting for a commit. The writes of the commit in
 * progress are not counted, and a single log entry may exceed the limit.
 */
export const MAX_BUFFERED_OPERATIONS = 100_000;

interface Waiter<T> {
  readonly resolve: (value: T) => void;
  readonly reject: (error: Error) => void;
}

/** The promise on which producers wait until fewer writes are buffered. */
interface Relief {
  readonly promise: Promise<void>;
  readonly waiter: Waiter<void>;
}

/** Writes that are committed together, and the callers waiting for them. */
interface SealedBatch {
  readonly rows: WriteBuffer;
  readonly commits: readonly Waiter<void>[];
  readonly snapshots: Waiter<BackendSnapshot>[];
}

export interface CommitQueueParts {
  /** Producers must also wait once the keys and values of the waiting writes have this size. */
  readonly maxBytes?: number | undefined;
  readonly newTimer: (onDue: () => void) => BatchTimer;
  /** Commits a batch; resolves when it is durable. */
  readonly write: (batch: WriteBuffer) => Promise<void>;
  /** Called after each commit, while the batch can still be read from the queue. */
  readonly onCommitted: () => void;
  /** Opens a view of the newest commit. */
  readonly openSnapshot: () => BackendSnapshot;
  readonly onFatal: (error: Error) => void;
}

/**
 * Collects writes into batches and commits them one after another.
 *
 * New writes go to the pending batch. It is sealed, which means that it takes no more writes, when
 * its commit begins or when a snapshot is requested. Only one batch is committed at a time, so
 * sealed batches queue up if several snapshots are requested in quick succession.
 */
export class CommitQueue {
  readonly #parts: CommitQueueParts;
  readonly #timer: BatchTimer;
  readonly #maxBytes: number;
  #preCommitHook: () => void = () => {};
  /** Memory of committed batches, which new batches reuse. */
  readonly #spare: ArenaSlab[] = [];
  #pending = new WriteBuffer(this.#spare);
  /** Callers waiting for the pending batch. */
  #commits: Waiter<void>[] = [];
  /** Sealed batches, oldest first. The first one is being committed, unless the queue is paused. */
  readonly #sealed: SealedBatch[] = [];
  #draining: Promise<void> | undefined;
  /** Set before `#draining` is: an empty batch finishes at once, and may seal the next one. */
  #isDraining = false;
  #due = false;
  #paused = false;
  #isHeld = false;
  /** Callers waiting for a snapshot while the pending batch is held open. */
  #heldSnapshots: Waiter<BackendSnapshot>[] = [];
  #fatal: Error | undefined;
  #relief: Relief | undefined;

  constructor(parts: CommitQueueParts) {
    this.#parts = parts;
    this.#maxBytes = parts.maxBytes ?? queueLimits().commitBytes;
    this.#timer = parts.newTimer(() => this.#onDue());
  }

  setPreCommitHook(hook: () => void): void {
    this.#preCommitHook = hook;
  }

  set(bucket: Bucket, key: KeyText, value: Buffer | null): void {
    this.#pending.set(bucket, key, value);
    if (this.#fatal === undefined) {
      this.#timer.noteWrites(1);
    }
  }

  append(bucket: Bucket, rows: DeferredRows<Buffer>): void {
    this.#pending.append(bucket, rows);
    if (this.#fatal === undefined) this.#timer.noteWrites(rows.length);
  }

  /**
   * Returns the newest uncommitted value: null if the key was deleted, undefined if it was not
   * written.
   */
  get(bucket: Bucket, key: Uint8Array): Buffer | null | undefined {
    let text: KeyText | undefined;
    // The pending batch is the newest one.
    for (let index = this.#sealed.length; index >= 0; index--) {
      const rows = this.#sealed[index]?.rows ?? this.#pending;
      const table = rows.tables[bucket];
      if (table.size === 0) continue;
      text ??= keyText(key);
      const value = table.get(text);
      if (value !== undefined) return rows.read(value);
    }
    return undefined;
  }

  /** Returns the uncommitted writes, oldest batch first. */
  layers(): WriteBuffer[] {
    const layers = this.#sealed.map((batch) => batch.rows);
    layers.push(this.#pending);
    return layers;
  }

  commit(): Promise<void> {
    return new Promise<void>((resolve, reject) => {
      if (this.#fatal !== undefined) {
        reject(this.#fatal);
        return;
      }
      this.#commits.push({ resolve, reject });
      // If a commit is in progress, the next one starts after it and includes everything written
      // until then.
      if (this.#sealed.length === 0 && !this.#isHeld) {
        this.#seal();
      }
    });
  }

  /** Keeps the pending batch open until {@link release}, because more writes belong to it. */
  hold(): void {
    this.#isHeld = true;
  }

  release(): void {
    this.#isHeld = false;
    const snapshots = this.#heldSnapshots.splice(0);
    if (this.#fatal !== undefined) {
      for (const waiter of snapshots) waiter.reject(this.#fatal);
    } else if (snapshots.length > 0) {
      this.#seal(snapshots);
    } else if (this.#sealed.length === 0 && this.#isWanted()) {
      this.#seal();
    }
  }

  /** Whether the pending batch should be committed as soon as possible. */
  #isWanted(): boolean {
    return this.#due || this.#commits.length > 0;
  }

  snapshot(): Promise<BackendSnapshot> {
    return new Promise<BackendSnapshot>((resolve, reject) => {
      if (this.#fatal !== undefined) {
        reject(this.#fatal);
        return;
      }
      const waiter = { resolve, reject };
      if (this.#isHeld) this.#heldSnapshots.push(waiter);
      else this.#seal([waiter]);
    });
  }

  backpressure(): Promise<void> | undefined {
    if (!this.#isFull()) return undefined;
    if (this.#fatal !== undefined) return Promise.reject(this.#fatal);
    if (this.#relief === undefined) {
      this.#relief = newRelief();
      this.#timer.hurry();
    }
    return this.#relief.promise;
  }

  /**
   * Waits for the commit in progress and starts no new commit until {@link resume}. Rejects if a
   * commit failed.
   */
  async pause(): Promise<void> {
    this.#paused = true;
    await this.#draining;
    if (this.#fatal !== undefined) throw this.#fatal;
  }

  resume(): void {
    this.#paused = false;
    this.#drain();
  }

  /**
   * Drops all uncommitted writes, because the contents they belong to were replaced. Call it only
   * while the queue is paused.
   */
  discard(): void {
    const error = new Error('the contents of the backend were replaced');
    const dropped = this.#sealed.splice(0);
    const commits = this.#commits;
    this.#pending = new WriteBuffer(this.#spare);
    this.#commits = [];
    this.#due = false;
    this.#timer.reset();
    for (const { snapshots } of dropped) for (const waiter of snapshots) waiter.reject(error);
    for (const waiter of [...dropped.flatMap((batch) => batch.commits), ...commits]) {
      waiter.resolve();
    }
    this.#relief?.waiter.resolve();
    this.#relief = undefined;
  }

  /** Stops committing, unless an earlier failure has done that. */
  fail(error: Error): void {
    if (this.#fatal === undefined) this.#fail(error);
  }

  /** Commits all pending writes and stops the timer. */
  async close(): Promise<void> {
    try {
      await this.commit();
    } finally {
      this.#timer.reset();
    }
  }

  #onDue(): void {
    if (this.#sealed.length === 0 && !this.#isHeld) {
      this.#seal();
    } else {
      this.#due = true;
    }
  }

  /**
   * Ends the pending batch and starts its commit, unless an older batch must be committed first.
   */
  #seal(snapshots: Waiter<BackendSnapshot>[] = []): void {
    try {
      this.#preCommitHook();
    } catch (error) {
      for (const waiter of snapshots) waiter.reject(error as Error);
      this.#fail(error as Error);
      return;
    }
    this.#timer.reset();
    this.#due = false;
    this.#sealed.push({ rows: this.#pending, commits: this.#commits, snapshots });
    this.#pending = new WriteBuffer(this.#spare);
    this.#commits = [];
    this.#drain();
    this.#relieve();
  }

  #drain(): void {
    const cannot = this.#paused || this.#fatal !== undefined;
    if (cannot || this.#isDraining || this.#sealed.length === 0) return;
    this.#isDraining = true;
    this.#draining = this.#commitSealed().finally(() => {
      this.#isDraining = false;
      this.#draining = undefined;
      this.#drain();
    });
  }

  async #commitSealed(): Promise<void> {
    let batch = this.#sealed[0];
    while (batch !== undefined && !this.#paused && this.#fatal === undefined) {
      try {
        if (batch.rows.operations > 0) {
          await this.#parts.write(batch.rows);
        }
        this.#finish(batch);
      } catch (error) {
        this.fail(error as Error);
        return;
      }
      batch = this.#sealed[0];
    }
  }

  /**
   * Runs without awaiting anything, so that no other commit can start before the batch's snapshots
   * are open.
   */
  #finish(batch: SealedBatch): void {
    this.#parts.onCommitted();
    this.#sealed.shift();
    batch.rows.release();
    for (const waiter of batch.snapshots) {
      this.#openSnapshot(waiter);
    }
    for (const waiter of batch.commits) {
      waiter.resolve();
    }
    if (this.#sealed.length === 0 && !this.#isHeld && this.#isWanted()) {
      this.#seal();
    }
    this.#relieve();
  }

  #relieve(): void {
    if (this.#relief === undefined || this.#isFull()) return;
    this.#relief.waiter.resolve();
    this.#relief = undefined;
  }

  #openSnapshot(waiter: Waiter<BackendSnapshot>): void {
    try {
      waiter.resolve(this.#parts.openSnapshot());
    } catch (error) {
      // If too many snapshots are open, only this one fails.
      waiter.reject(error as Error);
      if (error instanceof BackendDamageError) this.fail(error);
    }
  }

  /** Stops committing. The buffered writes are kept, so that reads stay correct. */
  #fail(error: Error): void {
    this.#fatal = error;
    this.#timer.reset();
    for (const batch of this.#sealed) {
      for (const waiter of [...batch.commits, ...batch.snapshots]) {
        waiter.reject(error);
      }
    }
    for (const waiter of [...this.#commits.splice(0), ...this.#heldSnapshots.splice(0)]) {
      waiter.reject(error);
    }
    this.#relief?.waiter.reject(error);
    this.#relief = undefined;
    this.#parts.onFatal(error);
  }

  #isFull(): boolean {
    let { operations, bytes } = this.#pending;
    // The first batch is already being committed. It is not counted, so that one log entry with
    // many writes does not block the next one.
    for (let index = 1; index < this.#sealed.length; index++) {
      const { rows } = this.#sealed[index] as SealedBatch;
      operations += rows.operations;
      bytes += rows.bytes;
    }
    return operations >= MAX_BUFFERED_OPERATIONS || bytes >= this.#maxBytes;
  }
}

function newRelief(): Relief {
  let settle: Waiter<void> = { resolve: () => {}, reject: () => {} };
  const promise = new Promise<void>((resolve, reject) => {
    settle = { resolve, reject };
  });
  return { promise, waiter: settle };
}
