import { basename, join } from 'node:path';
import type { Fs } from '../../base/platform/files/fs.js';
import { requireRoom, shortageFor } from '../../base/platform/files/room.js';
import { withOpenFile } from '../../base/platform/files/whole-file.js';
import { isFileLocked } from '../../base/platform/locks/kernel-locks.js';
import { fileChunks } from '../../storage/file-chunks.js';
import {
  type Database,
  DatabaseChangedError,
  isDatabaseDamage,
  isStillReadableAndChanged,
} from '../../storage/offline/database.js';
import { type ChangeScan, type Keyspace, openKeyspace } from '../../storage/offline/keyspace.js';
import { DatabaseRowError } from '../../storage/offline/row-error.js';
import type { StoredChange } from '../../storage/offline/stored-change.js';
import { SnapshotChecksumError, verifyTrailingHash } from '../../storage/snap/snapshot-checksum.js';
import { databasePath, openDatabase, withDatabase } from '../files/database/database.js';
import { pageProgress } from '../files/database/file-hash.js';
import { outdatedPhrase } from '../files/members/outdated-database.js';
import { salvageDatabase } from '../replay/examination/sound-pages.js';
import type { SourceDamage } from './completeness.js';

/** Maximum number of attempts to copy a database without a concurrent commit. */
const MAX_COPIES = 5;
/** Limits of a batch of rows. */
const BATCH_ROWS = 1000;
const BATCH_BYTES = 4 * 1024 * 1024;

export interface PickedChanges<T> extends Omit<ChangeScan, 'visit'> {
  /** Returns undefined for a change that is left out. */
  pick(change: StoredChange): T | undefined;
  readonly onProgress?: ((read: number, total: number) => void) | undefined;
}

/** An open database keeps showing one commit, so its revisions are read only once. */
const keyspaces = new WeakMap<Database, Promise<Keyspace>>();

export function keyspaceOf(database: Database): Promise<Keyspace> {
  const keyspace = keyspaces.get(database) ?? openKeyspace(database);
  keyspaces.set(database, keyspace);
  return keyspace;
}

/**
 * A database that stays readable. If a server writes to the file, reading continues in a temporary
 * copy. If the file is damaged, reading continues in a temporary database with the rows that can
 * still be read. The file itself is not changed.
 */
export class ReadableDatabase {
  readonly #fs: Fs;
  /** Directory for temporary files. */
  readonly #temporary: string;
  readonly damage: SourceDamage[] = [];
  #database: Database;
  /** Databases that were replaced. Other reads may still use them. */
  readonly #replaced: Database[] = [];
  #replacing: Promise<void> | undefined;

  private constructor(fs: Fs, temporary: string, database: Database) {
    this.#fs = fs;
    this.#temporary = temporary;
    this.#database = database;
  }

  /** @throws the errors of `openDatabase`, unless some rows can still be read */
  static async open(fs: Fs, path: string, temporary: string): Promise<ReadableDatabase> {
    try {
      const file = await databasePath(fs, path);
      const outdated = await outdatedPhrase(fs, file);
      const opened = new ReadableDatabase(fs, temporary, await openDatabase(fs, file));
      if (outdated !== undefined)
        opened.damage.push({ file, offset: undefined, reason: `it ${outdated}` });
      return opened;
    } catch (error) {
      if (!isDatabaseDamage(error)) throw error;
      const salvaged = await ReadableDatabase.#openSalvaged(fs, error.file, temporary);
      if (salvaged === undefined) throw error;
      return salvaged;
    }
  }

