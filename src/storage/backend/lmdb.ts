import { join } from 'node:path';
import { asBuffer, asKeyText, type KeyText, keyText } from '../../base/bytes.js';
import { defragmentedFields, sizeFields } from '../../base/database-size.js';
import type { Logger } from '../../base/logger.js';
import { silentLogger } from '../../base/logger.js';
import type { Gauge, Histogram } from '../../base/metrics.js';
import { silentGauge, silentHistogram } from '../../base/metrics.js';
import { failureText } from '../../base/platform/files/file-error-text.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import type { Clock, Timer } from '../../base/platform/time/clock.js';
import {
  type Backend,
  type BackendCopies,
  type BackendDamageError,
  BackendOpenError,
  type BackendSize,
  type BackendSnapshot,
  type Bucket,
  damageIn,
  type Row,
  type RowSource,
  requireStorableKey,
} from './backend.js';
import type { BatchLimits } from './batch-timer.js';
import { BatchTimer } from './batch-timer.js';
import { hasCleanStop, recordCleanStop, removeCleanStop } from './clean-stop.js';
import { CommitQueue } from './commit-queue.js';
import { ForeignReaders } from './foreign-readers.js';
import { FORMAT } from './format-record.js';
import {
  buildingPath,
  buildLmdbFile,
  compactLmdbFile,
  removeLmdbFile,
  removeLmdbLock,
} from './lmdb-builder.js';
import { openLmdbCopy } from './lmdb-copy.js';
import { LmdbEnvironment, type LmdbEnvironmentOptions } from './lmdb-environment.js';
import { checkLmdbFile } from './lmdb-file-check.js';
import { Migration } from './lmdb-migration.js';
import { openFailure } from './lmdb-open.js';
import { LOCK_SUFFIX } from './lmdb-page.js';
import { LmdbStandIn } from './lmdb-stand-in.js';
import { explainCommit } from './lmdb-writes.js';
import { type Layer, mergeRows } from './merge-rows.js';
import { SCRUB_REST_MILLIS, Scrub, verifySmallBuckets } from './scrub.js';
import type { DeferredRows } from './sorted-rows.js';

export interface LmdbBackendMetrics {
  /** Duration of each commit. */
  readonly commitSeconds?: Histogram;
  /** Duration of each defragmentation. */
  readonly defragmentSeconds?: Histogram;
  /** 1 during a defragmentation, otherwise 0. */
  readonly defragmenting?: Gauge;
  readonly allocatedBytes?: Gauge;
  readonly inUseBytes?: Gauge;
  /** Number of open read transactions: one for all short reads, and one for each snapshot. */
  readonly openReadTransactions?: Gauge;
  /** When the scrub last finished a pass without finding damage, in seconds since 1970. */
  readonly lastScrubSeconds?: Gauge;
}

export interface LmdbBackendOptions extends BatchLimits {
  /** The directory of the database file. It must exist. */
  readonly directory: string;
  readonly clock: Clock;
  /**
   * Whether to skip syncing to disk (`--unsafe-no-fsync`). A power failure may then damage the
   * file.
   */
  readonly noSync?: boolean;
  /**
   * Called once when the backend can no longer commit, because a commit has failed (disk full,
   * I/O error) or because the file is damaged. The member must stop.
   */
  readonly onFatal?: (error: Error) => void;
  readonly logger?: Logger;
  readonly metrics?: LmdbBackendMetrics;
  /** Called with the path of each database file once it is mapped into memory. */
  readonly onMapped?: ((path: string) => void) | undefined;
  /**
   * Check the whole file before opening it, so that a damaged file is refused instead of crashing
   * the process. Skipped if the file is unchanged since the last clean stop. By default only the
   * meta pages and the branch pages are checked.
   */
  readonly checkWholeFile?: boolean;
  /**
   * Whether the caller visits the whole bucket `key` before it uses it. That verifies the pages of
   * large values, so the check of the file does not read them.
   */
  readonly visitsAllRows?: boolean;
  /**
   * Whether the caller only reads. If so, the clean-stop record is neither removed nor replaced.
   */
  readonly isReadOnly?: boolean;
  /**
   * Whether to work in the background: migrate a file of format 1, and scrub one of format 2.
   */
  readonly maintainsFile?: boolean;
  /** Size of the writes that may wait for a commit before their producers must wait. */
  readonly maxBufferedBytes?: number;
  /** Called periodically during the check with the current position and the file's length. */
  readonly onCheckProgress?: (read: number, total: number) => void;
  readonly fs?: Fs;
}

