import { join } from 'node:path';
import type { Fs } from '../../base/platform/files/fs.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import { keyOfChecked } from '../../protocol/proto/hot/key-value.js';
import { LMDB_FILE_NAME, LmdbBackend } from '../../storage/backend/lmdb.js';
import { isRevisionKey } from '../../storage/mvcc/revision-key.js';
import {
  findBucket,
  isDatabaseDamage,
  openDatabase,
  type Row,
} from '../files/database/database.js';
import { scanLeaves } from '../files/database/scan-keys.js';
import type { SourceDamage } from './source.js';

/**
 * Copies the readable revisions of a damaged database to a new database, together with the last
 * compaction mark if it is readable. Also finds rows on pages that are no longer in use, so keys
 * that were deleted before the last compaction may reappear.
 * @param report called for the first fault, and for each page and row that cannot be read
 * @returns the path of the new database
 */
export async function salvageDatabase(
  fs: Fs,
  path: string,
  directory: string,
  report: (damage: SourceDamage) => void,
): Promise<string> {
  const backend = await LmdbBackend.open({ directory, clock: nodeClock, noSync: true, fs });
  try {
    for (const [key, value] of await compactionMarks(fs, path, report)) {
      backend.put('meta', key, value);
    }
    for await (const scanned of scanLeaves(fs, path)) {
      if ('problem' in scanned) {
        const reason = `page ${scanned.page}: ${scanned.problem}`;
        report({ file: path, offset: undefined, reason });
        continue;
      }
      for (const [key, value] of scanned.rows) {
        if (!isRevisionKey(key)) continue;
        if (isReadable(value)) backend.put('key', key, value);
        else report({ file: path, offset: undefined, reason: rowText(scanned.page, key) });
      }
      const pressure = backend.backpressure();
      if (pressure !== undefined) await pressure;
    }
  } finally {
    await backend.close();
  }
  return join(directory, LMDB_FILE_NAME);
}

/**
 * Returns the rows of the bucket `meta` that record compactions. Also reads the bucket `key`, only
 * to report the first fault of the database.
 */
async function compactionMarks(
  fs: Fs,
  path: string,
  report: (damage: SourceDamage) => void,
): Promise<Row[]> {
  const marks: Row[] = [];
  try {
    const database = await openDatabase(fs, path);
    try {
      const meta = await findBucket(database, 'meta');
      for await (const rows of meta?.rows() ?? []) {
        marks.push(...rows.filter(([, value]) => isRevisionKey(value)));
      }
      const keys = await findBucket(database, 'key');
      for await (const _rows of keys?.rows() ?? []);
    } finally {
      await database.close();
    }
  } catch (error) {
    if (!isDatabaseDamage(error)) throw error;
    report({ file: path, offset: error.offset, reason: error.reason });
  }
  return marks;
}

function isReadable(value: Buffer): boolean {
  try {
    keyOfChecked(value);
    return true;
  } catch (error) {
    if (error instanceof DecodeError) return false;
    throw error;
  }
}

function rowText(page: number, key: Buffer): string {
  return `page ${page}: the row ${key.toString('hex')} is not a KeyValue`;
}
