import { EMPTY_BYTES } from '../../base/bytes.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { readBytes } from '../../base/platform/files/whole-file.js';
import type { Row } from '../backend/backend.js';
import { LmdbFile } from '../backend/lmdb-file.js';
import {
  LMDB_PAGE_BYTES,
  LmdbFileError,
  type LmdbTree,
  looksLikeLmdb,
} from '../backend/lmdb-page.js';
import { type LmdbPin, pinLmdbFile } from '../backend/lmdb-pin.js';
import { committedRows, isCommittedRow, WRITTEN_AHEAD_KEY } from '../backend/written-ahead.js';
import { BboltError } from '../bbolt/bbolt-error.js';
import { type BboltBucket, BboltFile } from '../bbolt/bbolt-file.js';
import type { PageUse } from '../bbolt/page-use.js';
import type { PlacedRow } from '../placed-row.js';
import { SnapshotChecksumError, startHashCheck } from '../snap/snapshot-checksum.js';
import { DatabaseRowError } from './row-error.js';

/*
 * One way to read both kinds of database files: etcd's (bbolt, also used for snapshots) and
 * etcdkit's (LMDB). Both consist of named buckets, each with rows that are sorted by key. The
 * offline tools read through this interface, so they work on either kind, even while a server uses
 * the file.
 */

export type { Row };

/** The errors for a damaged database file. Both have `file`, `offset` and `reason`. */
export type DatabaseDamage = BboltError | LmdbFileError;

export function isDatabaseDamage(error: unknown): error is DatabaseDamage {
  return error instanceof BboltError || error instanceof LmdbFileError;
}

/** A server wrote to the file while it was read, so the result may mix old and new data. */
export class DatabaseChangedError extends Error {
  override readonly name = 'DatabaseChangedError';

  constructor(path: string, cause?: unknown) {
    const message = `${path}: a server wrote to the database while it was read; try again, or read a snapshot of it`;
    super(message, cause === undefined ? {} : { cause });
  }
}

/**
 * Is called for each page that is read, with the number of consecutive pages that it occupies. LMDB
 * stores a large value in pages of its own, and `kind` is `value` for those. bbolt sets no `kind`.
 */
export type PageVisit = (firstPage: number, count: number, kind?: 'page' | 'value') => void;

interface DatabaseWalkOptions {
  /** Called with the pages that are read, before their content is checked. */
  readonly visit?: PageVisit | undefined;
  /** Whether to iterate from the highest key to the lowest. Default: false. */
  readonly reverse?: boolean | undefined;
  /** The rows before this key are not needed, and may be left out. Not for `reverse`. */
  readonly from?: Buffer | undefined;
  /**
   * Whether the caller is done with a batch of rows when it requests the next batch. The memory of
   * the rows is then reused, which makes scans of large databases much faster. Default: false.
   */
  readonly reuses?: boolean | undefined;
  /**
   * Whether to read the file synchronously, which blocks the thread but takes less CPU time in a
   * long scan. Only used together with `reuses`.
   */
  readonly blocks?: boolean | undefined;
  /** If set, a damaged part is reported here and left out, after the rows before it. */
  readonly onDamage?: ((error: DatabaseDamage) => void) | undefined;
}

export interface DatabaseBucket {
  readonly name: string;
  /**
   * Yields all rows sorted by key, in batches. The caller may keep the rows unless `reuses` is set.
   */
  rows(options?: DatabaseWalkOptions): AsyncIterable<readonly Row[]>;
  /**
   * Passes the rows to `take` in key order, with their positions, and without making objects for them.
   * Yields now and then, so that the caller can pause or stop.
   */
  scan(
    options: Pick<DatabaseWalkOptions, 'visit' | 'from'>,
    take: (row: PlacedRow) => void,
  ): AsyncIterable<void>;
  get(key: Uint8Array): Promise<Buffer | undefined>;
}

/**
 * A database file of etcd (bbolt) or etcdkit (LMDB), open for reading. The file is never written,
 * and locks of a running server are ignored. If an etcdkit server is using the file, it is asked
 * not to reuse the pages that are being read (a pin). The methods throw {@link DatabaseDamage} if
 * the file is damaged.
 */
export interface Database {
  readonly kind: 'bbolt' | 'lmdb';
  /** Path of the file. */
  readonly path: string;
  readonly pageBytes: number;
  readonly pageCount: number;
  /** Total size of all pages. */
  readonly bytes: number;
  /** Yields the buckets, sorted by name. */
  buckets(options?: Pick<DatabaseWalkOptions, 'visit'>): AsyncIterable<DatabaseBucket>;
  /**
   * Marks the pages that hold the list of free pages. For bbolt, also marks the free pages and
   * checks that every page is either used or free. Call this after all buckets have been read.
   * @throws DatabaseDamage
   */
  checkFreePages(use: PageUse): Promise<void>;
  /** Fills `memory` with bytes of the file, without any check. Returns fewer at its end. */
  bytesAt(position: number, memory: Buffer): Buffer | Promise<Buffer>;
  /** Returns whether a server may have overwritten pages since the file was opened. */
  isChanged(): Promise<boolean>;
  close(): Promise<void>;
}

