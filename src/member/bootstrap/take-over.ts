import { join } from 'node:path';
import type { Logger } from '../../base/logger.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { removeIfPresent } from '../../base/platform/files/whole-file.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { BOOTSTRAP_TERM } from '../../raft/bootstrap.js';
import { EMPTY_CONF_STATE, type Entry } from '../../raft/types.js';
import type { Bucket, Row, RowBatch } from '../../storage/backend/backend.js';
import { databaseRows, type ReadProgress } from '../../storage/bbolt/database-rows.js';
import { isWrittenByBbolt } from '../../storage/bbolt/image.js';
import { TIMES_FILE } from '../../storage/revision-times.js';
import { SnapError } from '../../storage/snap/snap-error.js';
import { type RaftSnapshot, snapshotDatabaseName } from '../../storage/snap/snapshot-file.js';
import { Snapshotter } from '../../storage/snap/snapshotter.js';
import { hasV2UserData } from '../../storage/snap/v2-store-json.js';
import { readWal, WAL_BEGINNING } from '../../storage/wal/reader.js';
import { isWalFault } from '../../storage/wal/wal-error.js';
import { isV2Write } from '../apply/store-request.js';
import {
  chooseDatabase,
  FOREIGN_DATABASE,
  IMPORTED_DATABASE,
  OWN_DATABASE,
  UNDECIDED_REMEDY,
} from '../database-choice/choose-database.js';
import { withoutFollowing } from '../follow/imported-rows.js';
import { removeHistory, UNKNOWN_HISTORY } from '../history/history-file.js';
import { formatId } from '../membership/member.js';
import { DataDirectoryError, type MemberDirectories } from './directories.js';
import { ForeignDatabase } from './foreign-database.js';
import { loggedMembership } from './logged-membership.js';
import type { ExistingLog } from './open-log.js';
import type { OpeningOptions } from './open-member-options.js';
import { checkRow } from './take-over-rows.js';
import { requireSupportedVersions } from './version-rules.js';

export { FOREIGN_DATABASE, OWN_DATABASE };

/** Name of our own database after restored files were copied over the rest of its directory. */
const REPLACED_DATABASE = 'db-before-restore.lmdb';
/** Name of our own database after etcd's was chosen for another reason. */
const UNUSED_DATABASE = 'unused-db.lmdb';

/** Time between two log lines about the progress of an import, in ms. */
const PROGRESS_MILLIS = 10_000;

export interface TakeOverOptions {
  readonly fs: Fs;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly directories: MemberDirectories;
}

/**
 * Imports a data directory that etcd 3.4 to 3.7 has used, even if etcd was not shut down cleanly.
 * Creates a database in our format in the same directory and copies all rows into it. A database
 * written before 3.6 may list outdated members; the new database then gets the members from the
 * `.snap` file and the log. Log entries that the database lacks are applied later, when the member
 * starts. After a crash during the import, the next start repeats the import.
 *
 * Does nothing if there is no bbolt database, or if our own database is the one that belongs to the
 * log. etcd's files are only read.
 * @returns whether a database was created
 * @throws DataDirectoryError, VersionError, BboltError, WalError, SnapError
 */
export async function takeOver(options: OpeningOptions, log: ExistingLog): Promise<boolean> {
  const choice = await chooseDatabase(options.fs, options.directories);
  if (choice !== undefined) {
    const { program, reason } = choice;
    if (program === undefined) {
      throw new DataDirectoryError(`${reason}. Nothing was changed. ${UNDECIDED_REMEDY}`);
    }
    options.logger.warn(`found two databases; using that of ${program}`, { reason });
  }
  if (choice?.program !== 'etcd' && (await hasOwnDatabase(options))) return false;
  const database = await findDatabase(options, log.start.index);
  if (database === undefined) return false;
  try {
    requireSupportedVersions(database.versions);
    const membership = await membershipOf(options, log, database);
    if (choice !== undefined) await setOwnDatabaseAside(options, log);
    await importDatabase(options, database, membership);
    return true;
  } finally {
    await database.close();
  }
}

/**
 * Completes an import that was made during this start or an earlier one: renames etcd's database,
 * so that no tool uses it as the current state. If the database comes from `snapshot restore` and
 * no member has used it yet, it is removed instead, because the snapshot contains the same data.
 * @param isImported whether this start has imported it. If not, etcd may also have left the file
 *   when it was started on this directory later.
 */
