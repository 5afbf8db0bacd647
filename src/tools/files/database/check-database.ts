import { crc32c } from '../../../base/crc32c.js';
import { PageUse } from '../../../storage/bbolt/page-use.js';
import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import {
  type Database,
  type PageVisit,
  pageGroup,
  type Row,
} from '../../../storage/offline/database.js';
import { DatabaseRowError } from '../../../storage/offline/row-error.js';
import { type DecodedRow, decodeRow } from './decode-row.js';
import { pageProgress } from './file-hash.js';

/** Pages 0 and 1 hold metadata and belong to no tree. */
const META_PAGES = 2;

/** The name and the size of a bucket. */
interface BucketSummary {
  readonly name: string;
  readonly rows: number;
  /** Total length of keys and values. */
  readonly bytes: number;
}

/** The result of checking an undamaged database. */
export interface CheckedDatabase {
  readonly buckets: readonly BucketSummary[];
  /** Number of pages in use. */
  readonly usedPages: number;
  /** CRC-32C over all bucket names and all rows. */
  readonly hash: number;
  /** Main revision of the last row in the bucket `key`; 0 if the bucket is empty. */
  readonly revision: number;
}

export interface CheckOptions {
  /** Whether to decode every row too. Default: true. */
  readonly decodesRows?: boolean;
  readonly onProgress?: ((read: number, total: number) => void) | undefined;
}

/**
 * Reads every used page and every row. Checks bounds, page types and key order. Also checks that no
 * page is used twice and that each row is valid for its bucket.
 * @throws DatabaseDamage, DatabaseRowError for the first fault
 */
export async function checkDatabase(
  database: Database,
  { decodesRows = true, onProgress }: CheckOptions = {},
): Promise<CheckedDatabase> {
  const use = new PageUse(database.pageCount);
  const progress = pageProgress(database, onProgress);
  let usedPages = META_PAGES;
  let page = 0;
  const visit: PageVisit = (first, count, kind) => {
    usedPages += count;
    if (kind !== 'value') page = first;
    use.visit(pageGroup(database, first, count));
    progress?.(first, count);
  };
  const buckets: BucketSummary[] = [];
  let hash = 0;
  let revision = 0;
  for await (const bucket of database.buckets({ visit })) {
    hash = crc32c(Buffer.from(bucket.name, 'latin1'), hash);
    const summary = { name: bucket.name, rows: 0, bytes: 0 };
    for await (const rows of bucket.rows({ visit, reuses: true, blocks: true })) {
      for (const row of rows) {
        hash = crc32c(row[1], crc32c(row[0], hash));
        summary.rows++;
        summary.bytes += row[0].length + row[1].length;
        if (decodesRows) checkRow(database, bucket.name, row, page);
      }
      const last = rows.at(-1);
      if (bucket.name === 'key' && last !== undefined) revision = mainRevisionOf(last[0]);
    }
    buckets.push(summary);
  }
  await database.checkFreePages(use);
  return { buckets, usedPages, hash, revision };
}

/** @throws DatabaseRowError */
function checkRow({ path, pageBytes }: Database, bucket: string, row: Row, page: number): void {
  let problem: string | undefined;
  try {
    problem = contradiction(decodeRow(path, bucket, row), row);
  } catch (error) {
    if (!(error instanceof DatabaseRowError)) throw error;
    problem = error.reason;
  }
  if (problem === undefined) return;
  const place = { page, offset: page * pageBytes };
  throw new DatabaseRowError(path, bucket, row[0], problem, place);
}

/**
 * In the buckets `key`, `lease`, `authRoles` and `authUsers`, the value of a row repeats what its
 * key says: the revision, the lease id or the name. A difference therefore reveals damage. Returns
 * a description of the difference, or undefined if there is none.
 */
function contradiction(row: DecodedRow, [key, value]: Row): string | undefined {
  switch (row.kind) {
    case 'key': {
      const { modRevision } = row.keyValue;
      // `snapshot restore --bump-revision` adds a row with an empty value, only to raise the
      // revision.
      const isRight = row.isTombstone || value.length === 0 || modRevision === row.main;
      return isRight ? undefined : `its value has revision ${modRevision}`;
    }
    case 'lease': {
      const isRight = key.length === 8 && key.readBigInt64BE(0) === row.lease.ID;
      return isRight ? undefined : `its value contains lease ${row.lease.ID}`;
    }
    case 'role':
      return row.role.name.equals(key) ? undefined : `its value contains role ${row.role.name}`;
    case 'user':
      return row.user.name.equals(key) ? undefined : `its value contains user ${row.user.name}`;
    default:
      return undefined;
  }
}
