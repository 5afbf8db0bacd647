import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import type { DatabaseOptions, RootDatabaseOptions } from 'lmdb';
import { asBuffer, EMPTY_BYTES, type KeyText, keyText, writeKeyText } from '../../base/bytes.js';
import type { Logger } from '../../base/logger.js';
import type { Gauge } from '../../base/metrics.js';
import { SyncFile } from '../../base/platform/files/sync-file.js';
import { addressSpaceLimit, freeAddressSpace } from '../../base/platform/process/address-space.js';
import { type BackendSize, BUCKETS, MAX_KEY_BYTES, mapBuckets, type RowBatch } from './backend.js';
import { ForeignReaders } from './foreign-readers.js';
import { LastLeaf } from './last-leaf.js';
import { requireRoomToGrow } from './lmdb-map.js';
import { type LmdbRoot, MAX_SNAPSHOTS, openFailure, openLmdb } from './lmdb-open.js';
import { LmdbRowPages } from './lmdb-row-pages.js';
import { copyBytes, type LmdbTables, LmdbView } from './lmdb-view.js';
import { APPEND, feedRow, leaveToBatch } from './lmdb-writes.js';
import { SizeMeter } from './size-meter.js';
import type { WriteBuffer } from './write-buffer.js';
import { MAX_FED_ROWS, rowsAhead, WRITTEN_AHEAD_KEY } from './written-ahead.js';

/**
 * Pause after each part of a large batch, in ms. The batch is not urgent, and other requests and
 * members on the same machine need the processor.
 */
const PART_PAUSE_MILLIS = 4;

export { MAX_SNAPSHOTS };

/** Allowance for the growth of the file per write, besides the key and the value, in bytes. */
const WRITE_OVERHEAD_BYTES = 512;

/** Accepts keys as text or bytes and returns them as bytes. */
const keyEncoder = {
  writeKey(key: KeyText | Uint8Array, target: Buffer, start: number): number {
    if (typeof key === 'string') return start + writeKeyText(target, key, start);
    target.set(key, start);
    return start + key.length;
  },
  readKey(source: Buffer, start: number, end: number): Buffer {
    const key = Buffer.allocUnsafe(end - start);
    for (let index = start; index < end; index++) {
      key[index - start] = source[index] as number;
    }
    return key;
  },
};

/**
 * Stores values unchanged. Twice as fast as lmdb-js's binary encoding, because copies come from the
 * buffer pool.
 */
const valueEncoder = { encode: (value: Uint8Array) => asBuffer(value), decode: copyBytes };

const TABLE_OPTIONS: DatabaseOptions & Pick<RootDatabaseOptions, 'encoder' | 'keyEncoder'> = {
  encoder: valueEncoder,
  keyEncoder,
};

/** Without `end`, lmdb-js would skip the keys that begin with a byte below 5, as revisions do. */
const ALL_KEYS_DESCENDING = {
  start: Buffer.alloc(MAX_KEY_BYTES, 0xff),
  end: Buffer.alloc(1),
  inclusiveEnd: true,
  reverse: true,
};

/**
 * A key in the bucket `meta` that is written and removed within one transaction. etcd has no such
 * key there.
 */
const TEMPORARY_KEY = Buffer.alloc(1);

/** The fields of lmdb-js's getStats that are used here. */
interface TableStats {
  readonly entryCount: number;
  readonly treeBranchPageCount: number;
  readonly treeLeafPageCount: number;
  readonly overflowPages: number;
}

interface EnvironmentStats extends TableStats {
  readonly lastTxnId: number;
  readonly pageSize: number;
  readonly mapSize: number;
  readonly lastPageNumber: number;
  readonly root: TableStats;
  readonly free: TableStats;
}

export interface LmdbEnvironmentOptions {
  /** Whether to skip syncing to disk. A power failure may then lose commits and damage the file. */
  readonly noSync: boolean;
  /** Called once the file is mapped into memory. If it throws, the file is not opened. */
  readonly onMapped?: ((path: string) => void) | undefined;
  /** Counts the open read transactions of all environments. */
  readonly readTransactions?: Gauge | undefined;
  readonly logger?: Logger | undefined;
}

