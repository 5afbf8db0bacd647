import { etcdkitLine } from '../../../base/command-variables.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import type { Shortfall } from '../../../base/shortfall.js';
import { readImportRecord } from '../../../member/database-choice/own-database.js';
import { isLmdbFile } from '../../../storage/offline/database.js';
import { databasePath } from '../database/database.js';

/**
 * etcdkit's database records if its import found that it does not match the WAL. A copy in etcd's
 * format has neither that record nor the old WAL, so no tool would find the damage there.
 * @param name what the user calls the data directory
 * @returns the shortfall of such a copy, if any
 */
export async function recordedMismatch(
  fs: Fs,
  dataDirectory: string,
  name = dataDirectory,
  walDirectory?: string,
): Promise<Shortfall[]> {
  const file = await databasePath(fs, dataDirectory, walDirectory);
  const record = (await isLmdbFile(fs, file)) ? await readImportRecord(fs, file) : undefined;
  if (record?.mismatch === undefined) return [];
  const wal = walDirectory === undefined ? [] : ['--wal-dir', walDirectory];
  const text = `the database of ${name} does not match its WAL: ${record.mismatch.reason}`;
  const hint = `this repairs what it can, and names the doubtful keys:\n  ${etcdkitLine(['salvage', name, ...wal, '--to', 'NEW_DATA_DIR'])}`;
  return [{ kind: 'damaged-file', text, hint }];
}
