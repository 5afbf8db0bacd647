import { basename } from 'node:path';
import type { FileHandle, Fs } from '../../../base/platform/files/fs.js';
import { LMDB_PAGE_BYTES } from '../../../storage/backend/lmdb-page.js';
import { decodeMetaPage } from '../../../storage/bbolt/meta.js';
import { decodePageHeader, PAGE_BYTES, PAGE_HEADER_BYTES } from '../../../storage/bbolt/page.js';

/** A truncated file is taken to have had at most this many bytes. */
const MAX_FILE_BYTES = 2 ** 40;
/** The header of the page that a cut has hit is searched this far before the cut. */
const MAX_SEARCHED_BYTES = 64 * 1024 * 1024;

/** The first bytes of a damaged file may not tell its format. */
export function hasLmdbName(path: string): boolean {
  return basename(path).includes('.lmdb');
}

/**
 * Returns ways to read a damaged database, each as a file system for reading `path`. Both formats
 * keep the commit before the last one, each with a meta page of its own, and a write that a power
 * cut has torn spares that commit. The first view has both meta pages, and the others one each. In
 * all of them, the part that was cut off a bbolt file reads as zeros, and so does the page that
 * the cut has hit.
 * @throws ErrnoException
 */
export async function commitViews(fs: Fs, path: string): Promise<readonly Fs[]> {
  const isLmdb = hasLmdbName(path);
  const file = await fs.open(path, { read: true });
  try {
    const first = isLmdb ? '' : decodeMetaPage(await file.read(0, PAGE_BYTES), 0);
    const usual = isLmdb ? LMDB_PAGE_BYTES : PAGE_BYTES;
    const pageBytes = typeof first === 'string' ? usual : first.pageBytes;
    const pages = [await file.read(0, pageBytes), await file.read(pageBytes, pageBytes)];
    const lengths = pages.map((page) => {
      const meta = decodeMetaPage(page, 0);
      return typeof meta === 'string' ? 0 : meta.highWaterMark * meta.pageBytes;
    });
    const size = await file.size();
    const bytes = Math.max(size, Math.min(MAX_FILE_BYTES, Math.max(...lengths)));
    const whole = bytes > size ? await endOfWholePages(file, size, pageBytes) : size;
    const heads = [pages, ...pages.map((page) => [page, page])];
    return heads.map((head) => viewOf(fs, path, Buffer.concat(head), { whole, bytes }));
  } finally {
    await file.close();
  }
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
    async read(position, length) {
      const wanted = Math.max(0, Math.min(length, bytes - position));
      const found = await file.read(position, Math.max(0, Math.min(wanted, whole - position)));
      const result = found.length === wanted ? found : Buffer.concat([found], wanted);
      if (position < head.length) head.copy(result, 0, position);
      return result;
    },
    size: async () => bytes,
    close: () => file.close(),
    write: refuse,
    datasync: refuse,
    sync: refuse,
    truncate: refuse,
  };
}