/**
 * One LMDB file, accessed through lmdb-js.
 *
 * It is opened without `overlappingSync`, so a commit is durable when its promise resolves, and
 * LMDB's two alternating meta pages protect the file in a crash.
 */
export class LmdbEnvironment {
  /** A view of the newest committed state. */
  readonly current: LmdbView;
  readonly #root: LmdbRoot;
  readonly #readers: ForeignReaders;
  readonly #hasAddressLimit = addressSpaceLimit() !== undefined;
  /** Reads pages directly, for scans of whole tables. */
  readonly #file: SyncFile;
  readonly #readTransactions: Gauge | undefined;
  readonly #tables: LmdbTables;
  readonly #snapshots = new Set<LmdbView>();
  #onLastSnapshotClosed: (() => void) | undefined;
  #rootClosed: Promise<void> | undefined;
  /** An upper bound for the committed keys of the bucket `key`. */
  #lastKey: KeyText;
  /** The last leaf of the bucket `key`. If it is wrong, pages are only filled less well. */
  #lastLeaf = new LastLeaf(0);
  #isLastLeafKnown = false;
  #meter = new SizeMeter();
  /** Whether the file's list of free pages is known to be non-empty. */
  #listsFreePages = false;

  /**
   * Opens or creates a file.
   *
   * @throws BackendOpenError
   */
  static async open(path: string, options: LmdbEnvironmentOptions): Promise<LmdbEnvironment> {
    let root: LmdbRoot | undefined;
    let file: SyncFile | undefined;
    try {
      root = await openLmdb(path, { ...TABLE_OPTIONS, noSync: options.noSync });
      options.onMapped?.(path);
      // The descriptor stays valid when the file is renamed.
      file = SyncFile.open(path);
      const environment = new LmdbEnvironment(root, file, options);
      await environment.#dropUnfinishedBatch();
      await environment.#meterValues();
      return environment;
    } catch (error) {
      file?.close();
      await root?.close();
      throw await openFailure(path, error);
    }
  }

