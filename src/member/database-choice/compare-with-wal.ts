import type { Fs } from '../../base/platform/files/fs.js';
import type { ImportRecord } from '../../storage/import-record.js';
import { LogReader } from '../../storage/offline/log-reader.js';
import { haveWal } from '../../storage/wal/segments.js';
import { agreementOf, provedByLogAfter } from '../replay/comparison/agreement.js';
import type { DatabaseFile } from './database-file.js';

/**
 * Compares all rows of a database with the WAL in a directory. This reads both whole, so an ordinary
 * start neither calls nor loads it.
 */
export async function compareWithWal(
  fs: Fs,
  { path, index, term }: Pick<DatabaseFile, 'path' | 'index' | 'term'>,
  walDirectory: string,
): Promise<ImportRecord> {
  if (!(await haveWal(fs, walDirectory))) return { provedAfter: Number.POSITIVE_INFINITY };
  const log = await LogReader.open(fs, walDirectory);
  try {
    const agreement = await agreementOf({ fs, path }, { appliedIndex: index, term }, log);
    const { fault: reason, hasDiverged } = agreement;
    const { firstIndex } = log.outline;
    return {
      provedAfter: provedByLogAfter(agreement),
      mismatch: reason === undefined ? undefined : { reason, hasDiverged, firstIndex },
    };
  } finally {
    await log.close();
  }
}