export async function settleTakeOver(
  options: TakeOverOptions,
  log: ExistingLog,
  isImported: boolean,
): Promise<void> {
  const { fs, logger, directories } = options;
  const path = join(directories.snap, FOREIGN_DATABASE);
  if ((await fs.stat(path)) === undefined || !(await hasOwnDatabase(options))) return;
  if (isImported && isUnusedRestore(log)) {
    await fs.remove(path);
    logger.info('removed the restored database, which was imported', { path });
  } else {
    const kept = await freePath(options, IMPORTED_DATABASE);
    await fs.rename(path, kept);
    logger.warn(
      isImported
        ? 'the imported database was renamed and is no longer updated; delete it when you do not need it. To go back to the other etcd, export the data directory'
        : 'renamed the database of etcd, which is not used',
      { from: path, to: kept },
    );
  }
  await fs.syncDirectory(directories.snap);
}

/** Keeps our own database under another name, and removes the files that describe its data. */
async function setOwnDatabaseAside(options: OpeningOptions, log: ExistingLog): Promise<void> {
  const { fs, logger, directories, history } = options;
  await removeHistory(options);
  history.own = UNKNOWN_HISTORY;
  await removeIfPresent(fs, join(directories.member, TIMES_FILE));
  const from = join(directories.snap, OWN_DATABASE);
  const to = await freePath(options, isUnusedRestore(log) ? REPLACED_DATABASE : UNUSED_DATABASE);
  await fs.rename(from, to);
  await fs.syncDirectory(directories.snap);
  logger.warn('renamed the database of an earlier run of etcdkit, which is not used', { from, to });
}

/** Returns the path of a file in the snap directory: NAME, or NAME.2 and so on if that is taken. */
async function freePath({ fs, directories }: TakeOverOptions, name: string): Promise<string> {
  const first = join(directories.snap, name);
  let path = first;
  for (let number = 2; (await fs.stat(path)) !== undefined; number++) path = `${first}.${number}`;
  return path;
}

/** Whether a log is as `snapshot restore` writes it. A leader's snapshot has a later term. */
export function isUnusedRestore({ start, lastIndex }: ExistingLog): boolean {
  return start.index > 0 && start.term === BOOTSTRAP_TERM && lastIndex === start.index;
}

/**
 * Removes the database that {@link takeOver} created during this start, after the start has failed.
 * The next start imports again, from files that may have been repaired by then.
 */
export async function undoTakeOver({ fs, directories }: TakeOverOptions): Promise<void> {
  const { removeLmdbDatabase } = await import('../../storage/backend/lmdb-builder.js');
  await removeLmdbDatabase(fs, join(directories.snap, OWN_DATABASE));
  await fs.syncDirectory(directories.snap);
}

/**
 * Refuses a data directory that has etcd's database but no log: a new member must not start in it.
 * A database without keys is allowed: etcd leaves such a database behind if it is stopped right
 * after its first start.
 * @throws DataDirectoryError, BboltError
 */
export async function refuseDatabaseWithoutLog(options: TakeOverOptions): Promise<void> {
  const { fs, directories } = options;
  const path = join(directories.snap, FOREIGN_DATABASE);
  if (await hasOwnDatabase(options)) return;
  if ((await fs.stat(path)) === undefined) return;
  const database = await ForeignDatabase.open(fs, path);
  await database.close();
  if (!database.hasKeys && database.consistentIndex === 0) return;
  throw new DataDirectoryError(
    `the data directory holds the database of another etcd (${path}), but there is no log in ${directories.wal}; if the log has a directory of its own, name it with --wal-dir`,
  );
}

async function hasOwnDatabase({ fs, directories }: TakeOverOptions): Promise<boolean> {
  return (await fs.stat(join(directories.snap, OWN_DATABASE))) !== undefined;
}

/**
 * Finds the database to import. Normally this is etcd's `db`. If a crash prevented the last
 * snapshot from a leader from being installed, it is that snapshot's database. Returns undefined if
 * there is nothing to import.
 */
async function findDatabase(
  options: TakeOverOptions,
  snapshotIndex: number,
): Promise<ForeignDatabase | undefined> {
  const { fs, directories } = options;
  const path = join(directories.snap, FOREIGN_DATABASE);
  let index: number | undefined;
  if ((await fs.stat(path)) !== undefined) {
    const database = await ForeignDatabase.open(fs, path);
    if (database.consistentIndex >= snapshotIndex) return database;
    index = database.consistentIndex;
    await database.close();
  }
  const received = join(directories.snap, snapshotDatabaseName(snapshotIndex));
  if ((await fs.stat(received)) !== undefined) return ForeignDatabase.open(fs, received);
  if (index === undefined) return undefined;
  throw new DataDirectoryError(
    `database file (${path} index ${index}) does not match with snapshot (index ${snapshotIndex})`,
  );
}

