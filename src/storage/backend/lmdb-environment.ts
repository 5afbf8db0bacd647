import type { DatabaseOptions, RootDatabaseOptions } from 'lmdb';
import { EMPTY_BYTES, type KeyText, keyBytes, keyText, writeKeyText } from '../../base/bytes.js';
import type { Gauge } from '../../base/metrics.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { isInGuardedDirectory, RoomGuard } from '../../base/platform/files/room.js';
import { SyncFile } from '../../base/platform/files/sync-file.js';
import { addressSpaceLimit, freeAddressSpace } from '../../base/platform/process/address-space.js';
import { nextTurn, sleep, withRealImmediate } from '../../base/platform/time/real-timers.js';
import {
  BackendDamageError,
  type BackendSize,
  BUCKETS,
  mapBuckets,
  type RowBatch,
} from './backend.js';
import type { ForeignReaders, HeldCommit } from './foreign-readers.js';
import { encodeRecord, GUARD_TABLE, RECORD_KEY } from './format-record.js';
import { LmdbFeeder, type PartDigest } from './lmdb-feeder.js';
import { requireRoomToGrow } from './lmdb-map.js';
import { copyCompacted, type LmdbRoot, MAX_SNAPSHOTS, openFailure, openLmdb } from './lmdb-open.js';
import { LmdbRowPages } from './lmdb-row-pages.js';
import { LmdbTrees, type ReadBuffers } from './lmdb-trees.js';
import { copyBytes, type LmdbTables, type LmdbValue, LmdbView } from './lmdb-view.js';
import { commitFailure, leaveToBatch } from './lmdb-writes.js';
import { Digest, type Digests } from './row-checksum.js';
import { wrongDigest } from './row-damage.js';
import { SizeMeter } from './size-meter.js';
import type { ArenaSlab } from './value-arena.js';
import { WriteBuffer } from './write-buffer.js';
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
const valueEncoder = { encode: (value: LmdbValue) => value, decode: copyBytes };

const TABLE_OPTIONS: DatabaseOptions & Pick<RootDatabaseOptions, 'encoder' | 'keyEncoder'> = {
  encoder: valueEncoder,
  keyEncoder,
};

/**
 * A key in the bucket `meta` that is written and removed within one transaction. etcd has no such
 * key there.
 */
const TEMPORARY_KEY = Buffer.alloc(1);

/** The fields of lmdb-js's getStats that are used here. */
interface EnvironmentStats {
  readonly lastTxnId: number;
  readonly pageSize: number;
  readonly mapSize: number;
  readonly lastPageNumber: number;
  readonly free: { readonly entryCount: number };
}

export interface LmdbEnvironmentOptions {
  /** Whether to skip syncing to disk. A power failure may then lose commits and damage the file. */
  readonly noSync: boolean;
  /** Called once the file is mapped into memory. If it throws, the file is not opened. */
  readonly onMapped?: ((path: string) => void) | undefined;
  /** Counts the open read transactions of all environments. */
  readonly readTransactions?: Gauge | undefined;
  readonly readers?: ForeignReaders | undefined;
  /** Called before a read of a view throws because the file is damaged. */
  readonly onDamage?: ((error: BackendDamageError) => void) | undefined;
}

/**
 * One LMDB file, accessed through lmdb-js.
 *
 * It is opened without `overlappingSync`, so a commit is durable when its promise resolves, and
 * LMDB's two alternating meta pages protect the file in a crash.
 */
