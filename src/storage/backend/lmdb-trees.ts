import { writeBytes } from '../../base/bytes.js';
import { isErrno } from '../../base/platform/errno.js';
import type { SyncFile } from '../../base/platform/files/sync-file.js';
import type { BackendSize, Bucket } from './backend.js';
import { decodeTableList, type TableList } from './format-record.js';
import { LeafCursor } from './lmdb-leaf.js';
import {
  decodeLmdbLeaf,
  decodeLmdbMeta,
  EMPTY_TREE,
  LMDB_PAGE_BYTES,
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
import { type Branch, decodeBranch, requireInFile, TreeWalk, type WalkStep } from './lmdb-walk.js';

/** Pages that are read one after another are read in windows of this many pages. */
const WINDOW_PAGES = 16;
const WINDOW_BYTES = WINDOW_PAGES * LMDB_PAGE_BYTES;
/** A page counts as the next one if it is at most this many pages away from the last read. */
const NEAR_PAGES = 4;
/** Longest row for which {@link LmdbTrees.largeRow} reuses memory. */
const MAX_REUSED_BYTES = 256 * 1024;
/** Maximum number of windows kept in memory. */
const MAX_WINDOWS = 32;
/** Maximum number of decoded branch pages kept in memory. */
const MAX_BRANCHES = 64;

/**
 * The buffers of an {@link LmdbTrees}. A series of readers may share them, if each one is no longer
 * used when the next is created.
 */
export class ReadBuffers {
  readonly windows: Buffer[] = [];
  row: Buffer | undefined;
}

/**
 * Reads the trees of one commit of an open LMDB file without LMDB, and checks each page that it
 * reads. A read transaction must hold the commit, so that LMDB does not overwrite its pages. Like
 * LMDB's own reads, these reads block on disk I/O. The methods throw LmdbFileError.
 */
export class LmdbTrees {
  readonly tables: TableList;
  /** Both meta pages as of this commit. */
  readonly metaPages: readonly Buffer[];
  readonly #file: SyncFile;
  readonly #meta: LmdbMeta;
  /** The cached windows, keyed by their number in the file, oldest first. */
  readonly #windows = new Map<number, Buffer>();
  #readWindows = 0;
  readonly #branches = new Map<number, Branch>();
  /** The page after the last leaf or value that was read. */
  #nextPage = Number.NEGATIVE_INFINITY;
  readonly #buffers: ReadBuffers;

  /** Reads the newest commit. No commit may be in progress. */
  constructor(file: SyncFile, buffers: ReadBuffers = new ReadBuffers()) {
    this.#buffers = buffers;
    this.#file = file;
    const [first, second] = [this.#page(0), this.#page(1)];
    this.metaPages = [first.bytes, second.bytes];
    this.#meta = newestMeta(file.path, decodeLmdbMeta(first), decodeLmdbMeta(second));
    const { root } = this.#meta.tables;
    if (root === undefined) {
      this.tables = { trees: new Map(), digests: undefined };
      return;
    }
    const page = this.#treePage(root, 'leaf');
    this.tables = decodeTableList(page, decodeLmdbLeaf(page));
  }

  get path(): string {
    return this.#file.path;
  }

  table(bucket: Bucket): LmdbTree {
    return this.tables.trees.get(bucket) ?? EMPTY_TREE;
  }

  /** The number of pages in use, by LMDB's statistics. No checksum covers them. */
  get countedPages(): number {
    const { tables, freePages } = this.#meta;
    let used = META_PAGES;
    for (const tree of [tables, freePages, ...this.tables.trees.values()]) {
      used += tree.branchPages + tree.leafPages + tree.overflowPages;
    }
    return used;
  }

  /** Returns the size of the file's pages. */
  size(): BackendSize {
    const allocated = (this.#meta.lastPage + 1) * LMDB_PAGE_BYTES;
    return { allocated, inUse: Math.min(allocated, this.countedPages * LMDB_PAGE_BYTES) };
  }

  /**
   * Checks, before the next commit, that the meta page still has the same last page. LMDB would grow
   * the file from there, and the quota would count all pages.
   */
  requireSameEnd(): void {
    const { transaction, lastPage } = this.#meta;
    const page = this.#page(transaction % META_PAGES);
    const found = decodeLmdbMeta(page).lastPage;
    if (found !== lastPage) throw lmdbError(page, 0, `its last page is ${found}, not ${lastPage}`);
  }

  /**
   * Iterates over the leaves of a tree. A leaf is valid until the next use of this object.
   *
   * @param start see {@link TreeWalk}
   * @param checksRows see {@link LeafCursor}
   */
  *leaves(tree: LmdbTree, start?: Uint8Array, checksRows = true): Generator<LeafCursor, void> {
    const walk = new TreeWalk(tree, { start });
    // A scan does not come back to a branch. Keeping them would only make V8's heap grow.
    const isKept = ({ from }: WalkStep) => start !== undefined && (from?.compare(start) ?? 0) <= 0;
    for (let step = this.#nextLeaf(walk, isKept); step; step = this.#nextLeaf(walk, isKept)) {
      // Without a branch above it, the leaf has no neighbours.
      const page = this.#treePage(step.number, 'leaf', tree.depth > 1);
      const leaf = new LeafCursor(page, step, checksRows);
      // Reading its values may reuse the leaf's window.
      if (leaf.hasLarge) leaf.detach();
      yield leaf;
    }
  }

  /** Returns a copy of the leaf that would contain `key`; undefined if the tree is empty. */
  leafOf(tree: LmdbTree, key: Uint8Array): LeafCursor | undefined {
    const step = this.#nextLeaf(new TreeWalk(tree, { only: key }));
    const leaf = step && new LeafCursor(this.#treePage(step.number, 'leaf', true), step);
    leaf?.detach();
    return leaf;
  }

  /** Returns the last leaf of a tree; undefined if the tree is empty. */
  lastLeaf(tree: LmdbTree): LeafCursor | undefined {
    const step = this.#nextLeaf(new TreeWalk(tree, { reverse: true }));
    return step && new LeafCursor(this.#treePage(step.number, 'leaf'), step);
  }

  /**
   * Returns the key of a leaf's current row, followed by its value, which has pages of its own.
   *
   * @param isKept if false, the next call may overwrite the result
   */
  largeRow(leaf: LeafCursor, { first, pages, bytes }: OverflowValue, isKept: boolean): Buffer {
    requireInFile(this.path, this.#meta, first, pages);
    const keyBytes = leaf.valueAt - leaf.keyAt;
    // The key takes the place of the page's header once that is checked.
    const valueAt = Math.max(keyBytes, PAGE_HEADER_BYTES);
    const row = this.#rowMemory(valueAt + bytes, isKept);
    const into = valueAt === PAGE_HEADER_BYTES ? row : row.subarray(valueAt - PAGE_HEADER_BYTES);
    const page = { file: this.path, number: first, bytes: into };
    if (this.#copy(first, pages, into, PAGE_HEADER_BYTES + bytes) < PAGE_HEADER_BYTES + bytes) {
      throw lmdbError(page, 0, `a value of ${bytes} bytes is cut off`);
    }
    requireValuePage(page, pages, this.#meta.transaction);
    const source = leaf.page.bytes;
    const keyAt = valueAt - keyBytes;
    for (let at = 0; at < keyBytes; at++) row[keyAt + at] = source[leaf.keyAt + at] as number;
    return row.subarray(keyAt, valueAt + bytes);
  }

  #rowMemory(length: number, isKept: boolean): Buffer {
    if (isKept || length > MAX_REUSED_BYTES) return Buffer.allocUnsafe(length);
    this.#buffers.row ??= Buffer.allocUnsafeSlow(MAX_REUSED_BYTES);
    return this.#buffers.row;
  }

  /** Copies `length` bytes from the start of a page. Returns fewer if the file ends before. */
  #copy(first: number, pages: number, into: Buffer, length: number): number {
    const window = this.#windowWith(first, pages);
    if (window === undefined) {
      return this.read(into.subarray(0, length), first * LMDB_PAGE_BYTES).length;
    }
    const at = (first % WINDOW_PAGES) * LMDB_PAGE_BYTES;
    return writeBytes(into, 0, window.subarray(at, at + length));
  }

  /** @param isKept whether a branch is kept in memory; default: all are */
  #nextLeaf(walk: TreeWalk, isKept?: (branch: WalkStep) => boolean): WalkStep | undefined {
    let step = walk.next();
    for (; step !== undefined && step.level > 1; step = walk.next()) {
      walk.enter(step, this.#branch(step.number, isKept?.(step) ?? true));
    }
    return step;
  }

  #branch(number: number, isKept: boolean): Branch {
    const known = isKept ? this.#branches.get(number) : undefined;
    if (known !== undefined) return known;
    const branch = decodeBranch(this.#treePage(number, 'branch'));
    if (!isKept) return branch;
    if (this.#branches.size >= MAX_BRANCHES) this.#branches.clear();
    this.#branches.set(number, branch);
    return branch;
  }

  #treePage(number: number, kind: 'branch' | 'leaf', usesWindow = false): LmdbPage {
    requireInFile(this.path, this.#meta, number, 1);
    const page = this.#page(number, usesWindow);
    requireTreePage(page, kind, this.#meta.transaction);
    return page;
  }

  #page(number: number, usesWindow = false): LmdbPage {
    const at = (number % WINDOW_PAGES) * LMDB_PAGE_BYTES;
    const window = usesWindow ? this.#windowWith(number, 1) : undefined;
    const bytes =
      window?.subarray(at, at + LMDB_PAGE_BYTES) ??
      this.read(Buffer.allocUnsafeSlow(LMDB_PAGE_BYTES), number * LMDB_PAGE_BYTES);
    const page = { file: this.path, number, bytes };
    if (bytes.length === LMDB_PAGE_BYTES) return page;
    throw lmdbError(page, 0, `it is truncated: page ${number} is missing`);
  }

  /**
   * Returns the window that contains some pages. Returns undefined if they are better read alone: in
   * a file that has reused its pages for long, most of a window would be read in vain.
   */
  #windowWith(first: number, pages: number): Buffer | undefined {
    const isNear = Math.abs(first - this.#nextPage) <= NEAR_PAGES;
    this.#nextPage = first + pages;
    if ((first % WINDOW_PAGES) + pages > WINDOW_PAGES) return undefined;
    const number = Math.floor(first / WINDOW_PAGES);
    const known = this.#windows.get(number);
    if (known !== undefined || !isNear) return known;
    const window = this.read(this.#freeBuffer(), number * WINDOW_BYTES);
    this.#windows.set(number, window);
    this.#readWindows++;
    return window;
  }

  /** Reads bytes of the file without any check. Returns the part of `into` that was filled. */
  read(into: Buffer, position: number): Buffer {
    try {
      return this.#file.readInto(into, position);
    } catch (error) {
      if (!isErrno(error, 'EIO')) throw error;
      throw lmdbError({ file: this.path, number: 0 }, position, 'the disk cannot read it (EIO)');
    }
  }

  /**
   * Reuses the memory of the oldest window. Allocating each window anew would make garbage
   * collection the largest cost.
   */
  #freeBuffer(): Buffer {
    const [oldest = 0] = this.#windows.keys();
    if (this.#windows.size === MAX_WINDOWS) this.#windows.delete(oldest);
    const { windows } = this.#buffers;
    const index = this.#readWindows % MAX_WINDOWS;
    windows[index] ??= Buffer.allocUnsafeSlow(WINDOW_BYTES);
    return windows[index];
  }
}