/** Rows that replace all rows of their bucket. */
type ReplacedRows = ReadonlyMap<Bucket, readonly Row[]>;

/**
 * Returns corrected rows for the membership, derived from the `.snap` file and the log. A database
 * from 3.6 or later needs no correction, unless etcd 3.4 has restored it for other members.
 */
async function membershipOf(
  options: OpeningOptions,
  log: ExistingLog,
  database: ForeignDatabase,
): Promise<ReplacedRows> {
  const isRecent = database.versions.storage !== undefined;
  if (isRecent && !isUnusedRestore(log)) return new Map();
  const past = await pastOf(options, log);
  if (past === undefined) {
    if (!isRecent) await requireOwnMembers(options, database);
    return new Map();
  }
  const { store } = past;
  const entries = past.entries.filter((entry) => !isV2Write(entry));
  if (entries.length < past.entries.length || (store !== undefined && hasV2UserData(store))) {
    requireConsentToDiscardV2Data(options);
  }
  const upTo = database.consistentIndex;
  const { members, removed, clusterVersion } = loggedMembership(log.identity, store, entries, upTo);
  // The start must see whether the restore has kept client URLs (`open-history.ts`).
  const keepsMembers = isUnusedRestore(log) && haveSameKeys(members, await database.memberRows());
  if (isRecent && keepsMembers) return new Map();
  const cluster = database.clusterRows.filter(([key]) => key.toString() !== 'clusterVersion');
  if (clusterVersion !== undefined) {
    cluster.push([Buffer.from('clusterVersion'), Buffer.from(clusterVersion)]);
  }
  cluster.sort(([a], [b]) => a.compare(b));
  const replaced = new Map<Bucket, readonly Row[]>([
    ['cluster', cluster],
    ['members_removed', removed],
  ]);
  return keepsMembers ? replaced : replaced.set('members', members);
}

function requireConsentToDiscardV2Data({ settings, logger }: OpeningOptions): void {
  if (settings.discardsV2Data !== true) {
    throw new DataDirectoryError(
      'detected disallowed custom content in v2store: the snapshot or the WAL has writes of the v2 API, which is not served. To discard them, start with --v2-deprecation=write-only-skip-check',
    );
  }
  logger.warn(
    'discarding the data of the v2 API, as --v2-deprecation=write-only-skip-check allows',
  );
}

function haveSameKeys(one: readonly Row[], other: readonly Row[]): boolean {
  return one.length === other.length && one.every(([key], at) => other[at]?.[0].equals(key));
}

interface Past {
  /** The v2 store as JSON; undefined if `entries` begin with the first entry of the cluster. */
  readonly store: Buffer | undefined;
  readonly entries: readonly Entry[];
}

/**
 * Reads the `.snap` file and the entries after it. Returns undefined if they are lost, so that only
 * the database lists the members.
 */
export async function pastOf(
  options: TakeOverOptions,
  log: ExistingLog,
): Promise<Past | undefined> {
  const { fs, clock, logger, directories } = options;
  if (log.start.index === 0) return { store: undefined, entries: log.entries };
  const snapshotter = new Snapshotter(fs, directories.snap, { clock, logger });
  let snapshot: RaftSnapshot;
  try {
    snapshot = await snapshotter.loadNewestOf(await log.snapshots());
  } catch (error) {
    if (!(error instanceof SnapError)) throw error;
    return wholePastOf(options, log, error);
  }
  if (snapshot.index === log.start.index) return { store: snapshot.data, entries: log.entries };
  const { entries } = await readWal(fs, directories.wal, snapshot, { logger });
  return { store: snapshot.data, entries };
}

/**
 * Reads the log from its first entry, if that entry still exists. etcd does the same when the
 * `.snap` file is missing.
 */
