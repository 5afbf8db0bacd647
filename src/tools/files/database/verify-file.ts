import type { Fs } from '../../../base/platform/files/fs.js';
import { LMDB_PAGE_BYTES } from '../../../storage/backend/lmdb-page.js';
import { isRevisionKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import {
  type Database,
  type DatabaseBucket,
  isDatabaseDamage,
} from '../../../storage/offline/database.js';
import { DatabaseRowError } from '../../../storage/offline/row-error.js';
import { SnapshotChecksumError } from '../../../storage/snap/snapshot-checksum.js';
import { type CheckedDatabase, checkDatabase } from './check-database.js';
import { readDatabase, withDatabase } from './database.js';
import { decodeRow } from './decode-row.js';
import { scanLeaves } from './scan-keys.js';

/*
 * Finds the first damaged page or row in a database file or a snapshot, and can then work out how
 * much of the file is still readable. A file can be damaged although all of it is readable, so a
 * command that judges one asks `replay/examination/file-verdict.ts`.
 */

/** The location of the first damage. */
export interface DamageSite {
  /** Offset in the file; undefined if the damage has no single location. */
  readonly offset: number | undefined;
  readonly page: number | undefined;
  /**
   * The damaged row, with its key in hexadecimal; undefined if the damage is not confined to a row.
   */
  readonly row: { readonly bucket: string; readonly key: string } | undefined;
  readonly reason: string;
}

/** The readable part of a bucket. */
export interface ReadableBucket {
  readonly name: string;
  /** Whether all rows can be read and decoded. */
  readonly isWhole: boolean;
  /** Number of rows before the first damaged one. */
  readonly rows: number;
  /** Main revision of the last readable row; only set for the bucket `key`. */
  readonly upToRevision: number | undefined;
}

/** The readable parts of a damaged file. */
interface Salvage {
  /** The buckets that can be found, sorted by name. */
  readonly buckets: readonly ReadableBucket[];
  /**
   * Number of rows of the bucket `key` found on any leaf, including leaves that are no longer part
   * of the tree. `scan-keys` prints these rows.
   */
  readonly scannedKeyRows: number;
  /** Highest main revision among the scanned rows. */
  readonly scannedRevision: number;
}

/** @typeParam Details what is known about a damaged file, besides its first damage */
export type FileCheck<Details = unknown> =
  | { readonly isSound: true; readonly kind: Database['kind']; readonly checked: CheckedDatabase }
  | ({ readonly isSound: false; readonly damage: DamageSite } & Details);

export type VerifiedFile = FileCheck<{ readonly salvage: Salvage }>;

export type VerifyProgress = (read: number, total: number) => void;

/**
 * Checks every page and row up to the first damage and, for a snapshot, the hash at its end.
 * @throws DatabaseNotFoundError, DatabaseChangedError, ErrnoException
 */
export async function checkFile(
  fs: Fs,
  path: string,
  onProgress?: VerifyProgress,
): Promise<FileCheck> {
  let pageBytes = LMDB_PAGE_BYTES;
  try {
    return await readDatabase(fs, path, async (database) => {
      pageBytes = database.pageBytes;
      const checked = await checkDatabase(database, { onProgress });
      return { isSound: true, kind: database.kind, checked };
    });
  } catch (error) {
    const damage = damageOf(error, pageBytes);
    if (damage === undefined) throw error;
    return { isSound: false, damage };
  }
}

/** Returns a phrase such as `is damaged: ...`, or undefined if all pages and rows are sound. */
export function damageText(verdict: FileCheck): string | undefined {
  if (verdict.isSound) return undefined;
  const { offset, reason } = verdict.damage;
  return `is damaged${offset === undefined ? '' : ` at offset ${offset}`}: ${reason}`;
}

function damageOf(error: unknown, pageBytes: number): DamageSite | undefined {
  if (isDatabaseDamage(error)) {
    const { offset, reason } = error;
    return { offset, page: Math.floor(offset / pageBytes), row: undefined, reason };
  }
  if (error instanceof DatabaseRowError) {
    const { place, bucket, rowKey, reason } = error;
    const row = { bucket, key: rowKey };
    return { offset: place?.offset, page: place?.page, row, reason };
  }
  if (error instanceof SnapshotChecksumError) {
    return { offset: undefined, page: undefined, row: undefined, reason: error.reason };
  }
  return undefined;
}

/** Determines what can be read in a damaged file. */
export async function withReadableParts(
  fs: Fs,
  path: string,
  check: FileCheck,
): Promise<VerifiedFile> {
  if (check.isSound) return check;
  const scanned = await scan(fs, path);
  const buckets: ReadableBucket[] = [];
  await untilDamage(async () => {
    await withDatabase(fs, path, async (database) => {
      for await (const bucket of database.buckets()) buckets.push(await readable(database, bucket));
    });
  });
  return { ...check, salvage: { buckets, ...scanned } };
}

async function readable(database: Database, bucket: DatabaseBucket): Promise<ReadableBucket> {
  let rows = 0;
  let upToRevision: number | undefined;
  const isWhole = await untilDamage(async () => {
    for await (const batch of bucket.rows()) {
      for (const row of batch) {
        decodeRow(database.path, bucket.name, row);
        rows++;
        if (bucket.name === 'key') upToRevision = mainRevisionOf(row[0]);
      }
    }
  });
  return { name: bucket.name, isWhole, rows, upToRevision };
}

async function scan(
  fs: Fs,
  path: string,
): Promise<Pick<Salvage, 'scannedKeyRows' | 'scannedRevision'>> {
  let scannedKeyRows = 0;
  let scannedRevision = 0;
  await untilDamage(async () => {
    for await (const leaf of scanLeaves(fs, path)) {
      for (const [key] of 'rows' in leaf ? leaf.rows : []) {
        if (!isRevisionKey(key)) continue;
        scannedKeyRows++;
        scannedRevision = Math.max(scannedRevision, mainRevisionOf(key));
      }
    }
  });
  return { scannedKeyRows, scannedRevision };
}

/** Runs `work`. Returns false if `work` encountered damage. */
async function untilDamage(work: () => Promise<void>): Promise<boolean> {
  try {
    await work();
    return true;
  } catch (error) {
    if (damageOf(error, LMDB_PAGE_BYTES) === undefined) throw error;
    return false;
  }
}
