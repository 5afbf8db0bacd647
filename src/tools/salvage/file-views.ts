import { basename } from 'node:path';
import type { FileHandle, Fs } from '../../base/platform/files/fs.js';
import { LMDB_PAGE_BYTES } from '../../storage/backend/lmdb-page.js';
import { decodeMetaPage } from '../../storage/bbolt/meta.js';
import { PAGE_BYTES } from '../../storage/bbolt/page.js';

/** A truncated file is taken to have had at most this many bytes. */
const MAX_FILE_BYTES = 2 ** 40;

/** The first bytes of a damaged file may not tell its format. */
export function hasLmdbName(path: string): boolean {
  return basename(path).includes('.lmdb');
}

/**
 * Returns ways to read a damaged database, each as a file system for reading `path`. Both formats
 * keep the commit before the last one, each with a meta page of its own, and a write that a power
 * cut has torn spares that commit. The first view has both meta pages, and the others one each. In
 * all of them, the part that was cut off a bbolt file reads as zeros.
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
    const bytes = Math.max(await file.size(), Math.min(MAX_FILE_BYTES, Math.max(...lengths)));
    const heads = [pages, ...pages.map((page) => [page, page])];
    return heads.map((head) => viewOf(fs, path, Buffer.concat(head), bytes));
  } finally {
    await file.close();
  }
}

function viewOf(fs: Fs, path: string, head: Buffer, bytes: number): Fs {
  const open: Fs['open'] = async (opened, options) => {
    const file = await fs.open(opened, options);
    return opened === path ? viewedFile(file, head, bytes) : file;
  };
  return Object.assign(Object.create(fs) as Fs, { open, stat: (each: string) => fs.stat(each) });
}

function viewedFile(file: FileHandle, head: Buffer, bytes: number): FileHandle {
  const refuse = () => Promise.reject(new Error(`${file.path} was opened for reading`));
  return {
    path: file.path,
    async read(position, length) {
      const wanted = Math.max(0, Math.min(length, bytes - position));
      const found = await file.read(position, wanted);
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
