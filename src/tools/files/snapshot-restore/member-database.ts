import type { Fs } from '../../../base/platform/files/fs.js';
import { readImportRecord } from '../../../member/database-choice/own-database.js';
import { BUCKETS, type Bucket, type Row, type RowBatch } from '../../../storage/backend/backend.js';
import { createLmdbDatabase } from '../../../storage/backend/lmdb-builder.js';
import { type StreamedBucket, streamBboltFile } from '../../../storage/bbolt/stream-file.js';
import { withImportRecord } from '../../../storage/mvcc/imported-rows.js';
import {
  type Database,
  DatabaseChangedError,
  findBucket,
  isDatabaseDamage,
  rowsOf,
} from '../../../storage/offline/database.js';
import { openKeyspace, type UserKeyOf } from '../../../storage/offline/keyspace.js';
import { DatabaseRowError } from '../../../storage/offline/row-error.js';
import { readDatabase } from '../database/database.js';
import { pageProgress } from '../database/file-hash.js';
import { RestoreError } from './restore-target.js';
import type { RowChanges, SettingRows } from './restored-rows.js';

export interface MemberDatabaseOptions {
  /** The LMDB file of a member, or a copy of it. */
  readonly from: string;
  readonly to: string;
  readonly format: 'etcdkit' | 'etcd';
  /**
   * Decides which rows the restore changes, such as the list of members (`restored-rows.ts`). It
   * gets the source's rows of the buckets `meta` and `auth`, and its latest revision.
   */
  readonly plan: (rows: SettingRows, latestRevision: number) => RowChanges;
  readonly onProgress: (read: number, total: number) => void;
}

/**
 * Creates the database of a restored member from the database of an etcdkit member. A server may
 * write to the source file meanwhile, because all rows are read from the same committed state.
 * @throws RestoreError if the file is damaged, or is a copy made while its server wrote to it
 * @throws ErrnoException
 */
export async function restoreMemberDatabase(fs: Fs, options: MemberDatabaseOptions): Promise<void> {
  const { from, to, format, plan } = options;
  try {
    await readDatabase(fs, from, async (database) => {
      const { userKeyOf, currentRevision } = await openKeyspace(database);
      const meta = await rowsOf(database, 'meta');
      const changes = plan({ meta, auth: await rowsOf(database, 'auth') }, currentRevision);
      const source = new ChangedDatabase(database, changes, userKeyOf, options.onProgress);
      // A restore repairs nothing, so what was known about imported rows still holds.
      const record = await readImportRecord(fs, from);
      if (format === 'etcd') {
        await streamBboltFile(fs, to, source.buckets());
        return;
      }
      const rows = record ? withImportRecord(source.batches(), record) : source.batches();
      await createLmdbDatabase(fs, to, rows);
    });
  } catch (error) {
    const isOfFile =
      isDatabaseDamage(error) ||
      error instanceof DatabaseRowError ||
      error instanceof DatabaseChangedError;
    if (!isOfFile) throw error;
    const hint =
      'a copy is usable only if no server wrote to the file while it was copied: stop the server first, or use `snapshot save`';
    throw new RestoreError(error.message, error, hint);
  }
}

/** The rows of a database with the changes of a restore applied. */
class ChangedDatabase {
  readonly #database: Database;
  readonly #changes: RowChanges;
  readonly #userKeyOf: UserKeyOf;
  readonly #visit: ReturnType<typeof pageProgress>;

  constructor(
    database: Database,
    changes: RowChanges,
    userKeyOf: UserKeyOf,
    onProgress: MemberDatabaseOptions['onProgress'],
  ) {
    this.#database = database;
    this.#changes = changes;
    this.#userKeyOf = userKeyOf;
    this.#visit = pageProgress(database, onProgress);
  }

  async *buckets(): AsyncGenerator<StreamedBucket> {
    for (const name of BUCKETS) yield { name, rows: () => this.#rows(name) };
  }

  async *batches(): AsyncGenerator<RowBatch> {
    for (const bucket of BUCKETS) {
      for await (const rows of this.#rows(bucket)) yield { bucket, rows };
    }
  }

  async *#rows(name: Bucket): AsyncGenerator<readonly Row[]> {
    const { replaced, lastKeyRow } = this.#changes;
    const instead = replaced.get(name);
    if (instead !== undefined) {
      yield instead;
      return;
    }
    const bucket = await findBucket(this.#database, name);
    for await (const rows of bucket?.rows({ visit: this.#visit }) ?? []) {
      if (name === 'key') for (const row of rows) this.#userKeyOf(row);
      yield rows;
    }
    if (name === 'key' && lastKeyRow !== undefined) yield [lastKeyRow];
  }
}
