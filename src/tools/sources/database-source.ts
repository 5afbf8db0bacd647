import { join } from 'node:path';
import { EMPTY_BYTES, keyBytes } from '../../base/bytes.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { boundsOf, isWithin, type RangeBounds } from '../../base/range-bounds.js';
import type { Shortfall } from '../../base/shortfall.js';
import type { TimeEvidence } from '../../base/time-span.js';
import { etcdError } from '../../protocol/proto/errors.js';
import { Lease } from '../../protocol/proto/gen/leasepb/lease.js';
import { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { Row } from '../../storage/backend/backend.js';
import {
  encodeRevisionKey,
  isTombstoneKey,
  mainRevisionOf,
} from '../../storage/mvcc/revision-key.js';
import { type Database, findBucket } from '../../storage/offline/database.js';
import { openKeyspace } from '../../storage/offline/keyspace.js';
import { DatabaseRowError } from '../../storage/offline/row-error.js';
import { LeaseClocks } from '../decoding/lease-clocks.js';
import { pageProgress } from '../files/database/file-hash.js';
import { type KeyRow, keyRowOf } from '../files/keys/key-row.js';
import { KeyRowIndex } from '../files/keys/key-row-index.js';
import type { LiveEntry } from '../files/keys/live-entries.js';
import type { UnsortedSource } from './abilities.js';
import { damageShortfall } from './completeness.js';
import { ReadableDatabase } from './readable-database.js';
import {
  ALL_KEYS,
  type ChangesRequest,
  type KeyPage,
  keyAt,
  type PageRequest,
  type SourceChange,
  type SourceIdentity,
  type SourceRange,
  type SourceRevisions,
  type TimesRequest,
} from './source.js';

export interface DatabaseSourceOptions {
  readonly fs: Fs;
  /** A database file, a snapshot, or a directory that contains a database. */
  readonly path: string;
  /** The name that the user typed. Default: the path. */
  readonly name?: string | undefined;
  /** The file that a report of damage names, if `path` is a temporary copy of it. */
  readonly original?: string | undefined;
  /** A private directory for temporary files. */
  readonly temporary: string;
  /** Limits the keys that can be read. A smaller scope is faster. Default: all keys. */
  readonly scope?: SourceRange | undefined;
  readonly onProgress?: ((read: number, total: number) => void) | undefined;
  /** Whether to verify a snapshot's hash while the snapshot is read. Default: false. */
  readonly checksHash?: boolean | undefined;
  /**
   * If the file was unpacked from a backup: returns the times of its revisions that the store has.
   */
  readonly storedTimes?: ((request: TimesRequest) => Promise<TimeEvidence | undefined>) | undefined;
}

/**
 * The sorted keys of the database. `ReadableDatabase` switches to a temporary copy if the file is
 * changed or damaged, and an index fits only the file that it was built from. `generation` tells
 * which that was, see {@link ReadableDatabase.generation}.
 */
interface Index {
  readonly generation: number;
  readonly rows: KeyRowIndex;
}

/**
 * A source that reads a database file. The rows of the file are sorted by revision, so the first
 * read in key order builds a {@link KeyRowIndex}. Reading changes does not need that index.
 *
 * The database is *replaced* by a temporary copy if a server writes to the file, or if the file
 * turns out to be damaged (`readable-database.ts`). The index is then built again.
 */
export class DatabaseSource implements UnsortedSource {
  readonly kind = 'database';
  readonly name: string;
  /** Set by whoever opens a member's database that may lack the last changes of its WAL. */
  lag: Shortfall | undefined;
  readonly #options: DatabaseSourceOptions;
  #scope: RangeBounds;
  readonly #database: ReadableDatabase;
  #index: Promise<Index> | undefined;
  /**
   * All indexes created so far. Unfinished indexes and indexes of replaced databases are kept,
   * because reads may still use them.
   */
  readonly #created: KeyRowIndex[] = [];
  readonly #closing = new AbortController();
  readonly #hashCheck: Promise<void> | undefined;

  private constructor(options: DatabaseSourceOptions, database: ReadableDatabase) {
    this.name = options.name ?? options.path;
    this.#options = options;
    this.#scope = boundsOf(options.scope ?? ALL_KEYS);
    this.#database = database;
    this.#hashCheck = options.checksHash ? database.checkHash(this.#closing.signal) : undefined;
    this.#hashCheck?.catch(() => {});
  }

  /** @throws the errors of `openDatabase` */
  static async open(options: DatabaseSourceOptions): Promise<DatabaseSource> {
    const { fs, path, temporary } = options;
    return new DatabaseSource(options, await ReadableDatabase.open(fs, path, temporary));
  }

  shortfalls(): Shortfall[] {
    const { path, original = path } = this.#options;
    const named = (file: string) =>
      file.startsWith(path) ? original + file.slice(path.length) : file;
    const damage = this.#database.damage.map((each) =>
      damageShortfall({ ...each, file: named(each.file) }),
    );
    return this.lag === undefined ? damage : [...damage, this.lag];
  }

  async endAt(revision: number): Promise<void> {
    if (this.lag !== undefined && revision < (await this.revisions()).current) this.lag = undefined;
  }

  async checked(): Promise<void> {
    await this.#hashCheck;
  }

  revisions(): Promise<SourceRevisions> {
    return this.#database.read(revisionsOf);
  }

  identity(): Promise<SourceIdentity> {
    return this.#database.read(identityOf);
  }

  async page({ range, limit, keysOnly = false, ...request }: PageRequest): Promise<KeyPage> {
    for (;;) {
      const { generation, rows } = await this.#rows();
      const revision = await this.#resolve(request.revision);
      const { found, rest } = await pageOf(rows, range, revision, limit);
      const keyValues = keysOnly
        ? found.map(withoutValue)
        : await this.#database.read((database) => fetchAll(database, found));
      // If the database was replaced meanwhile, read again, because its revisions may differ.
      if (generation === this.#database.generation) return { revision, keyValues, rest };
    }
  }

  async pageSoFar({ range, limit }: PageRequest): Promise<KeyPage> {
    const rows = this.#created.at(-1);
    const revision = Number.POSITIVE_INFINITY;
    if (rows === undefined) return { revision, keyValues: [], rest: undefined };
    const { found, rest } = await pageOf(rows, range, revision, limit);
    return { revision, keyValues: found.map(withoutValue), rest };
  }

  async count(range: SourceRange, revision?: number): Promise<number> {
    let count = 0;
    for await (const _row of this.summaries(range, revision)) count++;
    return count;
  }

  async fetch(entries: readonly LiveEntry[], revision: number): Promise<KeyValue[]> {
    const found = await this.#database.read((database) => fetchInOrder(database, entries));
    const keyValues: KeyValue[] = [];
    for (const [index, { key }] of entries.entries()) {
      // If the database was replaced by a newer one, the row may be gone.
      const keyValue = found[index] ?? (await keyAt(this, keyBytes(key), revision));
      if (keyValue !== undefined) keyValues.push(keyValue);
    }
    return keyValues;
  }

  async *summaries(range: SourceRange, atRevision?: number): AsyncGenerator<KeyRow> {
    const { rows } = await this.#rows();
    yield* visible(rows, boundsOf(range), await this.#resolve(atRevision));
  }

  async *changes({ range, from = 0, to }: ChangesRequest): AsyncGenerator<SourceChange[]> {
    const { current, compacted } = await this.revisions();
    if (from > 0 && from <= compacted) throw etcdError('Compacted');
    const first = Math.max(from, compacted + 1);
    const last = to ?? current;
    const bounds = boundsOf(range);
    yield* this.#database.rows((key, row) => {
      const revision = mainRevisionOf(row[0]);
      const isWanted = revision >= first && revision <= last && isWithin(key, bounds);
      return isWanted ? changeOf(copyOf(row)) : undefined;
    }, this.#options.onProgress);
  }

  leaseSeconds(id: bigint): Promise<number | undefined> {
    const key = Buffer.alloc(8);
    key.writeBigInt64BE(id);
    return this.#database.read(async (database) => {
      const row = await (await findBucket(database, 'lease'))?.get(key);
      return row && Lease.decode(row).TTL;
    });
  }

  async *times(_: SourceRevisions, request: TimesRequest): AsyncGenerator<TimeEvidence> {
    const { storedTimes, onProgress } = this.#options;
    const stored = await storedTimes?.(request);
    if (stored !== undefined) yield stored;
    const clocks = new LeaseClocks(request.decoding);
    const renewals = this.#database.rows(
      (key, row) => (key.includes('leases/') ? changeOf(copyOf(row)) : undefined),
      onProgress,
    );
    for await (const changes of renewals) {
      for (const { isDelete, keyValue } of changes) {
        clocks.see(keyValue.key, isDelete ? undefined : keyValue.value, keyValue.modRevision);
      }
    }
    yield clocks.evidence();
  }

  liftScope(): void {
    const all = boundsOf(ALL_KEYS);
    if (this.#scope.start <= all.start && this.#scope.end === undefined) return;
    this.#scope = all;
    this.#index = undefined;
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#hashCheck?.catch(() => {});
    await this.#index?.catch(() => undefined);
    for (const rows of this.#created) await rows.close();
    await this.#database.close();
  }

  /** @throws EtcdError FutureRev, Compacted */
  async #resolve(requested: number | undefined): Promise<number> {
    const { current, compacted } = await this.revisions();
    const revision = requested ?? current;
    if (revision > current) throw etcdError('FutureRev');
    if (revision < compacted) throw etcdError('Compacted');
    return revision;
  }

  /** Returns the index. Builds it at the first call, and again if the database was replaced. */
  async #rows(): Promise<Index> {
    this.#index ??= this.#buildIndex();
    const building = this.#index;
    const index = await building;
    if (index.generation === this.#database.generation) return index;
    if (this.#index === building) this.#index = undefined;
    return this.#rows();
  }

  #buildIndex(): Promise<Index> {
    const { fs, temporary, onProgress } = this.#options;
    const building = this.#database.read(async (database): Promise<Index> => {
      const { generation } = this.#database;
      const directory = join(temporary, `index-${this.#created.length}`);
      await fs.makeDirectory(directory, { recursive: true, mode: 0o700 });
      const rows = new KeyRowIndex(fs, directory);
      this.#created.push(rows);
      await rows.fill(this.#keyRows(database, onProgress));
      return { generation, rows };
    });
    // A failed build is not retried, because every attempt leaves a temporary file behind until the
    // source is closed.
    building.catch(() => {});
    return building;
  }

  /** Yields the rows within the scope, in revision order. */
  async *#keyRows(
    database: Database,
    onProgress: DatabaseSourceOptions['onProgress'],
  ): AsyncGenerator<KeyRow[]> {
    const { bucket, userKeyOf } = await openKeyspace(database);
    const visit = pageProgress(database, onProgress);
    for await (const rows of bucket?.rows({ visit, reuses: true }) ?? []) {
      if (this.#closing.signal.aborted) return;
      const inScope: KeyRow[] = [];
      for (const row of rows) {
        const key = userKeyOf(row).toString('latin1');
        if (isWithin(key, this.#scope)) inScope.push(keyRowOf(key, row));
      }
      yield inScope;
    }
  }
}

async function revisionsOf(database: Database): Promise<SourceRevisions> {
  const { currentRevision, compactRevision } = await openKeyspace(database);
  return { current: currentRevision, compacted: Math.max(0, compactRevision) };
}

async function identityOf(database: Database): Promise<SourceIdentity> {
  const members: bigint[] = [];
  for (const name of ['members', 'members_removed']) {
    for await (const rows of (await findBucket(database, name))?.rows() ?? []) {
      for (const [id] of rows) if (/^[0-9a-f]+$/.test(`${id}`)) members.push(BigInt(`0x${id}`));
    }
  }
  const meta = await findBucket(database, 'meta');
  const numberOf = async (name: string): Promise<number> => {
    const value = await meta?.get(Buffer.from(name));
    return value?.length === 8 ? Number(value.readBigUInt64BE()) : 0;
  };
  const { current: revision } = await revisionsOf(database);
  const [term, index] = [await numberOf('term'), await numberOf('consistent_index')];
  return { members, position: index > 0 ? { revision, term, index } : undefined };
}

/** Returns the first `limit` rows of a range at a revision, and the rest of the range. */
async function pageOf(
  rows: KeyRowIndex,
  range: SourceRange,
  revision: number,
  limit: number,
): Promise<{ found: KeyRow[]; rest: SourceRange | undefined }> {
  const found: KeyRow[] = [];
  for await (const row of visible(rows, boundsOf(range), revision)) {
    found.push(row);
    if (found.length > limit) break;
  }
  const next = found.length > limit ? found.pop() : undefined;
  return { found, rest: next && { key: keyBytes(next.key), rangeEnd: range.rangeEnd } };
}

/** Yields, for each key, the row that is visible at `revision`. */
async function* visible(
  rows: KeyRowIndex,
  { start, end }: RangeBounds,
  revision: number,
): AsyncGenerator<KeyRow> {
  let last: KeyRow | undefined;
  for await (const row of rows.from(start)) {
    if (end !== undefined && row.key >= end) break;
    if (last !== undefined && last.key !== row.key) {
      if (!last.isDeleted) yield last;
      last = undefined;
    }
    if (row.modRevision <= revision) last = row;
  }
  if (last !== undefined && !last.isDeleted) yield last;
}

/**
 * Fetches the rows of index entries in file order, so that neighbouring rows are read together.
 * Rows that do not exist are missing from the result.
 */
async function fetchInOrder(
  database: Database,
  entries: readonly LiveEntry[],
): Promise<(KeyValue | undefined)[]> {
  const bucket = await findBucket(database, 'key');
  const found: (KeyValue | undefined)[] = [];
  const order = [...entries.entries()].sort(([, a], [, b]) => a.modRevision - b.modRevision);
  for (const [index, { modRevision, sub = 0 }] of order) {
    const value = await bucket?.get(encodeRevisionKey(modRevision, sub));
    found[index] = value && KeyValue.decode(value);
  }
  return found;
}

async function fetchAll(database: Database, rows: readonly KeyRow[]): Promise<KeyValue[]> {
  const bucket = await findBucket(database, 'key');
  const found: KeyValue[] = [];
  for (const { modRevision, sub } of rows) {
    const rowKey = encodeRevisionKey(modRevision, sub);
    const value = await bucket?.get(rowKey);
    if (value === undefined) {
      throw new DatabaseRowError(database.path, 'key', rowKey, 'the row is missing');
    }
    found.push(KeyValue.decode(value));
  }
  return found;
}

function withoutValue({ key, createRevision, modRevision, version, lease }: KeyRow): KeyValue {
  const value = EMPTY_BYTES;
  return { key: keyBytes(key), createRevision, modRevision, version, value, lease };
}

function copyOf([key, value]: Row): Row {
  return [Buffer.from(key), Buffer.from(value)];
}

function changeOf([rowKey, value]: Row): SourceChange {
  const keyValue = KeyValue.decode(value);
  if (!isTombstoneKey(rowKey)) return { isDelete: false, keyValue };
  return { isDelete: true, keyValue: { ...keyValue, modRevision: mainRevisionOf(rowKey) } };
}