/** Number of bytes that identify the type of a file. */
const HEAD_BYTES = 32;

/**
 * A database file, and the file system through which it is read. That may be a view which shows
 * another commit of a damaged file (`tools/salvage/copies/file-views.ts`).
 */
export interface DatabaseView {
  readonly fs: Fs;
  readonly path: string;
}

/**
 * Opens a database file or a snapshot.
 * @throws DatabaseDamage, ErrnoException
 */
export async function openDatabaseFile(fs: Fs, path: string): Promise<Database> {
  return (await isLmdbFile(fs, path)) ? LmdbDatabase.open(fs, path) : BboltDatabase.open(fs, path);
}

/**
 * Runs `work` with a database. Afterwards checks that no server wrote to the file meanwhile, and
 * that the hash at the end of a snapshot is correct. The hash costs a pass over the whole file, which
 * `skipsHash` saves.
 * @throws DatabaseChangedError, SnapshotChecksumError, and any error from {@link openDatabaseFile}
 *   or `work`
 */
export async function readDatabaseFile<T>(
  fs: Fs,
  path: string,
  work: (database: Database) => Promise<T>,
  { skipsHash = false } = {},
): Promise<T> {
  const database = await openDatabaseFile(fs, path);
  const ended = new AbortController();
  const checkHash =
    database.kind === 'bbolt' && !skipsHash
      ? startHashCheck(fs, database, ended.signal)
      : undefined;
  try {
    const result = await work(database);
    if (await database.isChanged()) throw new DatabaseChangedError(database.path);
    // Check the hash last, because an error in the tree is more useful: it locates the damage.
    await checkHash?.();
    return result;
  } catch (error) {
    if (error instanceof SnapshotChecksumError) {
      throw new SnapshotChecksumError(error.reason, database.path);
    }
    const isSuspect = isDatabaseDamage(error) || error instanceof DatabaseRowError;
    if (!isSuspect) throw error;
    if (await isStillReadableAndChanged(database)) {
      throw new DatabaseChangedError(database.path, error);
    }
    throw error instanceof DatabaseRowError ? await withPlace(database, error) : error;
  } finally {
    ended.abort();
    await database.close();
  }
}

/** Returns undefined if the database has no bucket of that name. */
export async function findBucket(
  database: Database,
  name: string,
): Promise<DatabaseBucket | undefined> {
  for await (const bucket of database.buckets()) if (bucket.name === name) return bucket;
  return undefined;
}

/** Returns the rows of a small bucket, or its first batches if it has over `limit` rows. */
export async function rowsOf(
  database: Database,
  name: string,
  limit = Number.POSITIVE_INFINITY,
): Promise<Row[]> {
  const all: Row[] = [];
  for await (const batch of (await findBucket(database, name))?.rows() ?? []) {
    if (all.push(...batch) >= limit) break;
  }
  return all;
}

/** Reads the first bytes of a file to check whether it is an LMDB file. */
export async function isLmdbFile(fs: Fs, path: string): Promise<boolean> {
  return looksLikeLmdb(await readBytes(fs, path, HEAD_BYTES));
}

/**
 * Whether a server has written to the file since it was opened, which would explain what looked
 * like damage. Returns false if the file is too damaged to tell.
 */
export async function isStillReadableAndChanged(database: Database): Promise<boolean> {
  try {
    return await database.isChanged();
  } catch (error) {
    if (isDatabaseDamage(error)) return false;
    throw error;
  }
}

/**
 * Adds the location of a faulty row to its error. The decoder does not know the location, so this
 * function searches the database for the row.
 */
async function withPlace(database: Database, error: DatabaseRowError): Promise<DatabaseRowError> {
  if (error.place !== undefined) return error;
  const { path, pageBytes } = database;
  let page = 0;
  const visit: PageVisit = (first, _count, kind) => {
    if (kind !== 'value') page = first;
  };
  for await (const bucket of database.buckets({ visit })) {
    if (bucket.name !== error.bucket) continue;
    for await (const rows of bucket.rows({ visit })) {
      if (!rows.some(([key]) => key.equals(error.key))) continue;
      const place = { page, offset: page * pageBytes };
      return new DatabaseRowError(path, error.bucket, error.key, error.reason, place);
    }
  }
  return error;
}

class BboltDatabase implements Database {
  readonly kind = 'bbolt';
  readonly #file: BboltFile;

  private constructor(file: BboltFile) {
    this.#file = file;
  }

  static async open(fs: Fs, path: string): Promise<BboltDatabase> {
    return new BboltDatabase(await BboltFile.open(fs, path));
  }

  get path(): string {
    return this.#file.path;
  }

  get pageBytes(): number {
    return this.#file.pageBytes;
  }

  get pageCount(): number {
    return this.#file.pageCount;
  }

  get bytes(): number {
    return this.#file.bytes;
  }