async function wholePastOf(
  { fs, logger, directories }: TakeOverOptions,
  log: ExistingLog,
  { message: error }: SnapError,
): Promise<Past | undefined> {
  try {
    const { entries, tail } = await readWal(fs, directories.wal, WAL_BEGINNING, { logger });
    // A log that ends before the snapshot is incomplete: that snapshot came from a leader and
    // replaced entries that this member never received.
    if (tail.lastIndex >= log.start.index) {
      logger.warn('no .snap file can be read; using the members from the whole log', { error });
      return { store: undefined, entries };
    }
  } catch (fault) {
    const isPartial =
      isWalFault(fault, 'file-not-found') || isWalFault(fault, 'slice-out-of-range');
    if (!isPartial) throw fault;
  }
  logger.warn('no .snap file can be read; using the members from the database', { error });
  return undefined;
}

/**
 * Checks that the members in a database belong to this member's cluster, by comparing them with the
 * stored Raft configuration (3.5 and later). Used if neither a `.snap` file nor the log lists the
 * members; etcd refuses to start in that case.
 * @throws DataDirectoryError
 */
async function requireOwnMembers(
  { directories }: TakeOverOptions,
  database: ForeignDatabase,
): Promise<void> {
  const members = (await database.memberRows()).map(([key]) => key.toString('latin1'));
  const { voters, learners } = database.confState ?? EMPTY_CONF_STATE;
  const noted = new Set([...voters, ...learners].map(formatId));
  if (members.length > 0 && members.length === noted.size && members.every((id) => noted.has(id))) {
    return;
  }
  throw new DataDirectoryError(
    `the members of the cluster are unknown: no .snap file in ${directories.snap} can be read, the log in ${directories.wal} is incomplete, and the members in ${database.file.path} may be those of another cluster`,
  );
}

async function importDatabase(
  { fs, clock, logger, directories }: TakeOverOptions,
  { file, consistentIndex, versions }: ForeignDatabase,
  replaced: ReplacedRows,
): Promise<void> {
  const { createLmdbDatabase, removeLmdbDatabase } = await import(
    '../../storage/backend/lmdb-builder.js'
  );
  const path = join(directories.snap, OWN_DATABASE);
  // The lock file of a database that was set aside may be left.
  await removeLmdbDatabase(fs, path);
  const started = clock.monotonicMillis();
  logger.info('importing the database of another etcd', {
    from: file.path,
    to: path,
    bytes: file.bytes,
    'consistent-index': consistentIndex,
    'cluster-version': versions.cluster ?? 'unknown',
  });
  const progress = new ImportProgress(clock, logger, file.bytes);
  const rows = databaseRows(file, {
    onProgress: (read) => progress.note(read),
    onUnknownBucket: (bucket) =>
      logger.warn('left out a bucket that etcd does not know', { bucket }),
    inspect(bucket, element) {
      // The bucket `cluster` is replaced, but some of its rows are kept, so check them too.
      if (bucket === 'cluster' || !replaced.has(bucket)) checkRow(file.path, bucket, element);
    },
  });
  // The snapshot of an etcdkit leader is the state of this cluster, even if that follows another.
  const isOfEtcd = file.path === join(directories.snap, FOREIGN_DATABASE) || isWrittenByBbolt(file);
  const kept = isOfEtcd ? withoutFollowing(rows, consistentIndex) : rows;
  await createLmdbDatabase(fs, path, withReplaced(kept, replaced));
  logger.info('imported the database of another etcd', {
    rows: progress.rows,
    took: `${Math.round(clock.monotonicMillis() - started)}ms`,
  });
}

async function* withReplaced(
  rows: AsyncIterable<RowBatch>,
  replaced: ReplacedRows,
): AsyncGenerator<RowBatch> {
  for await (const batch of rows) if (!replaced.has(batch.bucket)) yield batch;
  for (const [bucket, instead] of replaced) yield { bucket, rows: instead };
}

/** Logs the progress of an import from time to time. */
class ImportProgress {
  rows = 0;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #totalBytes: number;
  #lastTold: number;

  constructor(clock: Clock, logger: Logger, totalBytes: number) {
    this.#clock = clock;
    this.#logger = logger;
    this.#totalBytes = totalBytes;
    this.#lastTold = clock.monotonicMillis();
  }

  note({ rows, bytes }: ReadProgress): void {
    this.rows = rows;
    const now = this.#clock.monotonicMillis();
    if (now - this.#lastTold < PROGRESS_MILLIS) return;
    this.#lastTold = now;
    const percent = Math.floor((100 * bytes) / this.#totalBytes);
    this.#logger.info('importing the database of another etcd', { rows, progress: `${percent}%` });
  }
}
