import { asBuffer, asKeyText, type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import type { Clock } from '../../base/platform/time/clock.js';
import {
  type Backend,
  type BackendSize,
  type BackendSnapshot,
  type Bucket,
  mapBuckets,
  type Row,
  type RowSource,
  requireStorableKey,
} from './backend.js';
import { type BatchLimits, BatchTimer } from './batch-timer.js';
import { RowOrderCheck } from './row-source.js';
import { type DeferredRows, SortedRows } from './sorted-rows.js';

type Tables = Readonly<Record<Bucket, SortedRows<Buffer>>>;

/** Sizes are rounded up to pages of this many bytes, as in a file. */
const PAGE_BYTES = 4096;
/** Estimated overhead of a row in bytes. */
const ROW_OVERHEAD_BYTES = 16;

/**
 * The committed state of a {@link MemoryBackend}. It survives a simulated crash; the next backend
 * opens it again. At most one backend may use it at a time.
 */
export class MemoryDisk {
  #tables: Tables = emptyTables();
  #liveBytes = 0;
  #allocatedBytes = 0;

  /** Returns a writable copy of the committed rows. */
  load(): { tables: Tables; liveBytes: number; allocatedBytes: number } {
    return {
      tables: cloneTables(this.#tables),
      liveBytes: this.#liveBytes,
      allocatedBytes: this.#allocatedBytes,
    };
  }

  /** Replaces the committed state. */
  store(tables: Tables, liveBytes: number, allocatedBytes: number): void {
    this.#tables = cloneTables(tables);
    this.#liveBytes = liveBytes;
    this.#allocatedBytes = allocatedBytes;
  }
}

export interface MemoryBackendOptions extends BatchLimits {
  /** Where commits are stored. Default: a new, empty disk. */
  readonly disk?: MemoryDisk;
  /** Without a clock, nothing is committed automatically. */
  readonly clock?: Clock;
}

/** A backend in memory, used by in-memory servers and by simulated members. */
export class MemoryBackend implements Backend {
  readonly disk: MemoryDisk;
  readonly #batchTimer: BatchTimer | undefined;
  #tables: Tables;
  #liveBytes: number;
  #allocatedBytes: number;
  #preCommitHook: () => void = () => {};
  #closed = false;
  /** The actions that wait for the end of a held batch. Undefined if no batch is held open. */
  #held: (() => void)[] | undefined;
  /** The error thrown by a commit or by `adopt`. Every later commit throws it again. */
  #failure: unknown;

  constructor(options: MemoryBackendOptions = {}) {
    this.disk = options.disk ?? new MemoryDisk();
    const state = this.disk.load();
    this.#tables = state.tables;
    this.#liveBytes = state.liveBytes;
    this.#allocatedBytes = state.allocatedBytes;
    if (options.clock !== undefined) {
      this.#batchTimer = new BatchTimer(options.clock, options, () => this.#commitWhenDue());
    }
  }

  get(bucket: Bucket, key: Uint8Array): Buffer | undefined {
    this.#requireOpen();
    return this.#tables[bucket].get(keyText(key));
  }

  readTogether<Result>(read: () => Result): Result {
    return read();
  }

  range(bucket: Bucket, start: Uint8Array, end?: Uint8Array, limit?: number): Iterable<Row> {
    this.#requireOpen();
    return rangeOf(this.#tables[bucket], start, end, limit);
  }

  put(bucket: Bucket, key: Uint8Array | KeyText, value: Uint8Array): void {
    this.#requireOpen();
    requireStorableKey(key);
    // Copy `value`, because it may be a small part of a large receive buffer, which would otherwise
    // stay in memory.
    const before = this.#tables[bucket].set(asKeyText(key), Buffer.from(asBuffer(value)));
    this.#liveBytes += value.length - (before?.length ?? -(key.length + ROW_OVERHEAD_BYTES));
    this.#allocatedBytes = Math.max(this.#allocatedBytes, this.#liveBytes);
    this.#batchTimer?.noteWrites(1);
  }

  append(bucket: Bucket, rows: DeferredRows<Buffer>): void {
    this.#requireOpen();
    this.#tables[bucket].append(rows);
    const { keys, values } = rows.createRows();
    for (const { length } of [...keys, ...values]) this.#liveBytes += length;
    this.#liveBytes += rows.length * ROW_OVERHEAD_BYTES;
    this.#allocatedBytes = Math.max(this.#allocatedBytes, this.#liveBytes);
    this.#batchTimer?.noteWrites(rows.length);
  }

  delete(bucket: Bucket, key: Uint8Array): void {
    this.#requireOpen();
    requireStorableKey(key);
    const before = this.#tables[bucket].delete(keyText(key));
    if (before !== undefined) {
      this.#liveBytes -= before.length + key.length + ROW_OVERHEAD_BYTES;
    }
    this.#batchTimer?.noteWrites(1);
  }

  setPreCommitHook(hook: () => void): void {
    this.#preCommitHook = hook;
  }

  async commit(): Promise<void> {
    await this.#whole(() => this.#commitNow());
  }

  hold(): void {
    this.#held ??= [];
  }

  release(): void {
    const waiting = this.#held ?? [];
    this.#held = undefined;
    for (const act of waiting) act();
  }

  /** Runs an action immediately, or at the end of the batch if the batch is held open. */
  #whole<Result>(act: () => Result): Promise<Result> {
    return new Promise((resolve, reject) => {
      const settle = (): void => {
        try {
          resolve(act());
        } catch (error) {
          reject(error);
        }
      };
      if (this.#held === undefined) settle();
      else this.#held.push(settle);
    });
  }

  backpressure(): Promise<void> | undefined {
    return undefined;
  }

  async snapshot(): Promise<BackendSnapshot> {
    return this.#whole(() => {
      this.#commitNow();
      return new MemorySnapshot(cloneTables(this.#tables));
    });
  }

  size(): BackendSize {
    return { allocated: wholePages(this.#allocatedBytes), inUse: wholePages(this.#liveBytes) };
  }

  async defragment(): Promise<void> {
    await this.#whole(() => {
      this.#allocatedBytes = this.#liveBytes;
      this.#commitNow();
    });
  }

  async replaceWith(source: RowSource, adopt: () => void = () => {}): Promise<void> {
    this.#requireOpen();
    const order = new RowOrderCheck();
    const tables = emptyTables();
    let bytes = 0;
    for await (const batch of source) {
      order.check(batch);
      for (const [key, value] of batch.rows) {
        tables[batch.bucket].set(asKeyText(key), Buffer.from(value));
        bytes += key.length + value.length + ROW_OVERHEAD_BYTES;
      }
    }
    this.#requireOpen();
    this.#requireSound();
    this.#batchTimer?.reset();
    this.#tables = tables;
    this.#liveBytes = bytes;
    this.#allocatedBytes = bytes;
    this.disk.store(tables, bytes, bytes);
    try {
      adopt();
    } catch (error) {
      this.#failure ??= error;
      throw error;
    }
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    try {
      await this.#whole(() => this.#commitNow());
    } finally {
      this.#batchTimer?.reset();
      this.#closed = true;
    }
  }

  /** Simulates a crash: uncommitted writes are lost. Returns the disk with the committed state. */
  crash(): MemoryDisk {
    this.#batchTimer?.reset();
    this.#closed = true;
    return this.disk;
  }

  #commitWhenDue(): void {
    if (this.#held !== undefined) {
      this.#held.push(() => this.#commitWhenDue());
      return;
    }
    try {
      this.#commitNow();
    } catch {
      // Nobody awaits this commit, so the next `commit` reports the error.
    }
  }

  #commitNow(): void {
    this.#requireOpen();
    this.#requireSound();
    try {
      this.#preCommitHook();
    } catch (error) {
      this.#failure = error;
      throw error;
    }
    this.#batchTimer?.reset();
    this.disk.store(this.#tables, this.#liveBytes, this.#allocatedBytes);
  }

  #requireOpen(): void {
    if (this.#closed) throw new Error('the backend is closed');
  }

  /** @throws the error of an earlier commit */
  #requireSound(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }
}

class MemorySnapshot implements BackendSnapshot {
  #tables: Tables | undefined;

  constructor(tables: Tables) {
    this.#tables = tables;
  }

  get(bucket: Bucket, key: Uint8Array): Buffer | undefined {
    return this.#open()[bucket].get(keyText(key));
  }

  range(bucket: Bucket, start: Uint8Array, end?: Uint8Array, limit?: number): Iterable<Row> {
    return rangeOf(this.#open()[bucket], start, end, limit);
  }

  close(): void {
    this.#tables = undefined;
  }

  #open(): Tables {
    if (this.#tables === undefined) throw new Error('the backend snapshot is closed');
    return this.#tables;
  }
}

function* rangeOf(
  rows: SortedRows<Buffer>,
  start: Uint8Array,
  end: Uint8Array | undefined,
  limit = Number.POSITIVE_INFINITY,
): Generator<Row> {
  const endText = end === undefined ? undefined : keyText(end);
  const cursor = rows.cursor(keyText(start));
  for (let count = 0; count < limit; count++) {
    const key: KeyText | undefined = cursor.key;
    if (key === undefined || (endText !== undefined && key >= endText)) return;
    yield [keyBytes(key), cursor.value as Buffer];
    cursor.advance();
  }
}

function emptyTables(): Tables {
  return mapBuckets(() => new SortedRows<Buffer>());
}

function cloneTables(tables: Tables): Tables {
  return mapBuckets((bucket) => tables[bucket].clone());
}

function wholePages(bytes: number): number {
  return Math.ceil(bytes / PAGE_BYTES) * PAGE_BYTES;
}
