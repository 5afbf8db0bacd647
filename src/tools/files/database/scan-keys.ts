import type { FileHandle, Fs } from '../../../base/platform/files/fs.js';
import { BUCKETS, type Row } from '../../../storage/backend/backend.js';
import { RECORD_KEY } from '../../../storage/backend/format-record.js';
import {
  decodeLmdbLeaf,
  flagsOf,
  LMDB_PAGE_BYTES,
  LmdbFileError,
  LmdbPageKind,
  looksLikeLmdb,
  META_PAGES,
  type OverflowValue,
  overflowPagesOf,
  PAGE_HEADER_BYTES,
} from '../../../storage/backend/lmdb-page.js';
import { isSoundRow, withoutChecksum } from '../../../storage/backend/row-checksum.js';
import { wrongChecksum } from '../../../storage/backend/row-damage.js';
import { BboltError } from '../../../storage/bbolt/bbolt-error.js';
import { decodeLeaf } from '../../../storage/bbolt/leaf.js';
import { decodeMetaPage } from '../../../storage/bbolt/meta.js';
import { decodePageHeader, PAGE_BYTES, PageKind } from '../../../storage/bbolt/page.js';
import { FileWindows } from '../../../storage/file-windows.js';
import { isRevisionKey } from '../../../storage/mvcc/revision-key.js';
import type { Database } from '../../../storage/offline/database.js';
import { databasePath } from './database.js';

export { isRevisionKey };

const WINDOW_BYTES = 256 * 1024;
/** Maximum size in bytes of a run of pages that is read at once. */
const MAX_GROUP_BYTES = 1024 * 1024 * 1024;

/**
 * Rows in older LMDB files of etcdkit (format 1) have no checksums. A file is taken for one of
 * those if none of this many rows at its start has a valid checksum.
 */
const FORMAT_SAMPLE_ROWS = 256;

const BUCKET_NAMES: ReadonlySet<string> = new Set([...BUCKETS, 'test']);

/**
 * Returns whether a key is the name of a bucket. A leaf with such a key belongs to the list of
 * buckets.
 */
export function isBucketName(key: Buffer): boolean {
  return BUCKET_NAMES.has(key.toString('latin1'));
}

/** A leaf, or a page that cannot be read. */
export type ScannedPage =
  | { readonly page: number; readonly rows: readonly Row[] }
  | { readonly page: number; readonly problem: string };

/**
 * Reads a database file page by page and yields every leaf, including leaves that are no longer
 * part of a tree. This finds the surviving rows of a damaged file, and deleted rows that were not
 * overwritten. In an LMDB file, only the rows of the bucket `key` are found, and a row that does
 * not match its checksum is reported as a problem. Rows are valid until the next leaf is requested.
 * @param kind the file's format, if the caller knows it. The scan then works even if the first
 *   pages, which normally tell the format and the size, are damaged.
 * @throws BboltError if the first page of a bbolt file is damaged
 * @throws ErrnoException, and any error from `databasePath`
 */
export async function* scanLeaves(
  fs: Fs,
  path: string,
  kind?: Database['kind'],
): AsyncGenerator<ScannedPage> {
  const file = await fs.open(await databasePath(fs, path), { read: true });
  try {
    const head = await file.read(0, PAGE_BYTES);
    if (kind === 'lmdb' || looksLikeLmdb(head)) return yield* scanLmdb(file);
    const meta = decodeMetaPage(head, 0);
    if (kind === undefined) {
      if (typeof meta === 'string') throw new BboltError({ file: file.path, offset: 0 }, meta);
      return yield* scanBbolt(file, meta.pageBytes, meta.highWaterMark);
    }
    const pageBytes = typeof meta === 'string' ? PAGE_BYTES : meta.pageBytes;
    yield* scanBbolt(file, pageBytes, Math.floor((await file.size()) / pageBytes));
  } finally {
    await file.close();
  }
}