  async *buckets({ visit }: DatabaseWalkOptions = {}): AsyncGenerator<DatabaseBucket> {
    for await (const bucket of this.#file.buckets(pageVisitor(visit))) yield this.#bucket(bucket);
  }

  checkFreePages(use: PageUse): Promise<void> {
    return use.checkFreelist(this.#file);
  }

  bytesAt(position: number, memory: Buffer): Buffer | Promise<Buffer> {
    return this.#file.bytesAt(position, memory);
  }

  isChanged(): Promise<boolean> {
    return this.#file.isChanged();
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  #bucket(bucket: BboltBucket): DatabaseBucket {
    const file = this.#file;
    return {
      name: bucket.name.toString('latin1'),
      async *rows({ visit, ...options } = {}) {
        for await (const elements of file.walk(bucket, { visit: pageVisitor(visit), ...options })) {
          yield elements.map(({ key, value }): Row => [key, value]);
        }
      },
      scan: ({ visit, from }, take) => file.scan(bucket, { visit: pageVisitor(visit), from }, take),
      get: (key) => file.get(bucket, key),
    };
  }
}

function pageVisitor(visit: PageVisit | undefined): Parameters<BboltFile['buckets']>[0] {
  return visit && (({ header }) => visit(header.id, header.overflow + 1));
}

class LmdbDatabase implements Database {
  readonly kind = 'lmdb';
  readonly pageBytes = LMDB_PAGE_BYTES;
  readonly #file: LmdbFile;
  readonly #pin: LmdbPin | undefined;

  private constructor(file: LmdbFile, pin: LmdbPin | undefined) {
    this.#file = file;
    this.#pin = pin;
  }

  static async open(fs: Fs, path: string): Promise<LmdbDatabase> {
    // The pin asks a running server to keep the pages that are being read. It does not protect
    // commits that are older than itself, so it must be taken before the file is opened.
    const pin = await pinLmdbFile(fs, path);
    try {
      return new LmdbDatabase(await LmdbFile.open(fs, path), pin);
    } catch (error) {
      await pin?.release();
      throw error;
    }
  }

  get path(): string {
    return this.#file.path;
  }

  get pageCount(): number {
    return this.#file.pageCount;
  }

  get bytes(): number {
    return this.#file.bytes;
  }

  async *buckets({ visit }: DatabaseWalkOptions = {}): AsyncGenerator<DatabaseBucket> {
    const file = this.#file;
    for await (const { name, tree } of file.tables({ visit })) {
      const bucket = name.toString('latin1');
      yield {
        name: bucket,
        rows: (options = {}) => this.#rows(bucket, tree, options),
        scan: (options, take) => this.#scan(bucket, tree, options, take),
        get: (key) => {
          this.#pin?.touch();
          return file.get(tree, key);
        },
      };
    }
  }

  async *#rows(
    bucket: string,
    tree: LmdbTree,
    options: DatabaseWalkOptions,
  ): AsyncGenerator<readonly Row[]> {
    const aheadFrom = await this.#aheadFrom(bucket);
    for await (const rows of this.#file.rows(tree, options)) {
      this.#pin?.touch();
      yield committedRows(bucket, rows, aheadFrom);
    }
  }

  async *#scan(
    bucket: string,
    tree: LmdbTree,
    options: DatabaseWalkOptions,
    take: (row: PlacedRow) => void,
  ): AsyncGenerator<void> {
    const aheadFrom = await this.#aheadFrom(bucket);
    const takeCommitted = (row: PlacedRow): void => {
      if (isCommittedRow(bucket, row.keyBytes, aheadFrom)) take(row);
    };
    for await (const _ of this.#file.scan(tree, options, takeCommitted)) {
      this.#pin?.touch();
      yield;
    }
  }

  /**
   * The server commits a very large batch of rows in several transactions, and keeps the batch's
   * first key in the bucket `meta` until the last one (`storage/backend/written-ahead.ts`). Returns
   * that key, or undefined if no batch is unfinished. Rows from that key on must be ignored.
   */
  async #aheadFrom(bucket: string): Promise<Buffer | undefined> {
    if (bucket !== 'key' && bucket !== 'meta') return undefined;
    for await (const { name, tree } of this.#file.tables()) {
      if (name.toString('latin1') === 'meta') return this.#file.get(tree, WRITTEN_AHEAD_KEY);
    }
    return undefined;
  }

  async checkFreePages(use: PageUse): Promise<void> {
    const visit = (first: number, count: number) => use.visit(pageGroup(this, first, count));
    for await (const _rows of this.#file.rows(this.#file.meta.freePages, { visit }));
  }

  bytesAt(position: number, memory: Buffer): Buffer | Promise<Buffer> {
    this.#pin?.touch();
    return this.#file.bytesAt(position, memory);
  }

  isChanged(): Promise<boolean> {
    return this.#file.isChanged(this.#pin);
  }

  async close(): Promise<void> {
    await this.#file.close();
    await this.#pin?.release();
  }
}

/** Converts pages to the form that {@link PageUse} accepts. */
export function pageGroup(
  { path, pageBytes }: Pick<Database, 'path' | 'pageBytes'>,
  first: number,
  count: number,
): Parameters<PageUse['visit']>[0] {
  const header = { id: first, overflow: count - 1, flags: 0, count: 0 };
  return { header, site: { file: path, offset: first * pageBytes }, bytes: EMPTY_BYTES };
}
