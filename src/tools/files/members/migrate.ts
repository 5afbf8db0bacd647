import { join } from 'node:path';
import type { Logger } from '../../../base/logger.js';
import { keepingOwner } from '../../../base/platform/files/directory-owner.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { publishFile, removeIfPresent } from '../../../base/platform/files/whole-file.js';
import { acquireDirectoryLock } from '../../../base/platform/locks/directory-lock.js';
import { lockFile } from '../../../base/platform/locks/file-lock.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import {
  compareVersions,
  minorOf,
  type Release,
  seriesText,
  versionText,
} from '../../../base/release.js';
import { LmdbBackend } from '../../../storage/backend/lmdb.js';
import { streamBboltFile } from '../../../storage/bbolt/stream-file.js';
import { META } from '../../../storage/mvcc/meta-rows.js';
import type { Database, DatabaseBucket, Row } from '../../../storage/offline/database.js';
import { WalError } from '../../../storage/wal/wal-error.js';
import { checkDatabase } from '../database/check-database.js';
import { readDatabase } from '../database/database.js';
import {
  isKnownStorageVersion,
  storageVersionOf,
  UnknownStorageVersionError,
} from '../database/storage-version.js';
import { type MemberDatabase, memberDatabase } from './defragment.js';
import { type LogFacts, readLogFacts } from './log-facts.js';

/**
 * The name of the temporary copy. It begins with `db.tmp` because a server removes such files when
 * it starts, which cleans up after an interrupted run.
 */
const COPY_NAME = 'db.tmp.migrate';

export interface MigrateOptions {
  readonly target: Release;
  /** Whether to set the version even if the data cannot be migrated. */
  readonly force: boolean;
  readonly logger: Logger;
  readonly clock: Clock;
  /** How long to wait for the lock of a bbolt file; 0 means forever. */
  readonly lockTimeoutMillis: number;
}

/** The version cannot be changed. `message` is etcdutl's text, if etcdutl has this error. */
class MigrateError extends Error {
  override readonly name = 'MigrateError';
}

/**
 * Changes the storage version of an etcd or etcdkit data directory, for `migrate`. etcd refuses a
 * database whose storage version is newer than its own, so this is a step of an offline downgrade.
 * For a bbolt file, a modified copy is written and read back, and then replaces the original. An
 * LMDB file is changed in one transaction.
 * @throws MigrateError, FileLockError, DirectoryLockedError, DatabaseDamage, ErrnoException
 */
export async function migrateDataDirectory(
  dataDirectory: string,
  options: MigrateOptions,
): Promise<void> {
  const place = await memberDatabase(dataDirectory);
  const lock =
    place.kind === 'bbolt'
      ? await lockFile(place.path, options.lockTimeoutMillis)
      : await acquireDirectoryLock(place.member);
  try {
    // The WAL is read under the lock, because a server may write to it until then.
    await migrate(place, await logFacts(join(place.member, 'wal')), options);
  } finally {
    await lock.release();
  }
}

async function migrate(
  place: MemberDatabase,
  log: LogFacts,
  { target, force, logger, clock }: MigrateOptions,
): Promise<void> {
  const current = await currentVersion(place, logger);
  if (current === seriesText(target)) {
    logger.info('storage version up-to-date', { 'storage-version': current });
    return;
  }
  const problem = planProblem(current, target, log);
  if (problem !== undefined && !force) throw new MigrateError(problem);
  await setStorageVersion(place, storedVersion(target), clock);
  if (problem === undefined) {
    for (const step of stepsTo(current, target)) {
      logger.info('updated storage version', { 'new-storage-version': versionText(step) });
    }
    return;
  }
  logger.info('normal migrate failed, trying with force', { error: problem });
  if (storedVersion(target) === undefined) logger.warn('forcefully cleared storage version');
  else logger.warn('forcefully set storage version', { 'storage-version': seriesText(target) });
}

async function logFacts(walDirectory: string): Promise<LogFacts> {
  try {
    return await readLogFacts(nodeFs, walDirectory);
  } catch (error) {
    if (!(error instanceof WalError)) throw error;
    const what = error.fault === 'file-not-found' ? 'open' : 'read';
    throw new MigrateError(`failed to ${what} wal: ${error.message}`, { cause: error });
  }
}

