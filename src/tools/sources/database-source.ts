import type { Fs } from '../../base/platform/files/fs.js';
import { boundsOf, type RangeBounds } from '../../base/range-bounds.js';
import type { Shortfall } from '../../base/shortfall.js';
import type { TimeEvidence } from '../../base/time-span.js';
import { etcdError } from '../../protocol/proto/errors.js';
import { Lease } from '../../protocol/proto/gen/leasepb/lease.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { META } from '../../storage/mvcc/meta-rows.js';
import { type Database, findBucket } from '../../storage/offline/database.js';
import { openMeta } from '../../storage/offline/meta-reader.js';
import type { StoredChange } from '../../storage/offline/stored-change.js';
import { LeaseClocks } from '../decoding/lease-clocks.js';
import { FileIndex } from '../files/keys/index/file-index.js';
import type { UnsortedSource } from './abilities.js';
import { damageShortfall } from './completeness.js';
import { keyspaceOf, ReadableDatabase } from './readable-database.js';
import {
  ALL_KEYS,
  type ChangesRequest,
  type KeyLookup,
  type KeyPage,
  PAGE_BYTES,
  type PageRequest,
  type SourceBackup,
  type SourceChange,
  type SourceIdentity,
  type SourceRange,
  type SourceRevisions,
  type TimesRequest,
} from './source.js';

/** Is in the key of each of Kubernetes' Leases. */
const LEASES = Buffer.from('leases/');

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
  /** The backup from which the file was unpacked. */
  readonly backup?: SourceBackup | undefined;
  /** Whether the file is a copy of a member's database with the later changes of its WAL. */
  readonly isCaughtUp?: boolean | undefined;
  /** Whether to verify a snapshot's hash while the snapshot is read. Default: false. */
  readonly checksHash?: boolean | undefined;
  /**
   * If the file was unpacked from a backup: returns the times of its revisions that the store has.
   */
  readonly storedTimes?: ((request: TimesRequest) => Promise<TimeEvidence | undefined>) | undefined;
}

/**
 * A source that reads a database file. The rows of the file are sorted by revision, so the first
 * read of a state builds a {@link FileIndex}. Reading changes does not need that index.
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
  /** The index of each database, for the present scope. */
  #indexes = new WeakMap<Database, FileIndex>();
  /** All indexes created so far, also those of replaced databases, because reads may still use them. */
  readonly #created: FileIndex[] = [];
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

  get backup(): SourceBackup | undefined {
    return this.#options.backup;
  }

  get isCaughtUp(): boolean {
    return this.#options.isCaughtUp === true;
  }

  /** See {@link ReadableDatabase.read}. */
  read<T>(work: (database: Database) => Promise<T>): Promise<T> {
    return this.#database.read(work);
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

  page({ range, sizesOnly, ...request }: PageRequest): Promise<KeyPage> {
    const keysOnly = request.keysOnly || sizesOnly;
    return this.#database.read(async (database) => {
      const revision = readable(await revisionsOf(database), request.revision);
      const wanted = { ...request, bounds: boundsOf(range), revision, keysOnly };
      const { next, ...page } = await this.#indexOf(database).page(wanted);
      return { ...page, revision, rest: next && { ...range, key: next } };
    });
  }

  async pageSoFar({ range, limit }: PageRequest): Promise<KeyPage> {
    const { keyValues = [], next } = this.#created.at(-1)?.preview(boundsOf(range), limit) ?? {};
    return { revision: Number.POSITIVE_INFINITY, keyValues, rest: next && { ...range, key: next } };
  }

  count(range: SourceRange, wanted?: number): Promise<number> {
    return this.#database.read(async (database) => {
      const revision = readable(await revisionsOf(database), wanted);
      return this.#indexOf(database).count({ bounds: boundsOf(range), revision });
    });
  }

  lookUp(lookups: readonly KeyLookup[]): Promise<(KeyValue | undefined)[]> {
    return this.#database.read(async (database) => {
      const revisions = await revisionsOf(database);
      for (const { revision } of lookups) readable(revisions, revision);
      return this.#indexOf(database).lookUp(lookups, PAGE_BYTES);
    });
  }

  async *changes(request: ChangesRequest): AsyncGenerator<SourceChange[]> {
    const { range, from = 0, to, keyFilter, filter } = request;
    const { current, compacted } = await this.revisions();
    if (from > 0 && from <= compacted) throw etcdError('Compacted');
    const isWanted = (change: StoredChange): boolean =>
      (keyFilter?.(change.key) ?? true) && (filter?.(change.key, change.value) ?? true);
    yield* this.#database.changes({
      keys: boundsOf(range),
      from: Math.max(from, compacted + 1),
      to: to ?? current,
      pick: (change) => (isWanted(change) ? changeOf(change) : undefined),
      onProgress: this.#options.onProgress,
    });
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
    const renewals = this.#database.changes({
      pick: (change) => (change.key.includes(LEASES) ? changeOf(change) : undefined),
      onProgress,
    });
    for await (const changes of renewals) {
      for (const { isDelete, keyValue } of changes) {
        clocks.see(keyValue.key, isDelete ? undefined : keyValue.value, keyValue.modRevision);
      }
    }
    yield clocks.evidence();
  }

  holdStates(): Promise<void> {
    return this.#database.leaveRunningServer();
  }

  liftScope(): void {
    const all = boundsOf(ALL_KEYS);
    if (this.#scope.start <= all.start && this.#scope.end === undefined) return;
    this.#scope = all;
    this.#indexes = new WeakMap();
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#hashCheck?.catch(() => {});
    for (const index of this.#created) await index.close();
    await this.#database.close();
  }

  #indexOf(database: Database): FileIndex {
    const known = this.#indexes.get(database);
    if (known !== undefined) return known;
    const { temporary, onProgress } = this.#options;
    const { signal } = this.#closing;
    const index = new FileIndex(database, { temporary, scope: this.#scope, onProgress, signal });
    this.#indexes.set(database, index);
    this.#created.push(index);
    return index;
  }
}

/**
 * Returns the wanted revision, by default the current one.
 * @throws EtcdError FutureRev, Compacted
 */
function readable({ current, compacted }: SourceRevisions, revision: number = current): number {
  if (revision > current) throw etcdError('FutureRev');
  if (revision < compacted) throw etcdError('Compacted');
  return revision;
}

async function revisionsOf(database: Database): Promise<SourceRevisions> {
  const { currentRevision, compactRevision } = await keyspaceOf(database);
  return { current: currentRevision, compacted: Math.max(0, compactRevision) };
}

async function identityOf(database: Database): Promise<SourceIdentity> {
  const members: bigint[] = [];
  for (const name of ['members', 'members_removed']) {
    for await (const rows of (await findBucket(database, name))?.rows() ?? []) {
      for (const [id] of rows) if (/^[0-9a-f]+$/.test(`${id}`)) members.push(BigInt(`0x${id}`));
    }
  }
  const meta = await openMeta(database);
  const { current: revision } = await revisionsOf(database);
  const term = (await meta.getIfSound(META.term)) ?? 0;
  const index = (await meta.getIfSound(META.appliedIndex)) ?? 0;
  return { members, position: index > 0 ? { revision, term, index } : undefined };
}

function changeOf(change: StoredChange): SourceChange {
  return { isDelete: change.isDelete, keyValue: change.keyValue() };
}