async function* scanBbolt(
  file: FileHandle,
  pageBytes: number,
  highWaterMark: number,
): AsyncGenerator<ScannedPage> {
  const windows = new FileWindows(file, Math.max(WINDOW_BYTES, pageBytes), { reuses: true });
  let next = 2;
  while (next < highWaterMark) {
    const page = next++;
    const offset = page * pageBytes;
    const first = await windows.read(offset, pageBytes);
    if (first.length < pageBytes) return yield { page, problem: 'the file ends before this page' };
    const { id, flags, overflow } = decodePageHeader(first, 0);
    if (flags !== PageKind.leaf && flags !== PageKind.branch) continue;
    const bytes = (overflow + 1) * pageBytes;
    if (id !== page || page + overflow >= highWaterMark || bytes > MAX_GROUP_BYTES) {
      yield {
        page,
        problem: `its header says that it is page ${id} with ${overflow} overflow pages`,
      };
      continue;
    }
    next += overflow;
    if (flags === PageKind.branch) continue;
    const cached = windows.peek(offset, bytes);
    const whole = cached?.length === bytes ? cached : await file.read(offset, bytes);
    try {
      const elements = decodeLeaf(whole, { file: file.path, offset });
      yield { page, rows: elements.map(({ key, value }): Row => [key, value]) };
    } catch (error) {
      if (!(error instanceof BboltError)) throw error;
      yield { page, problem: error.reason };
      // A damaged overflow count may cover unrelated pages, so do not skip those pages.
      next = page + 1;
    }
  }
}

async function* scanLmdb(file: FileHandle): AsyncGenerator<ScannedPage> {
  const isChecked = await hasChecksums(file);
  for await (const leaf of storedLeaves(file)) {
    if (!isChecked || 'problem' in leaf) {
      yield leaf;
      continue;
    }
    const { page } = leaf;
    const rows: Row[] = [];
    for (const [key, stored] of leaf.rows) {
      if (!isRevisionKey(key)) continue;
      if (isSoundRow('key', key, stored)) rows.push([key, withoutChecksum(stored)]);
      else yield { page, problem: wrongChecksum('key', key, stored) };
    }
    yield { page, rows };
  }
}

/**
 * Whether the rows of an LMDB file end with checksums. This looks at the rows themselves, because
 * the list of tables, which leads to the stored format number, may be the damaged part.
 */
async function hasChecksums(file: FileHandle): Promise<boolean> {
  let unchecked = 0;
  for await (const leaf of storedLeaves(file)) {
    for (const [key, stored] of 'rows' in leaf ? leaf.rows : []) {
      if (key.equals(RECORD_KEY) || isSoundRow('key', key, stored)) return true;
      if (++unchecked >= FORMAT_SAMPLE_ROWS) return false;
    }
  }
  return false;
}

/**
 * Yields the leaves of an LMDB file, with the values as they are stored, including any checksum.
 */
async function* storedLeaves(file: FileHandle): AsyncGenerator<ScannedPage> {
  const pageCount = Math.floor((await file.size()) / LMDB_PAGE_BYTES);
  const windows = new FileWindows(file, WINDOW_BYTES);
  let next = META_PAGES;
  while (next < pageCount) {
    const page = next++;
    const bytes = await windows.read(page * LMDB_PAGE_BYTES, LMDB_PAGE_BYTES);
    const flags = flagsOf(bytes);
    if ((flags & LmdbPageKind.overflow) !== 0) next += Math.max(0, overflowPagesOf(bytes) - 1);
    if (flags !== LmdbPageKind.leaf) continue;
    try {
      yield { page, rows: await leafRows(file, page, bytes, pageCount) };
    } catch (error) {
      if (!(error instanceof LmdbFileError)) throw error;
      yield { page, problem: error.reason };
    }
  }
}

/**
 * Returns the rows of a leaf that belong to the bucket `key`, which are recognized by having a
 * revision as their key, and the row that states the file's format. Leaves out a row if its value
 * lies beyond the end of the file.
 */
async function leafRows(
  file: FileHandle,
  number: number,
  bytes: Buffer,
  pageCount: number,
): Promise<Row[]> {
  const rows: Row[] = [];
  for (const { key, value, kind } of decodeLmdbLeaf({ file: file.path, number, bytes })) {
    if (!isRevisionKey(key) && !key.equals(RECORD_KEY)) continue;
    if (kind === 'value') rows.push([key, value as Buffer]);
    if (kind !== 'overflow') continue;
    const { first, pages, bytes: length } = value as OverflowValue;
    if (first + pages > pageCount || length > MAX_GROUP_BYTES) continue;
    rows.push([key, await file.read(first * LMDB_PAGE_BYTES + PAGE_HEADER_BYTES, length)]);
  }
  return rows;
}