/** Returns the storage version, such as `3.6`, or the stored text if it is not a known version. */
async function currentVersion({ path }: MemberDatabase, logger: Logger): Promise<string> {
  const version = await readDatabase(nodeFs, path, (database) =>
    storageVersionOf(database).catch((error: unknown) => {
      if (error instanceof UnknownStorageVersionError) return error.stored;
      throw error;
    }),
  );
  if (version !== undefined) return version;
  logger.error(
    'failed to detect storage version. Please make sure you are using data dir from etcd v3.5 and older',
  );
  throw new MigrateError('missing term information');
}

/** Returns etcd's error message if the data cannot be migrated, otherwise undefined. */
function planProblem(current: string, target: Release, log: LogFacts): string | undefined {
  const targetText = seriesText(target);
  const unsupported = (version: string) =>
    `cannot create migration plan: version "${version}" is not supported`;
  if (!isKnownStorageVersion(current)) return unsupported(current);
  if (!isKnownStorageVersion(targetText)) return unsupported(versionText(target));
  const { neededVersion } = log;
  const isDowngrade = compareVersions(targetText, current) < 0;
  if (isDowngrade && compareVersions(neededVersion, targetText) > 0) {
    return `cannot downgrade storage, WAL contains newer entries, as the target version (${targetText}.0) is lower than the version (${neededVersion}) detected from WAL logs`;
  }
  return undefined;
}

/**
 * Returns each minor version after the current one, up to and including the target. The major
 * version must not change.
 */
function stepsTo(current: string, target: Release): Release[] {
  const steps: Release[] = [];
  let minor = minorOf(current);
  while (minor !== target.minor) {
    minor += minor < target.minor ? 1 : -1;
    steps.push({ major: target.major, minor });
  }
  return steps;
}

/** Returns the stored form of a version. Releases before 3.6 store no version. */
function storedVersion(target: Release): string | undefined {
  const isStored = target.major > 3 || target.minor >= 6;
  return isStored ? versionText(target) : undefined;
}

async function setStorageVersion(
  place: MemberDatabase,
  version: string | undefined,
  clock: Clock,
): Promise<void> {
  if (place.kind === 'bbolt') return replaceBbolt(place, version);
  await keepingOwner(place.snap, async () => {
    const backend = await LmdbBackend.open({ directory: place.snap, clock, checkWholeFile: true });
    try {
      if (version === undefined) backend.delete('meta', META.storageVersion.key);
      else backend.put('meta', META.storageVersion.key, Buffer.from(version));
      await backend.commit();
    } finally {
      await backend.close();
    }
  });
}

async function replaceBbolt(
  { path, snap }: MemberDatabase,
  version: string | undefined,
): Promise<void> {
  const copy = join(snap, COPY_NAME);
  try {
    await removeIfPresent(nodeFs, copy);
    const before = await readDatabase(nodeFs, path, async (database) => {
      await streamBboltFile(nodeFs, copy, changedBuckets(database, version));
      return checkDatabase(database, { decodesRows: false });
    });
    const after = await readDatabase(nodeFs, copy, (database) =>
      checkDatabase(database, { decodesRows: false }),
    );
    const unchanged = ({ name }: { readonly name: string }) => name !== 'meta';
    const isSame =
      JSON.stringify(before.buckets.filter(unchanged)) ===
      JSON.stringify(after.buckets.filter(unchanged));
    if (!isSame) throw new MigrateError(`${copy}: the copy differs from the original`);
    await publishFile(nodeFs, copy, path, { needsOwner: true });
  } catch (error) {
    await removeIfPresent(nodeFs, copy);
    throw error;
  }
}

async function* changedBuckets(
  database: Database,
  version: string | undefined,
): AsyncGenerator<Pick<DatabaseBucket, 'name' | 'rows'>> {
  for await (const bucket of database.buckets()) {
    if (bucket.name !== 'meta') {
      yield bucket;
      continue;
    }
    const changed: Row[] =
      version === undefined ? [] : [[META.storageVersion.key, Buffer.from(version)]];
    for await (const rows of bucket.rows()) {
      changed.push(...rows.filter(([key]) => !key.equals(META.storageVersion.key)));
    }
    changed.sort(([a], [b]) => a.compare(b));
    yield {
      name: bucket.name,
      async *rows() {
        yield changed;
      },
    };
  }
}
