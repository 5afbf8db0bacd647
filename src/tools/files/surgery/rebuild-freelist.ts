import type { FileHandle, Fs } from '../../../base/platform/files/fs.js';
import { encodeMetaPage } from '../../../storage/bbolt/meta.js';
import {
  encodePageHeader,
  HUGE_COUNT,
  PAGE_HEADER_BYTES,
  PageKind,
  writeU64,
} from '../../../storage/bbolt/page.js';
import { usedPages } from '../bbolt/check-pages.js';
import { type BboltFile, readBboltFile } from '../bbolt/read-bbolt.js';

/** Length of a page number in a freelist. */
const ID_BYTES = 8;

/**
 * `bbolt surgery freelist rebuild`: finds the unused pages of a file that has no stored list of
 * them (a freelist), and stores a new list. A bbolt file begins with two meta pages, which
 * transactions overwrite in turn. As a transaction would, this records the list in the older one.
 * @param file the same file as `path`, open for writing
 * @throws BboltError if a tree is damaged, because the free pages are then unknown
 */
export async function rebuildFreelist(fs: Fs, path: string, file: FileHandle): Promise<void> {
  await readBboltFile(fs, path, async (source) => {
    const { pageBytes, pageCount, root } = source;
    const free = await freePages(source);
    // If the count does not fit into the page's header, it is stored as an additional first entry.
    const isHuge = free.length >= HUGE_COUNT;
    const listBytes = PAGE_HEADER_BYTES + ID_BYTES * (free.length + (isHuge ? 1 : 0));
    const pages = Math.floor(listBytes / pageBytes) + 1;
    // The list itself goes into free pages if enough of them are adjacent, else to the end of the
    // file.
    const at = firstRun(free, pages);
    const freelist = at === undefined ? pageCount : (free[at] as number);
    if (at !== undefined) free.splice(at, pages);
    await file.write([encodeFreelist(free, freelist, pages, pageBytes)], freelist * pageBytes);
    await file.sync();
    const transaction = source.transaction + 1n;
    const page = transaction % 2n === 0n ? 0 : 1;
    const bytes = Buffer.alloc(pageBytes);
    const highWaterMark = at === undefined ? pageCount + pages : pageCount;
    encodeMetaPage(bytes, 0, page, { pageBytes, root, freelist, highWaterMark, transaction });
    await file.write([bytes], page * pageBytes);
  });
}

async function freePages(file: BboltFile): Promise<number[]> {
  const use = await usedPages(file);
  const free: number[] = [];
  for (let id = 2; id < file.pageCount; id++) if (!use.isUsed(id)) free.push(id);
  return free;
}

/** Returns the index of the first run of `length` consecutive page numbers, if there is one. */
function firstRun(ids: readonly number[], length: number): number | undefined {
  let start = 0;
  for (let index = 0; index < ids.length; index++) {
    if (index > 0 && (ids[index] as number) !== (ids[index - 1] as number) + 1) start = index;
    if (index - start + 1 === length) return start;
  }
  return undefined;
}

function encodeFreelist(
  ids: readonly number[],
  id: number,
  pages: number,
  pageBytes: number,
): Buffer {
  const bytes = Buffer.alloc(pages * pageBytes);
  const isHuge = ids.length >= HUGE_COUNT;
  const count = isHuge ? HUGE_COUNT : ids.length;
  encodePageHeader(bytes, 0, { id, flags: PageKind.freelist, count, overflow: pages - 1 });
  const entries = isHuge ? [ids.length, ...ids] : ids;
  for (const [index, entry] of entries.entries()) {
    writeU64(bytes, PAGE_HEADER_BYTES + ID_BYTES * index, entry);
  }
  return bytes;
}