export class LmdbEnvironment {
  readonly #root: LmdbRoot;
  readonly #options: LmdbEnvironmentOptions;
  readonly #hasAddressLimit = addressSpaceLimit() !== undefined;
  /** Only a temporary database has one. LMDB's writes do not pass through `Fs`. */
  readonly #guard: RoomGuard | undefined;
  /** Reads pages directly. */
  readonly #file: SyncFile;
  readonly #tables: LmdbTables;
  readonly #feeder: LmdbFeeder;
  readonly #snapshots = new Set<LmdbView>();
  /** Memory that the calls of {@link append} reuse. */
  readonly #spare: ArenaSlab[] = [];
  #current: LmdbView;
  /** The trees of the commit that `#current` reads. */
  #trees: LmdbTrees;
  #onLastSnapshotClosed: (() => void) | undefined;
  #rootClosed: Promise<void> | undefined;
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
    let environment: LmdbEnvironment | undefined;
    try {
      root = await openLmdb(path, { ...TABLE_OPTIONS, noSync: options.noSync });
      options.onMapped?.(path);
      // The descriptor stays valid when the file is renamed.
      file = SyncFile.open(path);
      environment = new LmdbEnvironment(root, file, options);
      await environment.#dropUnfinishedBatch();
      await environment.#meterValues();
      return environment;
    } catch (error) {
      environment?.current.close();
      file?.close();
      await root?.close();
      throw await openFailure(path, error);
    }
  }

  private constructor(root: LmdbRoot, file: SyncFile, options: LmdbEnvironmentOptions) {
    this.#root = root;
    this.#file = file;
    this.#options = options;
    this.#guard = isInGuardedDirectory(file.path) ? new RoomGuard(nodeFs, file.path) : undefined;
    const digests = digestsOf(root, file);
    this.#tables = mapBuckets((bucket) => root.openDB(bucket, TABLE_OPTIONS));
    this.#feeder = new LmdbFeeder(this.#tables, digests);
    this.#trees = this.#newestTrees();
    this.#current = this.#view(this.#trees);
  }

  /** A view of the newest commit as of the last {@link refresh}, which closes it. */
  get current(): LmdbView {
    return this.#current;
  }

  /** Makes errors name the file by its new path. */
  renamed(path: string): void {
    this.#file.path = path;
  }

  /** False if the file has format 1. */
  get hasChecksums(): boolean {
    return this.#feeder.digests !== undefined;
  }

  /**
   * Commits a batch and resolves when it is durable. The batch survives a crash either completely
   * or not at all. While the commit runs, reads of `current` may see some of its rows before the
   * others. `current` must be up to date.
   */
  async write(batch: WriteBuffer): Promise<void> {
    const feeder = this.#feeder;
    if (this.#guard !== undefined) await this.#guard.take(batch.bytes);
    this.#requireRoom(batch.bytes, batch.operations);
    feeder.findEnd(() => this.readPages());
    const ahead = rowsAhead(batch, feeder.lastKey);
    const from = ahead?.key;
    // Yield first. The turn of the event loop that completes a large batch has already done a lot
    // of work, and it still has to answer a request.
    if (ahead !== undefined) await nextTurn();
    for (let isFirst = true; ahead?.key !== undefined; isFirst = false) {
      await this.#transact(() => {
        if (isFirst) feeder.feed(aheadMarker(from));
        for (let rows = 0; rows < MAX_FED_ROWS && ahead.key !== undefined; rows++) {
          feeder.feedRevision(batch, ahead.key, ahead.value ?? null);
          ahead.advance();
        }
      });
      this.refresh();
      await sleep(PART_PAUSE_MILLIS);
    }
    const batches = from === undefined ? [batch] : [batch, aheadMarker(undefined)];
    for (const each of batches) feeder.forgetReplaced(each, this.#current);
    await this.#transact(() => {
      for (const each of batches) feeder.feed(each, from);
    });
    feeder.noteKey(batch.tables.key.lastKey ?? '');
  }

  /** Removes the rows of a batch that a crash interrupted, and then the batch's marker. */
  async #dropUnfinishedBatch(): Promise<void> {
    const from = this.#current.get('meta', WRITTEN_AHEAD_KEY);
    for (let isDone = from === undefined; from !== undefined && !isDone; this.refresh()) {
      const rows = new WriteBuffer([]);
      for (const [key] of this.#current.range('key', from, undefined, MAX_FED_ROWS)) {
        rows.set('key', keyText(key), null);
      }
      isDone = rows.operations === 0;
      await this.write(isDone ? aheadMarker(undefined) : rows);
    }
  }

  /**
   * Commits rows in one transaction, to a new file. The caller must ensure that the rows sort after
   * all existing rows of their bucket, because LMDB silently drops rows that do not.
   */
  async append(batches: readonly RowBatch[]): Promise<void> {
    let bytes = 0;
    for (const { rows } of batches) {
      for (const [key, value] of rows) bytes += key.length + value.length;
    }
    if (this.#guard !== undefined) await this.#guard.take(bytes);
    this.#requireRoom(bytes, 0);
    this.#feeder.findEnd(() => this.readPages());
    const values = new WriteBuffer(this.#spare);
    await this.#transact(() => {
      for (const batch of batches) this.#feeder.append(batch, values);
    });
    values.release();
    this.refresh();
  }

  /** `feed` must not throw, because lmdb-js would then commit the rows it has received so far. */
  async #transact(feed: () => void): Promise<void> {
    this.#trees.requireSameEnd();
    // Other programs that use LMDB may have been killed while they read.
    this.#root.readerCheck();
    if (!this.#listsFreePages) await this.#beginFreeList();
    await this.#commit(() => {
      feed();
      const { digests } = this.#feeder;
      if (digests !== undefined) leaveToBatch(this.#root.put(RECORD_KEY, encodeRecord(digests)));
    });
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
    this.#options.readers?.update(() => this.#holdCommit());
    try {
      await withRealImmediate(() => this.#root.batch(feed));
    } catch (error) {
      throw await commitFailure(this.#file.path, error);
    }
  }

  #holdCommit(): HeldCommit {
    const reading = this.#root.useReadTransaction();
    const { lastTxnId } = this.#root.getStats() as EnvironmentStats;
    return { transaction: lastTxnId, release: () => reading.done() };
  }

  /**
   * Makes `current` a view of the newest commit. No commit may be in progress.
   *
   * @throws BackendDamageError
   */
  refresh(): void {
    this.#root.resetReadTxn();
    this.#trees = this.#newestTrees();
    const view = this.#view(this.#trees);
    this.#current.close();
    this.#current = view;
  }

  /**
   * Returns a reader of the newest commit that has read nothing yet. No commit may be in progress.
   *
   * @throws BackendDamageError if that commit does not have the rows that were written
   */
  readPages(buffers?: ReadBuffers): LmdbRowPages {
    return new LmdbRowPages(this.#newestTrees(buffers), this.#feeder.newestKey);
  }

  #newestTrees(buffers?: ReadBuffers): LmdbTrees {
    const { digests } = this.#feeder;
    const trees = new LmdbTrees(this.#file, buffers);
    const stored = trees.tables.digests;
    const wrong = digests && BUCKETS.find((bucket) => !stored?.[bucket].equals(digests[bucket]));
    if (wrong === undefined) return trees;
    throw new BackendDamageError(`${this.#file.path}: ${wrongDigest(wrong)}`);
  }

  /** Makes later commits update a digest, instead of the one from the last call. */
  keepUpToDate(part: PartDigest | undefined): void {
    this.#feeder.part = part;
  }

  #view(trees: LmdbTrees, onClose?: () => void): LmdbView {
    return new LmdbView({
      trees,
      tables: this.#tables,
      transaction: this.#root.useReadTransaction(),
      pages: new LmdbRowPages(trees, this.#feeder.newestKey),
      onDamage: (error) => this.#options.onDamage?.(error),
      onClose,
    });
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
    this.#root.resetReadTxn();
    const { readTransactions } = this.#options;
    const view = this.#view(this.#newestTrees(), () => {
      if (this.#snapshots.delete(view)) readTransactions?.dec();
      if (this.#snapshots.size === 0) this.#onLastSnapshotClosed?.();
    });
    this.#snapshots.add(view);
    readTransactions?.inc();
    return view;
  }

  /** Returns the size at the last commit, as counted for the quota; see {@link SizeMeter}. */
  size(): BackendSize {
    const size = this.fileSize();
    this.#options.readers?.noteSize(size);
    return this.#feeder.meter.measure(this.#trees.table('key'), size);
  }

  async #meterValues(): Promise<void> {
    const view = this.snapshot();
    try {
      const stats = this.#trees.table('key');
      const { checksumBytes } = this.#feeder.meter;
      this.#feeder.meter = await SizeMeter.of(
        view,
        stats,
        this.fileSize().allocated,
        checksumBytes,
      );
    } finally {
      view.close();
    }
  }

  /** Returns the size of the file's own pages, as of the last {@link refresh}. */
  fileSize(): BackendSize {
    return this.#trees.size();
  }

  /**
   * Copies the newest committed state to a new file, omitting free pages. Does not sync the file.
   */
  copyCompacted(path: string): Promise<void> {
    return copyCompacted(this.#root, path);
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
    if (this.hasSnapshots) await this.lastSnapshotClosed();
    await this.#closeRoot();
  }

  get hasSnapshots(): boolean {
    return this.#snapshots.size > 0;
  }

  /** Resolves when the number of open snapshots next falls to zero. Only the last call is served. */
  lastSnapshotClosed(): Promise<void> {
    return new Promise((resolve) => {
      this.#onLastSnapshotClosed = resolve;
    });
  }

  #closeRoot(): Promise<void> {
    this.#rootClosed ??= this.#root.close().then(() => this.#file.closeInBackground());
    return this.#rootClosed;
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

/** Returns the digests of a file; undefined for format 1. A file without rows gets format 2. */
function digestsOf(root: LmdbRoot, file: SyncFile): Digests | undefined {
  const { trees, digests } = new LmdbTrees(file).tables;
  if (digests !== undefined || [...trees.values()].some(({ entries }) => entries > 0))
    return digests;
  const empty = mapBuckets(() => new Digest());
  root.transactionSync(() => {
    for (const bucket of BUCKETS) root.openDB(bucket, TABLE_OPTIONS);
  });
  root.transactionSync(() => {
    root.openDB(GUARD_TABLE, { ...TABLE_OPTIONS, ...{ reverseKey: true } });
    root.putSync(RECORD_KEY, encodeRecord(empty));
  });
  return empty;
}

/** Returns a batch that writes the marker of an unfinished batch, or without `from` removes it. */
function aheadMarker(from: KeyText | undefined): WriteBuffer {
  const batch = new WriteBuffer([]);
  batch.set('meta', keyText(WRITTEN_AHEAD_KEY), from === undefined ? null : keyBytes(from));
  return batch;
}