  constructor(
    root: LmdbRoot,
    file: SyncFile,
    { readTransactions, logger }: LmdbEnvironmentOptions,
  ) {
    this.#readers = new ForeignReaders(root, logger);
    this.#root = root;
    this.#file = file;
    this.#readTransactions = readTransactions;
    this.#tables = mapBuckets((bucket) => root.openDB(bucket, TABLE_OPTIONS));
    this.current = new LmdbView(this.#tables, undefined, () => {});
    const [last] = this.#tables.key.getKeys({ ...ALL_KEYS_DESCENDING, limit: 1 });
    this.#lastKey = last === undefined ? '' : keyText(last as Uint8Array);
  }

  /**
   * Commits a batch and resolves when it is durable. The batch survives a crash either completely
   * or not at all. While the commit runs, reads of `current` may see some of its rows before the
   * others.
   */
  async write(batch: WriteBuffer): Promise<void> {
    const { meta } = this.#tables;
    this.#requireRoom(batch.bytes, batch.operations);
    if (!this.#isLastLeafKnown) {
      this.#lastLeaf = new LastLeaf(this.#rowPages()?.roomInLastLeaf('key') ?? 0);
      this.#isLastLeafKnown = true;
    }
    const ahead = rowsAhead(batch, this.#lastKey);
    const from = ahead?.key;
    // Yield first. The turn of the event loop that completes a large batch has already done a lot
    // of work, and it still has to answer a request.
    if (ahead !== undefined) await nextTurn();
    for (let isFirst = true; ahead?.key !== undefined; isFirst = false) {
      await this.#transact(() => {
        if (isFirst) leaveToBatch(meta.put(WRITTEN_AHEAD_KEY, Buffer.from(from ?? '', 'latin1')));
        for (let rows = 0; rows < MAX_FED_ROWS && ahead.key !== undefined; rows++) {
          this.#feedRevision(ahead.key, batch.view(ahead.value ?? null), true);
          ahead.advance();
        }
      });
      await pause(PART_PAUSE_MILLIS);
    }
    await this.#transact(() => {
      this.#feed(batch, from);
      if (from !== undefined) leaveToBatch(meta.remove(WRITTEN_AHEAD_KEY));
    });
    this.#noteKey(batch.tables.key.lastKey ?? '');
  }

  #noteKey(key: KeyText): void {
    if (key > this.#lastKey) this.#lastKey = key;
  }

  /** Removes the rows of a batch that a crash interrupted, and then the batch's marker. */
  async #dropUnfinishedBatch(): Promise<void> {
    const { key: table, meta } = this.#tables;
    const start = meta.getBinaryFast(WRITTEN_AHEAD_KEY);
    if (start === undefined) return;
    const from = copyBytes(start);
    for (let isDone = false; !isDone; this.refresh()) {
      const keys = [...table.getKeys({ start: from, limit: MAX_FED_ROWS })];
      isDone = keys.length === 0;
      await this.#transact(() => {
        for (const key of keys) leaveToBatch(table.remove(key));
        if (isDone) leaveToBatch(meta.remove(WRITTEN_AHEAD_KEY));
      });
    }
  }

  /**
   * Commits rows in one transaction. The caller must ensure that the rows sort after all existing
   * rows of their bucket, because LMDB silently drops rows that do not.
   */
  async append(batches: readonly RowBatch[]): Promise<void> {
    let bytes = 0;
    for (const { bucket, rows } of batches) {
      for (const [key, value] of rows) bytes += key.length + value.length;
      const last = rows.at(-1);
      if (bucket === 'key' && last !== undefined) this.#noteKey(keyText(last[0]));
    }
    this.#requireRoom(bytes, 0);
    await this.#transact(() => {
      for (const { bucket, rows } of batches) {
        const table = this.#tables[bucket];
        for (const [key, value] of rows) leaveToBatch(table.put(key, value, APPEND));
      }
    });
  }

  /** `feed` must not throw, because lmdb-js would then commit the rows it has received so far. */
  async #transact(feed: () => void): Promise<void> {
    this.#readers.forgetEnded();
    if (!this.#listsFreePages) await this.#beginFreeList();
    await this.#commit(feed);
  }

  /**
   * Works around an LMDB bug by committing a small transaction first if the file's freelist is
   * empty, as it is in a compacted copy. The bug occurs if the first transaction on such a copy
   * frees more pages than one freelist page can list (about 250). LMDB then looks for the last
   * entry of the empty list, reads far outside the page, and either crashes or writes a corrupt
   * list.
   */
  async #beginFreeList(): Promise<void> {
    const { free } = this.#root.getStats() as EnvironmentStats;
    if (free.entryCount === 0) {
      const { meta } = this.#tables;
      // This rewrites the page that lists the tables; the old page becomes the first free one.
      await this.#commit(() => {
        leaveToBatch(meta.put(TEMPORARY_KEY, EMPTY_BYTES));
        leaveToBatch(meta.remove(TEMPORARY_KEY));
      });
    }
    this.#listsFreePages = true;
  }

  async #commit(feed: () => void): Promise<void> {
    try {
      await this.#root.batch(feed);
    } catch (error) {
      // lmdb-js rejects with a generic error. That error's `commitError` is a promise that rejects
      // with the real cause.
      const cause: unknown = await (error as { commitError?: Promise<never> }).commitError?.catch(
        (reason: unknown) => reason,
      );
      throw new Error(`commit failed: ${(cause as Error | undefined)?.message ?? String(error)}`, {
        cause: cause ?? error,
      });
    }
  }

  /** Makes reads of `current` see the newest commit. */
  refresh(): void {
    this.#root.resetReadTxn();
  }

  /**
   * Opens a view of the newest commit. No commit may be in progress.
   *
   * @throws Error if too many snapshots are open: a full reader table would stop the backend's own
   *   reads too
   */
  snapshot(): LmdbView {
    if (this.#snapshots.size >= MAX_SNAPSHOTS) {
      throw new Error(`${MAX_SNAPSHOTS} snapshots of the backend are open already`);
    }
    this.refresh();
    const onClose = (): void => {
      if (this.#snapshots.delete(view)) this.#readTransactions?.dec();
      if (this.#snapshots.size === 0) {
        this.#onLastSnapshotClosed?.();
      }
    };
    const transaction = this.#root.useReadTransaction();
    const view = new LmdbView(this.#tables, transaction, onClose, this.#rowPages());
    this.#snapshots.add(view);
    this.#readTransactions?.inc();
    return view;
  }

  /** Returns the size at the last commit, as counted for the quota; see {@link SizeMeter}. */
  size(): BackendSize {
    const size = this.#fileSize();
    this.#readers.noteSize(size);
    return this.#meter.measure(this.#tables.key.getStats() as TableStats, size);
  }

  async #meterValues(): Promise<void> {
    const view = this.snapshot();
    try {
      const stats = this.#tables.key.getStats() as TableStats;
      this.#meter = await SizeMeter.of(view, stats, this.#fileSize().allocated);
    } finally {
      view.close();
    }
  }

  #fileSize(): BackendSize {
    const stats = this.#root.getStats() as EnvironmentStats;
    // Count the two meta pages, the list of tables, the list of free pages, and the tables.
    let used = 2 + pagesOf(stats.root) + pagesOf(stats.free);
    for (const bucket of BUCKETS) {
      used += pagesOf(this.#tables[bucket].getStats() as TableStats);
    }
    return {
      allocated: (stats.lastPageNumber + 1) * stats.pageSize,
      inUse: used * stats.pageSize,
    };
  }

  /**
   * Copies the newest committed state to a new file, omitting free pages. Does not sync the file.
   */
  copyCompacted(path: string): Promise<void> {
    return this.#root.backup(path, true);
  }

  /** Closes all snapshots and the file. */
  async close(): Promise<void> {
    this.current.close();
    for (const snapshot of [...this.#snapshots]) {
      snapshot.close();
    }
    await this.#closeRoot();
  }

  /** Closes the file after its last snapshot is closed. */
  async closeWhenUnused(): Promise<void> {
    this.current.close();
    if (this.#snapshots.size > 0) {
      await new Promise<void>((resolve) => {
        this.#onLastSnapshotClosed = resolve;
      });
    }
    await this.#closeRoot();
  }

  #closeRoot(): Promise<void> {
    this.#rootClosed ??= this.#root.close().then(() => this.#file.close());
    return this.#rootClosed;
  }

  /**
   * @param writtenFrom in the bucket `key`, the batch's rows at or after this key are skipped,
   *   because they are already written
   */
  #feed(batch: WriteBuffer, writtenFrom: KeyText | undefined): void {
    for (const bucket of BUCKETS) {
      const table = this.#tables[bucket];
      const end = bucket === 'key' ? writtenFrom : undefined;
      for (const row = batch.tables[bucket].cursor(''); row.key !== undefined; row.advance()) {
        if (end !== undefined && row.key >= end) break;
        const value = batch.view(row.value ?? null);
        if (bucket !== 'key') feedRow(table, row.key, value);
        else this.#feedRevision(row.key, value, row.key > this.#lastKey);
      }
    }
  }

  /** @param isLast whether the key sorts after all keys that LMDB has in the bucket `key` */
  #feedRevision(key: KeyText, value: Buffer | null, isLast: boolean): void {
    const table = this.#tables.key;
    if (value !== null) this.#meter.add(value.length);
    if (value === null || !isLast) {
      this.#isLastLeafKnown = false;
      feedRow(table, key, value);
      return;
    }
    // APPEND is slower, and matters only for the first row of a page.
    const beginsPage = this.#lastLeaf.isFullFor(key.length, value.length);
    this.#lastLeaf.add(key.length, value.length);
    leaveToBatch(beginsPage ? table.put(key, value, APPEND) : table.put(key, value));
  }

  /** No commit may be in progress. */
  #rowPages(): LmdbRowPages | undefined {
    const { lastTxnId } = this.#root.getStats() as EnvironmentStats;
    return LmdbRowPages.open(this.#file, lastTxnId);
  }

  /** @throws Error if a limit on the address space leaves no room for these writes */
  #requireRoom(bytes: number, writes: number): void {
    if (!this.#hasAddressLimit) return;
    const { lastPageNumber, pageSize, mapSize } = this.#root.getStats() as EnvironmentStats;
    // A value takes up to twice its length.
    const growth = 2 * bytes + writes * WRITE_OVERHEAD_BYTES;
    requireRoomToGrow(lastPageNumber * pageSize + growth, mapSize, freeAddressSpace);
  }
}

function pagesOf(stats: TableStats): number {
  return stats.treeBranchPageCount + stats.treeLeafPageCount + stats.overflowPages;
}
