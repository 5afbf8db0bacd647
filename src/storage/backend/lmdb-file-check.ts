import { EMPTY_BYTES } from '../../base/bytes.js';
import { errorMessage } from '../../base/errors.js';
import type { FileHandle, Fs } from '../../base/platform/files/fs.js';
import { withOpenFile } from '../../base/platform/files/whole-file.js';
import { BackendOpenError } from './backend.js';
import { decodeTableList } from './format-record.js';
import { LeafCursor } from './lmdb-leaf.js';
import {
  decodeLmdbLeaf,
  decodeLmdbMeta,
  LMDB_PAGE_BYTES,
  LmdbFileError,
  type LmdbMeta,
  type LmdbPage,
  type LmdbTree,
  lmdbError,
  META_PAGES,
  newestMeta,
  type OverflowValue,
  PAGE_HEADER_BYTES,
  requireTreePage,
  requireValuePage,
} from './lmdb-page.js';
import { decodeBranch, requireInFile, TreeWalk, UNBOUNDED } from './lmdb-walk.js';

/*
 * LMDB maps its file and trusts the contents. A page number beyond the end of the file, or garbage
 * in a branch page, crashes the process. So the file is checked before LMDB maps it.
 */

/** Leaf pages are read in file order, this many at a time (1 MiB). */
const WINDOW_PAGES = 256;
/** A gap of more pages than this between two wanted pages is skipped, not read. */
const MAX_GAP_PAGES = 32;

/** Maximum number of pages by which a valid file is too short, besides its free pages. */
const MAX_UNWRITTEN_PAGES = 1024;

export interface LmdbCheckOptions {
  /** Check the leaf pages too. Default false. */
  readonly leaves?: boolean;
  /** With `leaves`, check the first page of each value that has its own pages. Default true. */
  readonly values?: boolean;
  /** Called periodically with the current position in the file and the file's length, in bytes. */
  readonly onProgress?: ((read: number, total: number) => void) | undefined;
}

/**
 * Checks an LMDB file without using LMDB. Checks both meta pages, all branch pages and the lists of
 * free pages, and that every page in use lies within the file. This reads about one 4 KiB page per 140 pages of
 * data.
 *
 * With `leaves` it also checks all leaf pages and the first page of each value that has its own
 * pages, which takes about as long as reading the file once. It does not verify checksums; whoever
 * reads a row does that.
 *
 * @returns false if the file does not exist or is empty
 * @throws BackendOpenError if the file is damaged or unreadable
 */
export async function checkLmdbFile(
  fs: Fs,
  path: string,
  options: LmdbCheckOptions = {},
): Promise<boolean> {
  try {
    const stat = await fs.stat(path);
    if (stat === undefined || (stat.size === 0 && !stat.isDirectory)) return false;
    if (stat.isDirectory) throw new BackendOpenError(path, 'it is a directory');
    await withOpenFile(fs, path, { read: true, write: true }, (file) =>
      new LmdbFileChecker(path, file, stat.size).check(options),
    );
    return true;
  } catch (error) {
    if (error instanceof BackendOpenError) throw error;
    if (error instanceof LmdbFileError) {
      throw new BackendOpenError(path, `${error.reason} (offset ${error.offset})`, {
        cause: error,
      });
    }
    throw new BackendOpenError(path, errorMessage(error), {
      cause: error,
    });
  }
}

class LmdbFileChecker {
  readonly #path: string;
  readonly #file: FileHandle;
  readonly #fileBytes: number;
  #used = new PageSet(0);
  #free = new PageSet(0);
  /** Number of free pages, including those beyond the end of the file. */
  #freeCount = 0;
  /** Leaf pages still to be checked. */
  #leaves = new PageSet(0);
  /** The pages in `#leaves` that contain lists of free pages. */
  #freeLeaves = new PageSet(0);
  /**
   * Large values that are still to be checked. Maps the first page of each value to its number of
   * pages.
   */
  readonly #values = new Map<number, number>();
  /** Total number of rows according to the tree records. */
  #expectedRows = 0;
  #lastPage = 0;
  #transaction = 0;
  #readsLeaves = false;
  #readsValues = false;

