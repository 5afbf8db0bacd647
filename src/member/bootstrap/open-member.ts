import { CleanupStack } from '../../base/cleanup-stack.js';
import { type Backend, damageIn } from '../../storage/backend/backend.js';
import type { ImportRecord } from '../../storage/import-record.js';
import type { WalStart } from '../../storage/wal/reader.js';
import { History } from '../history/history.js';
import { readHistory } from '../history/history-file.js';
import { LostEntriesError } from '../repair/lost-entries-error.js';
import type { Rejoining } from '../repair/recovery-record.js';
import { checkImport, reportMismatch, storeImportRecord } from './check-import.js';
import { type CreatedMember, createMember, type OpenedLog } from './create-member.js';
import { makeDirectories, makeDurableDirectory, removeLeftovers } from './directories.js';
import { forceNewCluster } from './force-new-cluster.js';
import {
  existingLog,
  type LogSource,
  logOptions,
  newLog,
  warnOfDiscovery,
  warnOfOtherFiles,
} from './log-source.js';
import { identifyHistory } from './open-history.js';
import { logExists, readLog } from './open-log.js';
import type { OpeningOptions, OpenMemberOptions } from './open-member-options.js';
import { continueRecovery, recoverLog } from './recover-log.js';
import { recoverSnapshot } from './recover-snapshot.js';
import { readDatabase } from './remains.js';
import { needsRepair, repairDatabase } from './repair-database.js';
import { databaseAhead, type RestoredState, restoreState } from './restore-state.js';
import { startingConfiguration } from './starting-configuration.js';
import { refuseDatabaseWithoutLog, settleTakeOver, takeOver, undoTakeOver } from './take-over.js';

export type { OpenMemberOptions } from './open-member-options.js';

/** An opened member that has not been started yet. */
export interface OpenedMember extends CreatedMember {
  /** Whether the data directory contains a log from an earlier run. */
  readonly isRestart: boolean;
}

/** Maximum number of times that one start recovers the log. */
const MAX_RECOVERIES = 2;

/**
 * Opens the member that last ran in a data directory, or creates a new member there. Repairs a
 * damaged database or log first.
 * @throws DataDirectoryError, DiscoveryError, VersionError, WalError, BackendOpenError, BboltError,
 *   or an Error with etcd's text
 */
export async function openMember(given: OpenMemberOptions): Promise<OpenedMember> {
  const { fs, directories } = given;
  await makeDirectories(fs, directories);
  await removeLeftovers(fs, directories.snap);
  const options = await withHistory(given);
  for (let recoveries = 0; ; recoveries++) {
    try {
      return await openIntact(options);
    } catch (error) {
      if (!(error instanceof LostEntriesError) || recoveries >= MAX_RECOVERIES) throw error;
      await recoverLog(options, error);
    }
  }
}

/** A repair too must take nothing from the members of another history. */
async function withHistory(options: OpenMemberOptions): Promise<OpeningOptions> {
  const history = new History(await readHistory(options), options.logger);
  return {
    ...options,
    history,
    createTransport: (identity, receiver) =>
      options.createTransport({ ...identity, history }, receiver),
  };
}

/** @throws LostEntriesError */
async function openIntact(options: OpeningOptions): Promise<OpenedMember> {
  const rejoining = await continueRecovery(options);
  const isRestart = await logExists(logOptions(options));
  const opened = isRestart ? await openRepaired(options, rejoining) : await openNew(options);
  return { ...opened, isRestart };
}

async function openNew(options: OpeningOptions): Promise<CreatedMember> {
  await refuseDatabaseWithoutLog(options);
  await requireUnusedDatabase(options);
  await makeDurableDirectory(options.fs, options.directories.wal);
  await warnOfOtherFiles(options);
  return openFrom(options, await newLog(options));
}

/** Keeps a member that has applied entries from starting like a new one. */
async function requireUnusedDatabase(options: OpenMemberOptions): Promise<void> {
  const { index = 0 } = (await readDatabase(options)) ?? {};
  if (index > 0) throw databaseAhead(options, index, 0);
}

/** Ends with an error if the database is damaged again and again, because repairs are limited. */
async function openRepaired(
  options: OpeningOptions,
  rejoining: Rejoining | undefined,
): Promise<CreatedMember> {
  for (;;) {
    try {
      return await openExisting(options, rejoining);
    } catch (error) {
      if (!needsRepair(error)) throw error;
      await repairDatabase(options, error, rejoining);
    }
  }
}

async function openExisting(
  options: OpeningOptions,
  rejoining: Rejoining | undefined,
): Promise<CreatedMember> {
  const log = await readLog(logOptions(options));
  if (!log.isBegun) await requireUnusedDatabase(options);
  warnOfDiscovery(options);
  const isTakenOver = await takeOver(options, log);
  let opened: CreatedMember | undefined;
  try {
    const imported = await checkImport(options, log, isTakenOver);
    opened = await openFrom(options, await existingLog(options, log, rejoining), imported);
    await settleTakeOver(options, log, isTakenOver);
    return opened;
  } catch (error) {
    // Ignore errors from `stop`, so that the original error is reported.
    await opened?.member.stop().catch(() => {});
    // Undo the import. Otherwise the next start would use the imported database, even if the
    // original files had been repaired.
    if (isTakenOver) await undoTakeOver(options);
    throw error;
  }
}

async function openFrom(
  options: OpeningOptions,
  source: LogSource,
  imported?: ImportRecord,
): Promise<CreatedMember> {
  const cleanups = new CleanupStack();
  // Damage that is found before the member exists fails the opening, so that it can be repaired.
  let damage: unknown;
  let isOpen = false;
  const onFatal = (error: unknown): void => {
    if (isOpen || damageIn(error) === undefined) options.onFatal(error);
    else damage ??= error;
  };
  try {
    const backend = await openBackend({ ...options, onFatal }, source.start, cleanups);
    const state = await restoreState({ ...options, onFatal }, source, backend, cleanups);
    if (imported !== undefined) await storeImportRecord(backend, imported);
    reportMismatch(options, backend);
    await identifyHistory(options, source, state);
    const log = await openLog(options, source, state, cleanups);
    if (damage !== undefined) throw damage;
    isOpen = true;
    const created = createMember(options, source, state, log);
    cleanups.release();
    return created;
  } catch (error) {
    await cleanups.unwind();
    throw error;
  }
}

/** Opens the database, and finishes installing a snapshot if the installation was interrupted. */
async function openBackend(
  options: OpenMemberOptions,
  start: WalStart,
  cleanups: CleanupStack,
): Promise<Backend> {
  const backend = await options.openBackend(options.onFatal);
  cleanups.add(() => backend.close());
  await recoverSnapshot(options, start, backend);
  return backend;
}

/** Opens the log for writing and, with --force-new-cluster, removes the other members. */
async function openLog(
  options: OpenMemberOptions,
  source: LogSource,
  { cluster, consistentIndex }: RestoredState,
  cleanups: CleanupStack,
): Promise<OpenedLog> {
  const { logger } = options;
  // With --force-new-cluster, this member becomes the only voter, so ignore the stored
  // configuration.
  const stored = options.forceNewCluster ? undefined : consistentIndex.storedConfState();
  const confState = startingConfiguration(cluster, stored, logger);
  const storage = source.createStorage(confState);
  const wal = await source.openWriter();
  cleanups.add(() => wal.close());
  if (options.forceNewCluster) {
    const { index } = consistentIndex;
    await forceNewCluster({ logger, storage, wal, cluster, consistentIndex: index });
  }
  return { confState, storage, wal };
}
