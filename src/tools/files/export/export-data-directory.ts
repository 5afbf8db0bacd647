import { join } from 'node:path';
import type { Logger } from '../../../base/logger.js';
import { errnoError } from '../../../base/platform/errno.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import { requireNoShortfall } from '../../../base/shortfall.js';
import {
  chooseDatabase,
  UNDECIDED_REMEDY,
} from '../../../member/database-choice/choose-database.js';
import { ownDatabaseConflict } from '../../../member/database-choice/own-database.js';
import type { BackendSnapshot } from '../../../storage/backend/backend.js';
import { LMDB_FILE_NAME, LmdbBackend } from '../../../storage/backend/lmdb.js';
import type { ImageSource } from '../../../storage/bbolt/image.js';
import { writeBboltFile } from '../../../storage/bbolt/write-file.js';
import { Snapshotter } from '../../../storage/snap/snapshotter.js';
import { encodeV2Store } from '../../../storage/snap/v2-store-json.js';
import { haveWal } from '../../../storage/wal/segments.js';
import { WalWriter } from '../../../storage/wal/writer.js';
import { recordedMismatch } from '../members/recorded-mismatch.js';
import { RestoreTarget, type TakeDirectory } from '../snapshot-restore/restore-target.js';
import { ExportError } from './export-error.js';
import { exportedImage, verifyImage } from './exported-database.js';
import { type ExportedMember, readExportedMember } from './exported-member.js';
import { type ExportedVersions, type ExportTarget, exportedVersions } from './exported-versions.js';

export { BackendOpenError } from '../../../storage/backend/backend.js';
export { BboltError } from '../../../storage/bbolt/bbolt-error.js';
export { WalError } from '../../../storage/wal/wal-error.js';
export { RestoreError } from '../snapshot-restore/restore-target.js';
export { ExportError };

/** Number of log entries that are written together. */
const ENTRIES_PER_SAVE = 1000;

export interface ExportOptions {
  readonly fs: Fs;
  readonly clock: Clock;
  readonly logger: Logger;
  /** An etcdkit data directory. Its server must be stopped. */
  readonly dataDirectory: string;
  /** What the user calls it, if it is a temporary copy. */
  readonly name?: string | undefined;
  /** The WAL directory of the member. */
  readonly walDirectory: string;
  /** The new data directory. It must be absent or empty. */
  readonly outputDirectory: string;
  /**
   * The oldest etcd release that must be able to use the result. If the cluster is being
   * downgraded, the default is the release that it is going to. Otherwise it is the cluster
   * version, or 3.5 for a cluster of one member.
   */
  readonly target?: ExportTarget | undefined;
  /** Locks a directory for this process. Rejects if an etcdkit server is using the directory. */
  readonly takeDirectory: TakeDirectory;
  /** Called periodically with the bytes written or checked, and the total. */
  readonly onProgress?: (done: number, total: number) => void;
}

/** The result of an export. */
export interface ExportSummary {
  /** Raft index and term of the last entry in the database. */
  readonly index: number;
  readonly term: number;
  /** Number of log entries after `index`, which are not in the database yet. */
  readonly entries: number;
  /** Size of the database file. */
  readonly bytes: number;
  readonly versions: ExportedVersions;
}

/**
 * Converts an etcdkit data directory into a data directory that etcd 3.4 or later can use. The
 * result is the same member of the same cluster in the same term, with all keys, revisions, leases
 * and users. Its log begins with a snapshot of the database, because the original log may contain
 * entries that older releases cannot read. The snapshot is followed by the log entries that are not
 * in the database yet. The directory is written to a temporary name, checked, and then renamed, so
 * that it is either complete or absent. The source directory is not changed, except that a
 * temporary lock is added and leftovers from a crash are removed.
 * @throws ExportError, ShortfallError, RestoreError (for the output), BackendOpenError, WalError,
 *   BboltError, DirectoryLockedError, ErrnoException
 */
export async function exportDataDirectory(options: ExportOptions): Promise<ExportSummary> {
  const { fs, dataDirectory, walDirectory, outputDirectory, takeDirectory } = options;
  const snapDirectory = join(dataDirectory, 'member', 'snap');
  if ((await fs.stat(join(snapDirectory, LMDB_FILE_NAME))) === undefined) {
    throw new ExportError(
      `${dataDirectory} is not a data directory of etcdkit: there is no ${join('member', 'snap', LMDB_FILE_NAME)}`,
      (await fs.stat(dataDirectory)) ? {} : { cause: errnoError('ENOENT', 'open', dataDirectory) },
    );
  }
  if (!(await haveWal(fs, walDirectory))) {
    throw new ExportError(
      `there is no WAL in ${walDirectory}; if it has a directory of its own, name it with --wal-dir`,
    );
  }
  await RestoreTarget.check(fs, outputDirectory, join(outputDirectory, 'member', 'wal'));
  // A running server locks the same directory.
  const lock = await takeDirectory(join(dataDirectory, 'member'));
  try {
    await requireCurrentDatabase(options, snapDirectory);
    return await withSnapshot(options, snapDirectory, (snapshot) => exportFrom(snapshot, options));
  } finally {
    await lock.release();
  }
}