/**
 * Name of the database file in the backend's directory. LMDB's reader table next to it has the
 * suffix `-lock`. The name `db` is reserved for etcd's own format.
 */
export const LMDB_FILE_NAME = 'db.lmdb';
/**
 * Name of the new file that a defragmentation writes. A leftover from a crash is removed at the
 * next start.
 */
const DEFRAGMENT_FILE_NAME = 'db.lmdb.defragment';
/** How long commits wait for snapshots to close, where the file must be closed to be replaced. */
export const SNAPSHOT_WAIT_MILLIS = 10_000;

/**
 * Removes what a crash left behind, and checks the database file before LMDB maps it.
 *
 * @throws BackendOpenError
 */
async function prepareDirectory(
  fs: Fs,
  options: LmdbBackendOptions,
): Promise<{ readonly path: string; readonly isNew: boolean }> {
  const path = join(options.directory, LMDB_FILE_NAME);
  if (!(await fs.stat(options.directory))?.isDirectory) {
    throw new BackendOpenError(path, 'its directory does not exist');
  }
  await removeLeftovers(fs, options.directory);
  const leaves = options.checkWholeFile === true && !(await hasCleanStop(fs, path));
  if (leaves && (await fs.stat(path)) !== undefined) {
    options.logger?.warn('the database was not closed by a server; checking all pages', {
      path,
      hint: 'the last run crashed or was killed, or the file was copied or changed. After SIGBUS or SIGSEGV, the database file may be damaged or cut off',
    });
  }
  const { onCheckProgress: onProgress, visitsAllRows } = options;
  const isNew = !(await checkLmdbFile(fs, path, { leaves, values: !visitsAllRows, onProgress }));
  if (options.isReadOnly !== true) await removeCleanStop(fs, path);
  return { path, isNew };
}

async function removeLeftovers(fs: Fs, directory: string): Promise<void> {
  await removeLmdbFile(fs, join(directory, DEFRAGMENT_FILE_NAME));
  await removeLmdbFile(fs, buildingPath(join(directory, LMDB_FILE_NAME)));
}

/**
 * Stores the state of a member in one LMDB file.
 *
 * A read checks the pending writes first, then the batches that LMDB is committing in its own
 * thread, and then LMDB's newest commit. No other process may write to the file; the lock of the
 * data directory ensures that.
 */
export class LmdbBackend implements Backend {
  readonly copies: BackendCopies = {
    open: (path) => openLmdbCopy(this.#fs, path),
    replaceWith: (path, adopt) => this.#replace(path, adopt),
  };
  readonly #options: LmdbBackendOptions;
  readonly #fs: Fs;
  readonly #environmentOptions: LmdbEnvironmentOptions;
  readonly #queue: CommitQueue;
  #environment: LmdbEnvironment;
  /** Answers the reads while LMDB has no file open. */
  #standIn: LmdbStandIn | undefined;
  #size: BackendSize;
  #defragmenting: Promise<void> | undefined;
  /** Settles when the last defragmentation or replacement of the file is done. */
  #fileWork: Promise<void> = Promise.resolve();
  #closing: Promise<void> | undefined;
  /** While the backend closes, only the pre-commit hook may write. */
  #inPreCommitHook = false;
  /** Replaced environments that still have open snapshots. */
  readonly #retired = new Set<LmdbEnvironment>();
  #migration: Migration | undefined;
  #scrubTimer: Timer | undefined;
  #damage: BackendDamageError | undefined;

  /**
   * Opens or creates the database in `options.directory`.
   *
   * @throws BackendOpenError if the file is inaccessible, has another format, or fails the check
   */
  static async open(options: LmdbBackendOptions): Promise<LmdbBackend> {
    const fs = options.fs ?? nodeFs;
    const { path, isNew } = await prepareDirectory(fs, options);
    options.metrics?.openReadTransactions?.set(1);
    let backend: LmdbBackend | undefined;
    const { noSync = false, onMapped, logger, metrics } = options;
    const readers = new ForeignReaders(path, options.clock, logger);
    const opening: LmdbEnvironmentOptions = {
      ...{ noSync, onMapped, readers, readTransactions: metrics?.openReadTransactions },
      onDamage: (error) => {
        if (backend !== undefined) backend.#noteDamage(error);
      },
    };
    let environment: LmdbEnvironment | undefined;
    try {
      environment = await LmdbEnvironment.open(path, opening);
      if (isNew) await fs.syncDirectory(options.directory);
      verifySmallBuckets(environment);
    } catch (error) {
      readers.close();
      await environment?.close();
      throw await openFailure(path, error);
    }
    backend = new LmdbBackend(options, opening, environment);
    return backend;
  }

  private constructor(
    options: LmdbBackendOptions,
    opening: LmdbEnvironmentOptions,
    environment: LmdbEnvironment,
  ) {
    this.#options = options;
    this.#fs = options.fs ?? nodeFs;
    this.#environmentOptions = opening;
    this.#environment = environment;
    this.#size = environment.size();
    this.#queue = new CommitQueue({
      maxBytes: options.maxBufferedBytes,
      newTimer: (onDue) => new BatchTimer(options.clock, options, onDue),
      write: async (batch) => {
        const started = options.clock.monotonicMillis();
        try {
          await this.#environment.write(batch);
        } catch (error) {
          throw await explainCommit(this.#fs, join(options.directory, LMDB_FILE_NAME), error);
        }
        const millis = options.clock.monotonicMillis() - started;
        (options.metrics?.commitSeconds ?? silentHistogram).observe(millis / 1000);
        await this.#migration?.follow(batch);
      },
      onCommitted: () => {
        this.#environment.refresh();
        this.#refreshSize();
      },
      openSnapshot: () => this.#environment.snapshot(),
      onFatal: (error) => {
        this.#damage ??= damageIn(error);
        options.onFatal?.(error);
      },
    });
    this.#refreshSize();
    if (options.maintainsFile !== true) return;
    if (!environment.hasChecksums) void this.#exclusively(() => this.#migrate());
    this.#startScrub();
  }

