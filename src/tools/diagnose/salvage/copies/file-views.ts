import { basename } from 'node:path';
import type { FileHandle, Fs } from '../../../../base/platform/files/fs.js';
import { LMDB_PAGE_BYTES } from '../../../../storage/backend/lmdb-page.js';
import { decodeMetaPage, encodeMetaPage } from '../../../../storage/bbolt/meta.js';
import { decodePageHeader, PAGE_BYTES, PAGE_HEADER_BYTES } from '../../../../storage/bbolt/page.js';
import { scanLeaves } from '../../../files/database/scan-keys.js';
import type { DatabaseView } from '../../../replay/state/replayed-file.js';

/** A truncated file is taken to have had at most this many bytes. */
const MAX_FILE_BYTES = 2 ** 40;
/** The header of the page that a cut has hit is searched this far before the cut. */
const MAX_SEARCHED_BYTES = 64 * 1024 * 1024;

/** Each commit that a search finds may cost a pass over the file. */
const MAX_FOUND_COMMITS = 3;

const INDEX_NAME = 'consistent_index';

/** The first bytes of a damaged file may not tell its format. */
export function hasLmdbName(path: string): boolean {
  return basename(path).includes('.lmdb');
}

/** The ways to read a database file, each of which shows one commit. */
export interface CommitViews {
  /** What the meta pages name: the last commit, and the one before, which a torn write spares. */
  readonly named: readonly DatabaseView[];
  /**
   * Searches a bbolt file for its newest commits. The meta pages may be lost, or, in a copy of a
   * running member, older than the other pages.
   * @param lastIndex a commit that claims later entries is left from before a restore
   */
  search(lastIndex: number): Promise<readonly DatabaseView[]>;
}

/**
 * In all views, the part that was cut off a bbolt file reads as zeros, and so does the page that
 * the cut has hit.
 * @throws ErrnoException
 */
export async function commitViews(fs: Fs, path: string): Promise<CommitViews> {
  const isLmdb = hasLmdbName(path);
  const file = await fs.open(path, { read: true });
  try {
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
      search: async (lastIndex) =>
        isLmdb
          ? []
          : (await newestRoots(fs, path, lastIndex)).map((root) => commit(metaPage(root, shape))),
    };
  } finally {
    await file.close();
  }
}

/**
 * Each commit writes a new list of the buckets, which contains the small bucket `meta` with the
 * index of the last entry. Returns the pages of the newest lists.
 */
async function newestRoots(fs: Fs, path: string, lastIndex: number): Promise<number[]> {
  const roots: { page: number; index: number }[] = [];
  for await (const leaf of scanLeaves(fs, path, 'bbolt')) {
    const rows = 'rows' in leaf ? leaf.rows : [];
    if (rows[0]?.[0].toString() !== 'alarm') continue;
    const meta = rows.find(([key]) => key.toString() === 'meta')?.[1];
    const at = meta?.indexOf(INDEX_NAME) ?? -1;
    const start = at + INDEX_NAME.length;
    if (meta === undefined || at < 0 || start + 8 > meta.length) continue;
    const index = Number(meta.readBigUInt64BE(start));
    if (index <= lastIndex) roots.push({ page: leaf.page, index });
  }
  roots.sort((a, b) => b.index - a.index);
  return roots.slice(0, MAX_FOUND_COMMITS).map(({ page }) => page);
}

function metaPage(root: number, shape: { pageBytes: number; highWaterMark: number }): Buffer {
  const page = Buffer.alloc(shape.pageBytes);
  encodeMetaPage(page, 0, 0, { ...shape, root, freelist: undefined, transaction: 2n });
  return page;
}

/**
 * Returns where the page begins that is incomplete in a file of this size. bbolt has no checksums,
 * so a value that ended in zeros would pass for sound.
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

/** The length of a view, and of its part that comes from the file. */
interface Extent {
  readonly whole: number;
  readonly bytes: number;
}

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
    // A reader falls back on `read` for what this leaves out.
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
