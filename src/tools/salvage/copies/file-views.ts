import { basename } from 'node:path';
import type { FileHandle, Fs } from '../../../base/platform/files/fs.js';
import { withOpenFile } from '../../../base/platform/files/whole-file.js';
import { LMDB_PAGE_BYTES } from '../../../storage/backend/lmdb-page.js';
import { decodeMetaPage, encodeMetaPage } from '../../../storage/bbolt/meta.js';
import { decodePageHeader, PAGE_BYTES, PAGE_HEADER_BYTES } from '../../../storage/bbolt/page.js';
import { META } from '../../../storage/mvcc/meta-rows.js';
import { isRevisionKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import type { DatabaseView } from '../../../storage/offline/database.js';
import { scanLeaves } from '../../files/database/scan-keys.js';
import { isSoundKeyRow, lastPutIn } from '../../replay/examination/sound-pages.js';

/*
 * A bbolt or LMDB file never overwrites the pages of its last commit, so it often still holds
 * earlier commits, and a copy of a running member may hold later ones. The two meta pages at the
 * start of the file say which commit a reader sees. This file makes read-only views of a database
 * file in which the meta pages are replaced, so that the ordinary readers show another commit.
 */

/** A truncated file is taken to have had at most this many bytes. */
const MAX_FILE_BYTES = 2 ** 40;
/**
 * In a truncated file, the header of the last page is searched at most this many bytes before the
 * end. A page with a large value spans many blocks, and only the first has a header.
 */
const MAX_SEARCHED_BYTES = 64 * 1024 * 1024;

/** A search returns at most this many commits, because examining each may read the whole file. */
const MAX_FOUND_COMMITS = 3;

/** Tells an LMDB file from a bbolt file by its name, because its first bytes may be damaged. */
export function hasLmdbName(path: string): boolean {
  return basename(path).includes('.lmdb');
}

/** The ways to read a database file, each of which shows one commit. */
export interface CommitViews {
  /**
   * The commits that the meta pages name: the last one, and the one before, which survives a torn
   * write of the last.
   */
  readonly named: readonly DatabaseView[];
  /** Whether a meta page of bbolt can be read. */
  readonly hasMetaPage: boolean;
  /**
   * Searches a bbolt file for its newest commits. The meta pages may be lost, or, in a copy of a
   * running member, older than the other pages.
   * @param lastIndex the last entry of the log. A commit that claims later entries is a leftover
   *   from before a restore, and is ignored
   */
  search(lastIndex: number): Promise<FoundCommits>;
}

interface FoundCommits {
  readonly views: readonly DatabaseView[];
  /** The highest revision of a put on any page of the file; 0 if there is none. */
  readonly lastPut: number;
}

/**
 * Opens the views of a database file. If a bbolt file is truncated, the missing part reads as zeros
 * in all views, and so does the page in which the file ends. Readers then find damaged pages there,
 * and can still read the others.
 * @throws ErrnoException
 */
export async function commitViews(fs: Fs, path: string): Promise<CommitViews> {
  const isLmdb = hasLmdbName(path);
  return withOpenFile(fs, path, { read: true }, async (file) => {
    const first = isLmdb ? '' : decodeMetaPage(await file.read(0, PAGE_BYTES), 0);
    const usual = isLmdb ? LMDB_PAGE_BYTES : PAGE_BYTES;
    const pageBytes = typeof first === 'string' ? usual : first.pageBytes;
    const pages = [await file.read(0, pageBytes), await file.read(pageBytes, pageBytes)];
    const metas = pages
      .map((page) => decodeMetaPage(page, 0))
      .filter((meta) => typeof meta !== 'string');
    const lengths = metas.map((meta) => meta.highWaterMark * meta.pageBytes);
    const size = await file.size();
    const bytes = Math.max(size, Math.min(MAX_FILE_BYTES, Math.max(...lengths)));
    const whole = bytes > size ? await endOfWholePages(file, size, pageBytes) : size;
    const [one, other] = metas;
    const older =
      one && other ? [pages[one.transaction < other.transaction ? 0 : 1] as Buffer] : [];
    const view = (head: Buffer[]) => ({
      path,
      fs: viewOf(fs, path, Buffer.concat(head), { whole, bytes }),
    });
    const commit = (meta: Buffer) => view([meta, meta]);
    const shape = { pageBytes, highWaterMark: Math.floor(bytes / pageBytes) };
    return {
      named: [view(pages), ...(isLmdb ? pages : older).map(commit)],
      hasMetaPage: metas.length > 0,
      async search(lastIndex) {
        if (isLmdb) return { views: [], lastPut: 0 };
        const { roots, lastPut } = await newestRoots(fs, path, lastIndex);
        return { views: roots.map((root) => commit(metaPage(root, shape))), lastPut };
      },
    };
  });
}

/**
 * Scans all pages of a bbolt file. Returns the root pages of the newest commits, and the highest
 * revision of a put on any page.
 *
 * A root page lists the buckets by name, so it is recognized by its first name, `alarm`. The bucket
 * `meta` is so small that bbolt stores it inside the root page. Its row `consistent_index` has the
 * index of the commit's last log entry, by which the commits are sorted.
 */
async function newestRoots(fs: Fs, path: string, lastIndex: number) {
  let lastPut = 0;
  const roots: { page: number; index: number }[] = [];
  for await (const leaf of scanLeaves(fs, path, 'bbolt')) {
    const rows = 'rows' in leaf ? leaf.rows : [];
    const later = rows.filter(([key]) => isRevisionKey(key) && mainRevisionOf(key) > lastPut);
    // Checking a row decodes it, so only the last sound row of a page is looked for.
    const last = later.findLast((row) => lastPutIn([row]) > 0 && isSoundKeyRow(row));
    if (last !== undefined) lastPut = mainRevisionOf(last[0]);
    if (rows[0]?.[0].toString() !== 'alarm') continue;
    const meta = rows.find(([key]) => key.toString() === 'meta')?.[1];
    const at = meta?.indexOf(META.appliedIndex.key) ?? -1;
    const start = at + META.appliedIndex.key.length;
    if (meta === undefined || at < 0 || start + 8 > meta.length) continue;
    const index = META.appliedIndex.decode(meta.subarray(start));
    if (index <= lastIndex) roots.push({ page: leaf.page, index });
  }
  roots.sort((a, b) => b.index - a.index);
  return { roots: roots.slice(0, MAX_FOUND_COMMITS).map(({ page }) => page), lastPut };
}

function metaPage(root: number, shape: { pageBytes: number; highWaterMark: number }): Buffer {
  const page = Buffer.alloc(shape.pageBytes);
  encodeMetaPage(page, 0, 0, { ...shape, root, freelist: undefined, transaction: 2n });
  return page;
}

/**
 * Returns the offset at which the complete pages of a truncated file end. The incomplete last page
 * must be hidden as a whole: bbolt has no checksums, so a value whose missing part was filled with
 * zeros would pass for sound.
 */
async function endOfWholePages(file: FileHandle, size: number, pageBytes: number): Promise<number> {
  const end = size - (size % pageBytes);
  const lowest = Math.max(2 * pageBytes, end - MAX_SEARCHED_BYTES);
  for (let offset = end - pageBytes; offset >= lowest; offset -= pageBytes) {
    const { id, overflow } = decodePageHeader(await file.read(offset, PAGE_HEADER_BYTES), 0);
    if (id * pageBytes === offset) return offset + (overflow + 1) * pageBytes > size ? offset : end;
  }
  return end;
}

/**
 * A view has `bytes` bytes. The first `whole` of them come from the file, and the others are zeros.
 */
interface Extent {
  readonly whole: number;
  readonly bytes: number;
}

/**
 * Returns a file system in which the file at `path` begins with `head`, and has the given extent.
 */
function viewOf(fs: Fs, path: string, head: Buffer, extent: Extent): Fs {
  const open: Fs['open'] = async (opened, options) => {
    const file = await fs.open(opened, options);
    return opened === path ? viewedFile(file, head, extent) : file;
  };
  return Object.assign(Object.create(fs) as Fs, { open, stat: (each: string) => fs.stat(each) });
}

function viewedFile(file: FileHandle, head: Buffer, { whole, bytes }: Extent): FileHandle {
  const refuse = () => Promise.reject(new Error(`${file.path} was opened for reading`));
  return {
    path: file.path,
    async read(position, length, memory) {
      const wanted = Math.max(0, Math.min(length, bytes - position));
      const found = await file.read(
        position,
        Math.max(0, Math.min(wanted, whole - position)),
        memory,
      );
      const result = found.length === wanted ? found : Buffer.concat([found], wanted);
      if (position < head.length) head.copy(result, 0, position);
      return result;
    },
    // This fast path reads only bytes that the view leaves unchanged. For the replaced meta pages
    // and the added zeros it returns too few bytes, and the caller then falls back to `read`.
    readSync: (position, memory) => {
      const length = position < head.length ? 0 : Math.max(0, whole - position);
      return file.readSync?.(position, memory.subarray(0, length)) ?? memory.subarray(0, 0);
    },
    size: async () => bytes,
    close: () => file.close(),
    write: refuse,
    datasync: refuse,
    sync: refuse,
    truncate: refuse,
  };
}