  get(bucket: Bucket, key: Uint8Array): Buffer | undefined {
    this.#requireSound();
    const buffered = this.#queue.get(bucket, key);
    if (buffered !== undefined) return buffered ?? undefined;
    return this.#committed.get(bucket, key);
  }

  readTogether<Result>(read: () => Result): Result {
    return this.#committed.readTogether(read);
  }

  range(bucket: Bucket, start: Uint8Array, end?: Uint8Array, limit?: number): Iterable<Row> {
    this.#requireSound();
    const endText = end === undefined ? undefined : keyText(end);
    const layers: Layer[] = [];
    const startText = keyText(start);
    for (const buffer of this.#queue.layers()) {
      const cursor = buffer.tables[bucket].cursor(startText);
      if (cursor.key !== undefined && (endText === undefined || cursor.key < endText)) {
        layers.push({ buffer, cursor });
      }
    }
    const view = this.#committed;
    return layers.length === 0
      ? view.range(bucket, start, end, limit)
      : mergeRows(
          view.range(bucket, start, end),
          layers,
          endText,
          limit ?? Number.POSITIVE_INFINITY,
        );
  }

  put(bucket: Bucket, key: Uint8Array | KeyText, value: Uint8Array): void {
    this.#requireOpen();
    requireStorableKey(key);
    this.#queue.set(bucket, asKeyText(key), asBuffer(value));
  }

  append(bucket: Bucket, rows: DeferredRows<Buffer>): void {
    this.#requireOpen();
    this.#queue.append(bucket, rows);
  }

  delete(bucket: Bucket, key: Uint8Array): void {
    this.#requireOpen();
    requireStorableKey(key);
    this.#queue.set(bucket, keyText(key), null);
  }