  /** Returns undefined if the file has no rows, for example because it is not a database. */
  static async #openSalvaged(
    fs: Fs,
    file: string,
    temporary: string,
  ): Promise<ReadableDatabase | undefined> {
    const directory = join(temporary, 'salvaged');
    await fs.makeDirectory(directory, { mode: 0o700 });
    const damage: SourceDamage[] = [];
    try {
      const path = await salvageDatabase(fs, file, directory, (each) => damage.push(each));
      const salvaged = new ReadableDatabase(fs, temporary, await openDatabase(fs, path));
      salvaged.damage.push(...damage);
      if ((await salvaged.read(keyspaceOf)).currentRevision > 1) return salvaged;
      await salvaged.close();
    } catch (error) {
      if (!isDatabaseDamage(error)) throw error;
    }
    return undefined;
  }

  /**
   * Verifies the hash at the end of a snapshot. This also detects corrupt bytes within values. Adds
   * an entry to {@link damage} if the hash does not match.
   */
  async checkHash(signal: AbortSignal): Promise<void> {
    const { kind, path: file } = this.#database;
    if (kind !== 'bbolt' || this.damage.length > 0) return;
    try {
      await verifyTrailingHash(this.#fs, file, () => signal.throwIfAborted());
    } catch (error) {
      if (signal.aborted) return;
      const isWrong = error instanceof SnapshotChecksumError || isDatabaseDamage(error);
      if (!isWrong) throw error;
      const reason = 'its content does not match its hash, so values may be wrong';
      this.damage.push({ file, offset: undefined, reason });
    }
  }

  /** Counts how often the database was replaced by a temporary one. */
  get generation(): number {
    return this.#replaced.length;
  }

  /**
   * Runs `work`. If the database is changed meanwhile or turns out to be damaged, replaces it and
   * runs `work` again.
   */
  async read<T>(work: (database: Database) => Promise<T>): Promise<T> {
    for (;;) {
      const database = this.#database;
      let failure: unknown;
      try {
        const result = await work(database);
        if (!(await database.isChanged())) return result;
      } catch (error) {
        failure = error;
      }
      await this.#replace(database, failure);
    }
  }

  /**
   * Yields what `pick` returns for some changes, in revision order. If the database is replaced
   * meanwhile, continues with the new one.
   */
  async *changes<T>(wanted: PickedChanges<T>): AsyncGenerator<T[]> {
    const position: ScanPosition = { from: wanted.from ?? 0 };
    for (;;) {
      const database = this.#database;
      let failure: unknown;
      try {
        const isFinished = yield* pickedChanges(database, position, wanted);
        if (isFinished) return;
      } catch (error) {
        failure = error;
      }
      await this.#replace(database, failure);
    }
  }

  /**
   * Goes on in a copy if etcd is using the file, and there is room. After its next commit that would be
   * too late, if the commit is a compaction. etcdkit's server keeps the pages of a reader instead.
   */
  async leaveRunningServer(): Promise<void> {
    const database = this.#database;
    const { kind, path, bytes } = database;
    const isOfMember = kind === 'bbolt' && basename(path) === 'db' && this.generation === 0;
    if (!isOfMember || !(await isFileLocked(path))) return;
    if ((await shortageFor(this.#fs, this.#temporary, bytes)) === undefined)
      await this.#replace(database, undefined);
  }

  /**
   * Replaces the database after a failure.
   * @param failure undefined if a commit changed the database
   * @throws `failure` if a replacement would not help
   */
  async #replace(database: Database, failure: unknown): Promise<void> {
    // Another reader has replaced the database meanwhile.
    if (this.#database !== database) return;
    // Reads that fail at the same time share one replacement.
    this.#replacing ??= this.#openReplacement(database, failure).finally(() => {
      this.#replacing = undefined;
    });
    await this.#replacing;
  }

  async #openReplacement(database: Database, failure: unknown): Promise<void> {
    const isDamage = isDatabaseDamage(failure) || failure instanceof DatabaseRowError;
    if (failure !== undefined && !isDamage) throw failure;
    // Two replacements are enough: first a copy, to which no server writes, and then, if that copy
    // is damaged, a database with only its readable rows.
    if (this.#replaced.length > 1) throw failure ?? new DatabaseChangedError(database.path);
    const directory = join(this.#temporary, `database-${this.#replaced.length}`);
    await this.#fs.makeDirectory(directory, { mode: 0o700 });
    const isChanged = failure === undefined || (await isStillReadableAndChanged(database));
    const path = isChanged
      ? await copySettled(this.#fs, database, directory)
      : await salvageDatabase(this.#fs, database.path, directory, (damage) =>
          this.damage.push(damage),
        );
    const replacement = await openDatabase(this.#fs, path);
    this.#replaced.push(database);
    this.#database = replacement;
  }

  async close(): Promise<void> {
    for (const database of [...this.#replaced, this.#database]) await database.close();
  }
}

/** How far the changes have been yielded, so that a replaced database can continue there. */
interface ScanPosition {
  /** The revision of the next change, and the first position in that transaction. */
  from: number;
  sub?: number;
}

/**
 * Yields batches for {@link ReadableDatabase.changes} from one database, and moves the position on.
 * Returns false if a server has written to the database meanwhile. The batch that was being
 * collected is then dropped, because it may come from overwritten pages.
 */
async function* pickedChanges<T>(
  database: Database,
  position: ScanPosition,
  { pick, onProgress, ...wanted }: PickedChanges<T>,
): AsyncGenerator<T[], boolean> {
  const { from, sub = 0 } = position;
  const next = { from, sub };
  let picked: T[] = [];
  let bytes = 0;
  const take = (change: StoredChange): void => {
    if (change.revision === from && change.sub < sub) return;
    next.from = change.revision;
    next.sub = change.sub + 1;
    const item = pick(change);
    if (item === undefined) return;
    picked.push(item);
    bytes += change.end - change.start;
  };
  const visit = pageProgress(database, onProgress);
  for await (const _ of (await keyspaceOf(database)).scan({ ...wanted, from, visit }, take)) {
    if (picked.length < BATCH_ROWS && bytes < BATCH_BYTES) continue;
    if (await database.isChanged()) return false;
    Object.assign(position, next);
    yield picked;
    picked = [];
    bytes = 0;
  }
  if (await database.isChanged()) return false;
  if (picked.length > 0) yield picked;
  return true;
}

/**
 * Copies a database that a server is writing to.
 * @throws DatabaseChangedError if there was a commit during each copy
 */
async function copySettled(fs: Fs, { path }: Database, directory: string): Promise<string> {
  const copy = join(directory, 'db');
  for (let attempt = 0; attempt < MAX_COPIES; attempt++) {
    const isChanged = await withDatabase(fs, path, async (source) => {
      // While `source` is open, LMDB does not overwrite the pages that it reads, but the server may
      // still commit. The first pages of the copy, which point to the root of the tree, may then be
      // those of a later commit. That commit may use pages beyond the size that the file had when
      // it was opened, so an LMDB file is copied up to its present end.
      const bytes = source.kind === 'lmdb' ? Number.POSITIVE_INFINITY : source.bytes;
      await copyFile(fs, path, copy, bytes);
      return source.isChanged();
    });
    if (!isChanged) return copy;
  }
  throw new DatabaseChangedError(path);
}

async function copyFile(fs: Fs, from: string, to: string, bytes: number): Promise<void> {
  await withOpenFile(fs, from, { read: true }, async (source) => {
    await withOpenFile(fs, to, { write: true, create: true, truncate: true }, async (target) => {
      await requireRoom(fs, to, Math.min(bytes, await source.size()));
      let written = 0;
      for await (const chunk of fileChunks(source, bytes)) {
        await target.write([chunk], written);
        written += chunk.length;
      }
    });
  });
}