/** Refuses a database that a server would not use with this WAL. */
async function requireCurrentDatabase(
  { fs, dataDirectory, walDirectory: wal }: ExportOptions,
  snap: string,
): Promise<void> {
  const choice = await chooseDatabase(fs, { snap, wal });
  if (choice?.program === 'etcd') {
    throw new ExportError(
      `${dataDirectory} needs no export, because its current database is etcd's ${join(snap, 'db')}: ${choice.reason}`,
    );
  }
  if (choice !== undefined && choice.program === undefined) {
    throw new ExportError(`${choice.reason}. ${UNDECIDED_REMEDY}`);
  }
  const conflict = await ownDatabaseConflict(fs, { snap, wal });
  if (conflict !== undefined) throw new ExportError(`${join(snap, LMDB_FILE_NAME)} ${conflict}`);
}

async function withSnapshot<T>(
  { fs, clock }: ExportOptions,
  directory: string,
  work: (snapshot: BackendSnapshot) => Promise<T>,
): Promise<T> {
  const backend = await LmdbBackend.open({
    fs,
    clock,
    directory,
    checkWholeFile: true,
    isReadOnly: true,
  });
  try {
    const snapshot = await backend.snapshot();
    try {
      return await work(snapshot);
    } finally {
      snapshot.close();
    }
  } finally {
    await backend.close();
  }
}

async function exportFrom(
  snapshot: BackendSnapshot,
  options: ExportOptions,
): Promise<ExportSummary> {
  const { fs, outputDirectory, takeDirectory } = options;
  const versions = exportedVersions(snapshot, options.target);
  const { storeVersion, leftOut } = versions;
  const member = await readExportedMember({ ...options, snapshot, storeVersion });
  await requireNoMismatch(options);
  const target = await RestoreTarget.prepare(
    fs,
    outputDirectory,
    join(outputDirectory, 'member', 'wal'),
    takeDirectory,
  );
  try {
    const bytes = await writeDatabase(
      exportedImage(snapshot, leftOut),
      target.snapDirectory,
      options,
    );
    await writeLog(member, target, options);
    await target.finish();
    const { index, term, entries } = member;
    return { index, term, entries: entries.length, bytes, versions };
  } catch (error) {
    await target.discard();
    throw error;
  }
}

async function requireNoMismatch(options: ExportOptions): Promise<void> {
  const { fs, dataDirectory, walDirectory, name } = options;
  const wal = walDirectory === join(dataDirectory, 'member', 'wal') ? undefined : walDirectory;
  const mismatch = await recordedMismatch(fs, dataDirectory, name, wal);
  requireNoShortfall(mismatch, 'nothing was written, because an export would hide the damage');
}

async function writeDatabase(
  source: ImageSource,
  directory: string,
  { fs, onProgress = () => {} }: ExportOptions,
): Promise<number> {
  const path = join(directory, 'db');
  const bytes = await writeBboltFile(fs, path, source, {
    onProgress: (written, total) => onProgress(written, 2 * total),
  });
  await verifyImage(fs, path, source, (read, total) => onProgress(total + read, 2 * total));
  return bytes;
}

/**
 * Writes the `.snap` file before its record in the log, because the record asserts that the file
 * exists.
 */
async function writeLog(
  { metadata, index, term, confState, membership, hardState, entries }: ExportedMember,
  { snapDirectory, walDirectory }: RestoreTarget,
  { fs, clock, logger }: ExportOptions,
): Promise<void> {
  const snapshotter = new Snapshotter(fs, snapDirectory, { clock, logger });
  await snapshotter.save({ index, term, confState, data: encodeV2Store(membership) });
  const wal = await WalWriter.create(fs, walDirectory, metadata, { clock, logger });
  try {
    await wal.saveSnapshot({ index, term, confState });
    for (let at = 0; at < entries.length; at += ENTRIES_PER_SAVE) {
      await wal.save(undefined, entries.slice(at, at + ENTRIES_PER_SAVE));
    }
    await wal.save(hardState, []);
    await wal.sync();
  } finally {
    await wal.close();
  }
}