  setPreCommitHook(hook: () => void): void {
    this.#queue.setPreCommitHook(() => {
      this.#inPreCommitHook = true;
      try {
        hook();
      } finally {
        this.#inPreCommitHook = false;
      }
    });
  }

  async commit(): Promise<void> {
    this.#requireOpen();
    await this.#queue.commit();
  }

  hold(): void {
    this.#queue.hold();
  }

  release(): void {
    this.#queue.release();
  }

  async snapshot(): Promise<BackendSnapshot> {
    this.#requireOpen();
    return this.#queue.snapshot();
  }

  backpressure(): Promise<void> | undefined {
    return this.#queue.backpressure();
  }

  /** The size as of the last commit. */
  size(): BackendSize {
    return this.#size;
  }

  /**
   * Reads and writes continue during a defragmentation; commits wait until it is done. A crash
   * leaves either the old file or the new one.
   */
  async defragment(): Promise<void> {
    this.#requireOpen();
    this.#defragmenting ??= this.#exclusively(() => this.#defragment()).finally(() => {
      this.#defragmenting = undefined;
    });
    await this.#defragmenting;
  }

  /** Builds the new contents in a second file, then renames it over the old file. */
  replaceWith(source: RowSource, adopt: () => void = () => {}): Promise<void> {
    const path = buildingPath(join(this.#options.directory, LMDB_FILE_NAME));
    return this.#replace(path, adopt, source);
  }

  /** Commits, closes all snapshots and closes the file. Rejects if the last commit failed. */
  async close(): Promise<void> {
    this.#closing ??= this.#close();
    await this.#closing;
  }

  get #committed(): Pick<LmdbStandIn, 'get' | 'range' | 'readTogether'> {
    return this.#standIn ?? this.#environment.current;
  }

  /** Runs defragmentations and replacements one after another. */
  #exclusively(work: () => Promise<void>): Promise<void> {
    const done = this.#fileWork.then(work);
    this.#fileWork = done.catch(() => {});
    return done;
  }

  /** Never rejects. After a failure the file keeps format 1 until the next start. */
  async #migrate(): Promise<void> {
    const { directory, logger = silentLogger } = this.#options;
    const path = buildingPath(join(directory, LMDB_FILE_NAME));
    logger.info('adding checksums to the database', { directory, format: FORMAT });
    const adopt = () => this.#replaceFile(path);
    const source = this.#environment;
    this.#migration = new Migration({ fs: this.#fs, source, queue: this.#queue, path, adopt });
    try {
      if (await this.#migration.run())
        logger.info('added checksums to the database', { directory });
    } catch (error) {
      const fields = { directory, error: failureText(error) };
      logger.warn('failed to add checksums to the database; the next start tries again', fields);
    }
    this.#migration = undefined;
  }

  #startScrub(): void {
    const { clock, metrics } = this.#options;
    const scrub = new Scrub(() => metrics?.lastScrubSeconds?.set(clock.wallMillis() / 1000));
    const step = async (): Promise<void> => {
      try {
        await this.#queue.pause();
        wait(this.#environment.hasChecksums ? scrub.step(this.#environment) : SCRUB_REST_MILLIS);
      } catch (error) {
        this.#queue.fail(error as Error);
      }
      this.#queue.resume();
    };
    const wait = (millis: number): void => {
      if (this.#closing !== undefined) return;
      this.#scrubTimer = clock.setTimer(millis, () => void this.#exclusively(step));
    };
    wait(SCRUB_REST_MILLIS);
  }

  #noteDamage(error: BackendDamageError): void {
    this.#damage ??= error;
    this.#queue.fail(error);
  }

  async #defragment(): Promise<void> {
    const { clock, directory, logger = silentLogger } = this.#options;
    const started = clock.monotonicMillis();
    const path = join(directory, LMDB_FILE_NAME);
    const copyPath = join(directory, DEFRAGMENT_FILE_NAME);
    const before = this.size();
    logger.info('defragmenting', { path, ...sizeFields(before) });
    const defragmenting = this.#options.metrics?.defragmenting ?? silentGauge;
    defragmenting.set(1);
    // Uncommitted writes stay in the queue and go to the new file.
    await this.#queue.pause();
    try {
      await compactLmdbFile(this.#fs, this.#environment, copyPath);
      await this.#replaceFile(copyPath);
    } catch (error) {
      await removeLmdbFile(this.#fs, copyPath);
      throw error;
    } finally {
      this.#queue.resume();
      defragmenting.set(0);
    }
    const millis = clock.monotonicMillis() - started;
    const fields = defragmentedFields(path, before, this.size(), millis);
    logger.info('finished defragmenting directory', fields);
    (this.#options.metrics?.defragmentSeconds ?? silentHistogram).observe(millis / 1000);
  }

  /** Replaces the contents with the file at `newPath`, which is first built from `source`, if given. */
  async #replace(newPath: string, adopt: () => void, source?: RowSource): Promise<void> {
    this.#requireOpen();
    // The new file has format 2 anyway.
    this.#migration?.cancel();
    await this.#exclusively(async () => {
      try {
        if (source !== undefined) await buildLmdbFile(this.#fs, newPath, source);
        await this.#queue.pause();
        await this.#replaceFile(newPath, () => {
          this.#queue.discard();
          adopt();
        });
      } catch (error) {
        if (source !== undefined) await removeLmdbFile(this.#fs, newPath);
        throw error;
      } finally {
        this.#queue.resume();
      }
    });
  }

  /**
   * Replaces the database file with a new one that is already synced. The queue must be paused. The
   * old file stays open until its last snapshot is closed.
   *
   * @param adopt called in the turn in which reads switch to the new file; absent if both files have
   *   the same rows
   */
  async #replaceFile(newPath: string, adopt?: () => void): Promise<void> {
    if (this.#fs.guardsOpenFiles === true) return this.#replaceClosedFile(newPath, adopt);
    const { directory } = this.#options;
    const path = join(directory, LMDB_FILE_NAME);
    // Open the new file before the rename, because the reader table under the final name is still
    // in use by the old file.
    const next = await LmdbEnvironment.open(newPath, this.#environmentOptions);
    try {
      await this.#fs.rename(newPath + LOCK_SUFFIX, path + LOCK_SUFFIX);
      await this.#fs.rename(newPath, path);
    } catch (error) {
      await next.close();
      throw error;
    }
    next.renamed(path);
    const old = this.#environment;
    this.#environment = next;
    this.#environmentOptions.readers?.leaveFile();
    this.#retired.add(old);
    void old.closeWhenUnused().finally(() => this.#retired.delete(old));
    this.#refreshSize();
    try {
      adopt?.();
      await this.#fs.syncDirectory(directory);
    } catch (error) {
      // Either the caller has loaded only a part of the new state, or a power failure may bring the
      // old file back. In both cases nothing may be committed to the new file.
      this.#queue.fail(error as Error);
      throw error;
    }
  }

  /**
   * Does the same under Windows' rules, where LMDB must have neither file open during the rename.
   * Snapshots of rows that are being replaced end at once.
   */
  async #replaceClosedFile(newPath: string, adopt: (() => void) | undefined): Promise<void> {
    const { directory } = this.#options;
    const path = join(directory, LMDB_FILE_NAME);
    if (adopt === undefined) await this.#awaitSnapshots();
    await removeLmdbLock(this.#fs, newPath);
    const standIn = new LmdbStandIn(newPath, (error) => this.#noteDamage(error));
    this.#standIn = standIn;
    this.#environmentOptions.readers?.leaveFile();
    let renaming: Promise<void>;
    try {
      try {
        adopt?.();
      } finally {
        await this.#environment.close();
      }
      renaming = this.#fs.rename(newPath, path);
      // Another program may have the old file open. If it has the same rows, it stays in use.
      await (adopt === undefined ? Promise.allSettled([renaming]) : renaming);
      await this.#fs.syncDirectory(directory);
      this.#environment = await LmdbEnvironment.open(path, this.#environmentOptions);
    } catch (error) {
      this.#queue.fail(error as Error);
      throw error;
    } finally {
      this.#standIn = undefined;
      standIn.close();
    }
    this.#refreshSize();
    await renaming;
  }

  /** @throws Error if a snapshot stays open for too long */
  async #awaitSnapshots(): Promise<void> {
    if (!this.#environment.hasSnapshots) return;
    await new Promise<void>((resolve, reject) => {
      const timer = this.#options.clock.setTimer(SNAPSHOT_WAIT_MILLIS, () => {
        const reason =
          'a snapshot of the database is being read, and this system cannot replace an open file';
        reject(new Error(`${reason}; try again when the snapshot or backup is complete`));
      });
      void this.#environment.lastSnapshotClosed().then(() => {
        timer.cancel();
        resolve();
      });
    });
  }

  async #close(): Promise<void> {
    this.#scrubTimer?.cancel();
    this.#migration?.cancel();
    await this.#fileWork;
    try {
      await this.#queue.close();
    } finally {
      this.#environmentOptions.readers?.close();
      await Promise.all([...this.#retired].map((retired) => retired.close()));
      await this.#environment.close();
    }
    const { checkWholeFile, isReadOnly, noSync } = this.#options;
    // With `noSync`, a power failure may still lose the last writes, so no clean stop is recorded.
    if (checkWholeFile === true && isReadOnly !== true && noSync !== true) {
      const path = join(this.#options.directory, LMDB_FILE_NAME);
      // The clean-stop record is optional. If it cannot be written, for example on a full disk, the
      // next start checks the whole file.
      await recordCleanStop(this.#fs, path).catch(() => {});
    }
  }

  #refreshSize(): void {
    this.#size = this.#environment.size();
    const { metrics } = this.#options;
    (metrics?.allocatedBytes ?? silentGauge).set(this.#size.allocated);
    (metrics?.inUseBytes ?? silentGauge).set(this.#size.inUse);
  }

  #requireSound(): void {
    this.#requireOpen();
    if (this.#damage !== undefined) throw this.#damage;
  }

  #requireOpen(): void {
    if (this.#closing !== undefined && !this.#inPreCommitHook) {
      throw new Error('the backend is closed');
    }
  }
}
