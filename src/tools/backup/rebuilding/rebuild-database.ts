import type { Fs } from '../../../base/platform/files/fs.js';
import type { Row } from '../../../storage/backend/backend.js';
import { type StreamedBucket, streamBboltFile } from '../../../storage/bbolt/stream-file.js';
import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { type Database, findBucket } from '../../../storage/offline/database.js';
import { openKeyspace } from '../../../storage/offline/keyspace.js';
import { appendHash } from '../../../storage/snap/snapshot-checksum.js';
import type { DecryptionKeys } from '../../encryption/encryption-keys.js';
import { withDatabase } from '../../files/database/database.js';
import { pageProgress } from '../../files/database/file-hash.js';
import type { BackupStore } from '../../stores/store.js';
import { readHistory } from '../segments/history.js';
import { UsedLeases } from '../segments/lease-rows.js';
import { SegmentReader } from '../segments/segment-store.js';
import type { RecoveryPlan } from './recovery-plan.js';

export interface RebuildOptions extends RecoveryPlan {
  readonly fs: Fs;
  readonly store: BackupStore;
  /** Only needed if the segments are encrypted. */
  readonly keys?: DecryptionKeys | undefined;
  /** The unpacked snapshot of the full backup. */
  readonly snapshot: string;
  /** Path of the new file, which is written in the snapshot format. */
  readonly path: string;
  /** Whether the bucket `key` gets only its last row, which tells the revision. Default: false. */
  readonly omitsKeys?: boolean | undefined;
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Writes the database that the cluster had at a revision: the rows of the full backup up to that
 * revision, and the rows of later changes, as etcd wrote them. The result includes rows that the
 * cluster removed in a later compaction. Memory use depends only on the size of a segment and the
 * number of keys with leases.
 * @throws BackupDamage, BackupKeyError, StoreError, what readDatabase throws for a damaged
 *   snapshot, or an ErrnoException
 */
export async function rebuildDatabase(options: RebuildOptions): Promise<void> {
  await withDatabase(options.fs, options.snapshot, async (database) => {
    await streamBboltFile(options.fs, options.path, new Rebuilding(database, options).buckets());
    await appendHash(options.fs, options.path, options.signal);
  });
}

/** The buckets of the new database. */
class Rebuilding {
  readonly #database: Database;
  readonly #options: RebuildOptions;
  readonly #visit: ReturnType<typeof pageProgress>;
  readonly #leases = new UsedLeases();

  constructor(database: Database, options: RebuildOptions) {
    this.#database = database;
    this.#options = options;
    this.#visit = pageProgress(database, (done, total) => {
      options.signal?.throwIfAborted();
      options.onProgress?.(done, total);
    });
  }

  async *buckets(): AsyncGenerator<StreamedBucket> {
    const names = new Set(['key', 'lease']);
    for await (const { name } of this.#database.buckets()) names.add(name);
    // Sorted by name, `lease` comes after `key`. The keys must be read first, because they
    // determine which leases are in use.
    for (const name of [...names].sort()) yield { name, rows: () => this.#rowsOf(name) };
  }

  async *#rowsOf(name: string): AsyncGenerator<readonly Row[]> {
    const bucket = await findBucket(this.#database, name);
    const stored = bucket?.rows({ visit: this.#visit }) ?? noRows();
    if (name === 'key' && this.#options.omitsKeys) yield await lastRowOf(this.#keyRows(stored));
    else if (name === 'key') yield* this.#keyRows(stored);
    else if (name === 'lease') yield await this.#leases.rows(stored);
    else yield* stored;
  }

  async *#keyRows(stored: AsyncIterable<readonly Row[]>): AsyncGenerator<readonly Row[]> {
    const { store, manifest, segments, revision, keys } = this.#options;
    const { userKeyOf } = await openKeyspace(this.#database);
    const reader = new SegmentReader(store, manifest, keys);
    const isWanted = ([key]: Row): boolean => mainRevisionOf(key) <= revision;
    for await (const rows of stored) {
      // The result is not needed: the call throws if a row is damaged.
      for (const row of rows) userKeyOf(row);
      yield this.#taken(rows.filter(isWanted));
    }
    for await (const records of readHistory(reader, manifest, segments, revision)) {
      this.#options.signal?.throwIfAborted();
      const rows: Row[] = [];
      for (const record of records) {
        if (record.kind === 'lease') this.#leases.addLease(record.row);
        else if (record.kind === 'key') rows.push(record.row);
      }
      yield this.#taken(rows);
      this.#leases.prune();
    }
  }

  #taken(rows: readonly Row[]): readonly Row[] {
    for (const row of rows) this.#leases.addKey(row);
    return rows;
  }
}

async function lastRowOf(batches: AsyncIterable<readonly Row[]>): Promise<readonly Row[]> {
  let last: readonly Row[] = [];
  for await (const rows of batches) if (rows.length > 0) last = rows.slice(-1);
  return last;
}

async function* noRows(): AsyncGenerator<readonly Row[]> {}
