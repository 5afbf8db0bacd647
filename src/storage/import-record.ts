import { FINGERPRINT_KEY } from './entry-fingerprint.js';

/*
 * Rows that come from a database of etcd get their checksums at the import. These prove that a row
 * has not changed since, but not that it was right. So the database records what was known then,
 * because the WAL that showed it will be purged.
 *
 * The record is a row, so it ends with the database, and goes along with each copy of the file.
 */

/** The key of the row in the bucket `meta`. Its value is an {@link ImportRecord} as JSON. */
export const IMPORT_RECORD_KEY = Buffer.from('etcdkitImport');

export interface ImportRecord {
  /**
   * Checksums prove only the rows after this revision: 1 if they prove all keys, and 0 if they also
   * prove the leases, users and roles.
   */
  readonly provedAfter: number;
  readonly mismatch?: RecordedMismatch | undefined;
}

/** A proven difference between the imported database and its WAL. */
export interface RecordedMismatch {
  /** A phrase about the database. */
  readonly reason: string;
  /** Whether it had skipped or repeated entries, and did not just have wrong bytes. */
  readonly hasDiverged: boolean;
  /** The first entry of the WAL at that time. */
  readonly firstIndex: number;
}

export function encodeImportRecord(record: ImportRecord): Buffer {
  return Buffer.from(JSON.stringify(record));
}

export function decodeImportRecord(row: Buffer | undefined): ImportRecord | undefined {
  return row && (JSON.parse(row.toString()) as ImportRecord);
}

/**
 * Whether a row of the bucket `meta` describes this file, and not the replicated state. Snapshots,
 * exports, hashes and the tools leave such rows out.
 */
export function isLocalRow(key: Buffer): boolean {
  return key.equals(FINGERPRINT_KEY) || key.equals(IMPORT_RECORD_KEY);
}
