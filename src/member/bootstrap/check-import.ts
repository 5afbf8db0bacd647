import { join } from 'node:path';
import { etcdkitLine } from '../../base/command-variables.js';
import { errorMessage } from '../../base/errors.js';
import type { Backend } from '../../storage/backend/backend.js';
import {
  decodeImportRecord,
  encodeImportRecord,
  IMPORT_RECORD_KEY,
  type ImportRecord,
} from '../../storage/import-record.js';
import { OWN_DATABASE } from '../database-choice/choose-database.js';
import {
  type DatabaseFile,
  isDamage,
  lastRevisionOf,
  openMemberDatabase,
} from '../database-choice/database-file.js';
import { unrecordedImport } from '../database-choice/own-database.js';
import type { ExistingLog } from './open-log.js';
import type { OpenMemberOptions } from './open-member-options.js';
import { isUnusedRestore } from './take-over.js';

/*
 * Compares a database with the WAL once, when it comes from etcd or from an earlier release, and
 * keeps the result. Those programs have served the database as it is, and there is no other, so the
 * member starts whatever the result.
 */

/**
 * Returns the record that the database must get; undefined at an ordinary restart.
 * @param isJustImported whether this start has imported the database
 */
export async function checkImport(
  options: OpenMemberOptions,
  log: ExistingLog,
  isJustImported: boolean,
): Promise<ImportRecord | undefined> {
  const { fs, directories } = options;
  const path = join(directories.snap, OWN_DATABASE);
  if (!(await fs.stat(path))?.size) return undefined;
  let database: DatabaseFile | undefined;
  try {
    database = await openMemberDatabase(fs, path, 'lmdb');
    // Such a database is about to be filled from the WAL, or replaced by a snapshot.
    if (database.index === 0 || database.index < log.start.index) return undefined;
    if (!isJustImported && (await database.meta(IMPORT_RECORD_KEY))) return undefined;
    const isImported = isJustImported || (await unrecordedImport(fs, database)) !== undefined;
    if (!isImported && database.fingerprint !== undefined) return undefined;

    // The WAL of a restore has no request to compare with.
    const found = isUnusedRestore(log) ? undefined : await compare(options, database);
    if (!isImported && found?.mismatch === undefined) return undefined;
    const revision = await lastRevisionOf(database);
    return { ...found, provedAfter: Math.min(found?.provedAfter ?? revision, revision) };
  } catch (error) {
    // The start checks the whole file next, and repairs it.
    if (isDamage(error)) return undefined;
    throw error;
  } finally {
    await database?.close();
  }
}

/** Returns undefined if the comparison fails, for example in old WAL files that no start needs. */
async function compare(
  { fs, clock, logger, directories }: OpenMemberOptions,
  database: DatabaseFile,
): Promise<ImportRecord | undefined> {
  const { compareWithWal } = await import('../database-choice/compare-with-wal.js');
  const started = clock.monotonicMillis();
  logger.info('comparing the database with the WAL', { path: database.path });
  try {
    const found = await compareWithWal(fs, database, directories.wal);
    const took = `${Math.round(clock.monotonicMillis() - started)}ms`;
    logger.info('compared the database with the WAL', { took });
    return found;
  } catch (error) {
    logger.warn('failed to compare the database with the WAL', { error: errorMessage(error) });
    return undefined;
  }
}

export async function storeImportRecord(backend: Backend, record: ImportRecord): Promise<void> {
  backend.put('meta', IMPORT_RECORD_KEY, encodeImportRecord(record));
  await backend.commit();
}

/** Reports the mismatch that a database records. Call it whenever the member gets a database. */
export function reportMismatch(
  { logger, directories, metrics }: OpenMemberOptions,
  backend: Backend,
): void {
  const mismatch = decodeImportRecord(backend.get('meta', IMPORT_RECORD_KEY))?.mismatch;
  metrics?.databaseMismatch.set(mismatch === undefined ? 0 : 1);
  if (mismatch === undefined) return;
  const { data, member, wal } = directories;
  const walFlag = wal === join(member, 'wal') ? [] : ['--wal-dir', wal];
  logger.error('the database does not match the WAL', {
    reason: mismatch.reason,
    remedy: `Stop this member, and run "${etcdkitLine(['doctor', data, ...walFlag])}"`,
  });
}
