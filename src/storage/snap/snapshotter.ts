import { join } from 'node:path';
import { type Logger, silentLogger } from '../../base/logger.js';
import type { Histogram } from '../../base/metrics.js';
import { failureText } from '../../base/platform/files/file-error-text.js';
import type { Fs } from '../../base/platform/files/fs.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { SnapError } from './snap-error.js';
import {
  decodeSnapshotFile,
  encodeSnapshotFile,
  type RaftSnapshot,
  snapshotDatabaseName,
  snapshotFileName,
} from './snapshot-file.js';

export interface SnapshotterOptions {
  readonly clock: Clock;
  readonly logger?: Logger;
  readonly metrics?: SnapshotterMetrics | undefined;
}

/** How long it takes to save each `.snap` file, in seconds. */
export interface SnapshotterMetrics {
  /** etcd_debugging_snap_save_marshalling_duration_seconds */
  readonly encodeSeconds: Histogram;
  /** etcd_snap_fsync_duration_seconds: writing and syncing the file. */
  readonly syncSeconds: Histogram;
  /** etcd_debugging_snap_save_total_duration_seconds */
  readonly saveSeconds: Histogram;
}

/** A snapshot that the WAL records; see `validSnapshots` in wal/reader.ts. */
export interface SnapshotPoint {
  readonly index: number;
  readonly term: number;
}

const MAX_SNAPSHOT_BYTES = 2 ** 31 - 1;

/** The `.snap` files in the snap directory of a member. */
export class Snapshotter {
  readonly #fs: Fs;
  readonly #directory: string;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #metrics: SnapshotterMetrics | undefined;

  constructor(fs: Fs, directory: string, options: SnapshotterOptions) {
    this.#fs = fs;
    this.#directory = directory;
    this.#clock = options.clock;
    this.#logger = options.logger ?? silentLogger;
    this.#metrics = options.metrics;
  }

  /**
   * Writes a snapshot. When the promise resolves, the file and its name are durable, and the WAL
   * may record the snapshot. Does nothing for index 0. Unlike etcd, this method syncs the
   * directory, because otherwise a power failure could remove the file but keep the WAL record.
   */
  async save(snapshot: RaftSnapshot): Promise<void> {
    if (snapshot.index === 0) return;
    const path = join(this.#directory, snapshotFileName(snapshot.term, snapshot.index));
    const clock = this.#clock;
    const started = clock.monotonicMillis();
    const bytes = encodeSnapshotFile(snapshot);
    const encoded = clock.monotonicMillis();
    this.#metrics?.encodeSeconds.observe((encoded - started) / 1000);
    try {
      await this.#write(path, bytes);
      this.#metrics?.syncSeconds.observe((clock.monotonicMillis() - encoded) / 1000);
      await this.#fs.syncDirectory(this.#directory);
      this.#metrics?.saveSeconds.observe((clock.monotonicMillis() - started) / 1000);
    } catch (error) {
      this.#logger.warn('failed to write a snap file', { path, error: failureText(error) });
      await this.#removeIfThere(path);
      throw error;
    }
  }

  /**
   * Returns the newest readable snapshot.
   *
   * @throws {SnapError} none-available
   */
  load(): Promise<RaftSnapshot> {
    return this.#loadFirst(() => true);
  }

  /**
   * Returns the newest readable snapshot that is one of `points`.
   *
   * @throws {SnapError} none-available
   */
  loadNewestOf(points: readonly SnapshotPoint[]): Promise<RaftSnapshot> {
    return this.#loadFirst(({ index, term }) =>
      points.some((point) => point.index === index && point.term === term),
    );
  }

  /**
   * Returns the names of the `.snap` files, newest first. Also removes the `db.tmp*` files left by
   * interrupted work on the database, such as a defragmentation.
   */
  async names(): Promise<string[]> {
    const names: string[] = [];
    for (const name of await this.#fs.readDirectory(this.#directory)) {
      if (name.startsWith('db.tmp')) {
        await this.#fs.remove(join(this.#directory, name));
      } else if (name.endsWith('.snap')) {
        names.push(name);
      } else if (name !== 'db') {
        this.#logger.warn('found unexpected non-snap file; skipping', { path: name });
      }
    }
    return names.reverse();
  }

  /**
   * Returns the path of the database that belongs to the snapshot at `index`.
   *
   * @throws {SnapError} database-not-found
   */
  async databasePath(index: number): Promise<string> {
    const path = join(this.#directory, snapshotDatabaseName(index));
    if ((await this.#fs.stat(path)) !== undefined) return path;
    throw new SnapError('database-not-found', "snap: snapshot file doesn't exist", path);
  }

  async #loadFirst(isWanted: (snapshot: RaftSnapshot) => boolean): Promise<RaftSnapshot> {
    for (const name of await this.names()) {
      const snapshot = await this.#read(name);
      if (snapshot !== undefined && isWanted(snapshot)) return snapshot;
    }
    throw new SnapError('none-available', 'snap: no available snapshot', this.#directory);
  }

  /**
   * Reads a snapshot file. If it is invalid, renames it to `<name>.broken` and returns undefined.
   */
  async #read(name: string): Promise<RaftSnapshot | undefined> {
    const path = join(this.#directory, name);
    const file = await this.#fs.open(path, { read: true });
    let bytes: Buffer;
    try {
      bytes = await file.read(0, Math.min(await file.size(), MAX_SNAPSHOT_BYTES));
    } finally {
      await file.close();
    }
    try {
      return decodeSnapshotFile(bytes, path);
    } catch (error) {
      if (!(error instanceof SnapError)) throw error;
      this.#logger.warn('failed to read a snap file', { path, error: error.message });
      await this.#fs.rename(path, `${path}.broken`);
      return undefined;
    }
  }

  async #write(path: string, bytes: Buffer): Promise<void> {
    const file = await this.#fs.open(path, {
      write: true,
      create: true,
      truncate: true,
    });
    try {
      await file.write([bytes], 0);
      await file.sync();
    } finally {
      await file.close();
    }
  }

  async #removeIfThere(path: string): Promise<void> {
    if ((await this.#fs.stat(path)) !== undefined) await this.#fs.remove(path);
  }
}