  constructor(path: string, file: FileHandle, fileBytes: number) {
    this.#path = path;
    this.#file = file;
    this.#fileBytes = fileBytes;
  }

  async check({ leaves = false, values = true, onProgress }: LmdbCheckOptions): Promise<void> {
    const first = await this.#readMeta(0);
    const second = await this.#readMeta(1);
    const newest = newestMeta(this.#path, first, second);
    this.#lastPage = newest.lastPage;
    this.#transaction = newest.transaction;
    // `#use` rejects page numbers beyond the end of the file, so the sets need not cover them.
    const pages = Math.min(newest.lastPage + 1, Math.floor(this.#fileBytes / LMDB_PAGE_BYTES));
    this.#used = new PageSet(pages);
    this.#free = new PageSet(pages);
    this.#leaves = new PageSet(pages);
    this.#freeLeaves = new PageSet(pages);
    // A valid file may end before its last page if only free pages are missing. To distinguish this
    // from truncation, the pages of large values must be checked too, and only the leaves refer to
    // them.
    this.#readsLeaves = leaves || (newest.lastPage + 1) * LMDB_PAGE_BYTES > this.#fileBytes;
    this.#readsValues = this.#readsLeaves && values;
    if (newest.tables.flags !== 0) throw this.#damaged(0, 'the list of tables has flags');
    await this.#checkTree(newest.freePages, 'free pages');
    await this.#checkTree(newest.tables, 'tables');
    await this.#checkLeaves(onProgress);
    await this.#checkValues();
    // LMDB would grow the file from its last page on, and the quota would count all pages.
    if (newest.lastPage + 1 - pages > MAX_UNWRITTEN_PAGES + this.#freeCount) {
      throw this.#damaged(0, `it ends long before its last page, ${newest.lastPage}`);
    }
    const taken = this.#free.firstIn(this.#used);
    if (taken !== undefined) throw this.#damaged(taken, `page ${taken} is both free and in use`);
  }

  async #readMeta(number: number): Promise<LmdbMeta> {
    if (this.#fileBytes < META_PAGES * LMDB_PAGE_BYTES) {
      throw this.#damaged(0, 'the file is shorter than its two meta pages');
    }
    return decodeLmdbMeta(await this.#read(number));
  }

  async #checkTree(tree: LmdbTree, kind: TreeKind): Promise<void> {
    if (kind !== 'tables') this.#expectedRows += tree.entries;
    const walk = new TreeWalk(tree);
    for (let step = walk.next(); step !== undefined; step = walk.next()) {
      const { number, level } = step;
      this.#use(number, 1);
      if (level <= 1 && kind !== 'tables') {
        if (this.#readsLeaves || kind === 'free pages') this.#leaves.add(number);
        if (kind === 'free pages') this.#freeLeaves.add(number);
        continue;
      }
      const page = await this.#read(number);
      requireTreePage(page, level > 1 ? 'branch' : 'leaf', this.#transaction);
      if (level > 1) walk.enter(step, decodeBranch(page, kind !== 'free pages'));
      else await this.#checkTables(page);
    }
  }

  async #checkTables(page: LmdbPage): Promise<void> {
    for (const tree of decodeTableList(page, decodeLmdbLeaf(page)).trees.values()) {
      if (tree.flags !== 0) {
        throw lmdbError(page, 0, `a table has the unsupported flags ${tree.flags}`);
      }
      await this.#checkTree(tree, 'rows');
    }
  }

  async #checkLeaves(onProgress: LmdbCheckOptions['onProgress']): Promise<void> {
    let reported = 0;
    let rows = 0;
    for await (const page of this.#pagesOf(this.#leaves)) {
      requireTreePage(page, 'leaf', this.#transaction);
      rows += this.#freeLeaves.has(page.number)
        ? await this.#checkFreePages(page)
        : this.#checkRows(page);
      if (page.number < reported + WINDOW_PAGES) continue;
      reported = page.number;
      onProgress?.(reported * LMDB_PAGE_BYTES, this.#fileBytes);
    }
    if (this.#readsLeaves && rows !== this.#expectedRows) {
      throw this.#damaged(0, `it has ${rows} rows, expected ${this.#expectedRows}`);
    }
  }

  /** Returns the number of rows. */
  #checkRows(page: LmdbPage): number {
    const leaf = new LeafCursor(page, UNBOUNDED);
    for (let row = 0; leaf.hasLarge && row < leaf.rows; row++) {
      leaf.moveTo(row);
      if (leaf.large !== undefined) this.#noteValue(leaf.large);
    }
    return leaf.rows;
  }

  /**
   * Checks the lists of free pages. LMDB writes to the pages in these lists, so every entry must be
   * a possible page number. Returns the number of lists.
   */
  async #checkFreePages(page: LmdbPage): Promise<number> {
    const leaf = new LeafCursor(page, UNBOUNDED, false);
    for (const [row, { kind, value, offset }] of decodeLmdbLeaf(page).entries()) {
      // This checks the flags of the row.
      leaf.moveTo(row);
      let list = value as Buffer;
      if (kind === 'overflow') {
        this.#noteValue(value as OverflowValue);
        const { first, bytes } = value as OverflowValue;
        const start = first * LMDB_PAGE_BYTES + PAGE_HEADER_BYTES;
        list = await this.#file.read(start, Math.min(bytes, this.#fileBytes));
      }
      const isValid = visitFreePages(list, this.#lastPage, (first, count) => {
        this.#freeCount += count;
        const end = Math.min(first + count, this.#free.pages);
        for (let number = first; number < end; number++) this.#free.add(number);
      });
      if (!isValid) throw lmdbError(page, offset, 'a list of free pages is invalid');
    }
    return leaf.rows;
  }

  /** Checks the header of each value's first page; the rest is the value itself. */
  async #checkValues(): Promise<void> {
    if (this.#values.size === 0) return;
    const heads = new PageSet(this.#used.pages);
    for (const first of this.#values.keys()) heads.add(first);
    for await (const page of this.#pagesOf(heads)) {
      requireValuePage(page, this.#values.get(page.number), this.#transaction);
    }
  }

  #noteValue({ first, pages }: OverflowValue): void {
    this.#use(first, pages);
    if (this.#readsValues) this.#values.set(first, pages);
  }

  /**
   * Reads the pages of a set in file order, one window ahead of the caller. Each page is valid only
   * until the next page is requested.
   */
  async *#pagesOf(set: PageSet): AsyncGenerator<LmdbPage, void> {
    const runs = set.runs();
    const memories = [EMPTY_BYTES, EMPTY_BYTES];
    const readNext = async (slot: number): Promise<LmdbPage[]> => {
      const numbers = runs.next().value;
      if (numbers === undefined) return [];
      const first = numbers[0] as number;
      const last = numbers.at(-1) as number;
      const length = (last + 1 - first) * LMDB_PAGE_BYTES;
      const reused = length <= (memories[slot]?.length ?? 0) ? memories[slot] : undefined;
      const bytes = await this.#file.read(first * LMDB_PAGE_BYTES, length, reused);
      memories[slot] = reused ?? bytes;
      if (bytes.length < length) throw this.#damaged(last, 'it was truncated while it was read');
      return numbers.map((number) => {
        const start = (number - first) * LMDB_PAGE_BYTES;
        return { file: this.#path, number, bytes: bytes.subarray(start, start + LMDB_PAGE_BYTES) };
      });
    };
    for (let slot = 1, pages = await readNext(0); pages.length > 0; slot ^= 1) {
      const next = readNext(slot);
      const settled = Promise.allSettled([next]);
      try {
        yield* pages;
      } finally {
        // The file must not be closed during a read.
        await settled;
      }
      pages = await next;
    }
  }

  async #read(number: number): Promise<LmdbPage> {
    const bytes = await this.#file.read(number * LMDB_PAGE_BYTES, LMDB_PAGE_BYTES);
    return { file: this.#path, number, bytes };
  }

  /**
   * Marks pages as used.
   *
   * @throws LmdbFileError if a page is outside of the file or used twice
   */
  #use(first: number, count: number): void {
    requireInFile(this.#path, { lastPage: this.#lastPage }, first, count);
    const last = first + count - 1;
    if ((last + 1) * LMDB_PAGE_BYTES > this.#fileBytes) {
      throw this.#damaged(
        last,
        `it is truncated: page ${last} is missing from its ${this.#fileBytes} bytes`,
      );
    }
    for (let number = first; number <= last; number++) {
      if (this.#used.has(number)) throw this.#damaged(number, `page ${number} is used twice`);
      this.#used.add(number);
    }
  }

  #damaged(number: number, reason: string): LmdbFileError {
    return lmdbError({ file: this.#path, number }, 0, reason);
  }
}

/**
 * Calls `visit` for each run in a list of free pages, and returns whether the list is valid:
 * a count, then entries of 8 bytes each. An entry
 * is a page number, zero, or a negative number of pages followed by the number of the first page of
 * that run.
 */
function visitFreePages(
  list: Buffer,
  lastPage: number,
  visit: (first: number, count: number) => void,
): boolean {
  if (list.length < 8) return false;
  const count = Number(list.readBigInt64LE(0));
  if (count < 0 || (count + 1) * 8 > list.length) return false;
  for (let entry = 1; entry <= count; entry++) {
    let first = Number(list.readBigInt64LE(entry * 8));
    if (first === 0) continue;
    let pages = 1;
    if (first < 0) {
      pages = -first;
      if (++entry > count) return false;
      first = Number(list.readBigInt64LE(entry * 8));
    }
    if (first < META_PAGES || first + pages - 1 > lastPage) return false;
    visit(first, pages);
  }
  return true;
}

type TreeKind = 'free pages' | 'tables' | 'rows';

/** A set of page numbers below `pages`, with one bit for each. */
class PageSet {
  readonly pages: number;
  readonly #bits: Uint8Array;

  constructor(pages: number) {
    this.pages = pages;
    this.#bits = new Uint8Array(Math.ceil(pages / 8));
  }

  has(number: number): boolean {
    return ((this.#bits[number >> 3] ?? 0) & (1 << (number & 7))) !== 0;
  }

  add(number: number): void {
    this.#bits[number >> 3] = (this.#bits[number >> 3] ?? 0) | (1 << (number & 7));
  }

  /** Returns the first page that is in both sets. */
  firstIn(other: PageSet): number | undefined {
    const byte = this.#bits.findIndex((bits, at) => (bits & (other.#bits[at] ?? 0)) !== 0);
    if (byte < 0) return undefined;
    return this.within(8 * byte, 8 * byte + 8).find((number) => other.has(number));
  }

  /** Yields the pages in ascending order, in groups that are worth one read each. */
  *runs(): Generator<number[], void> {
    let run: number[] = [];
    for (let number = 0; number < this.pages; number++) {
      if (!this.has(number)) continue;
      const isFar = number - (run.at(-1) ?? number) > MAX_GAP_PAGES;
      if (isFar || number - (run[0] ?? number) >= WINDOW_PAGES) {
        yield run;
        run = [];
      }
      run.push(number);
    }
    if (run.length > 0) yield run;
  }

  /** Returns the pages with `start` <= page < `end` in ascending order. */
  within(start: number, end: number): number[] {
    const found: number[] = [];
    for (let number = start; number < end; number++) if (this.has(number)) found.push(number);
    return found;
  }
}
