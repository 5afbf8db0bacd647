import { compareBytes, writeBytes } from '../../base/bytes.js';
import { isErrno } from '../../base/platform/errno.js';
import type { SyncFile } from '../../base/platform/files/sync-file.js';
import type { BackendSize, Bucket } from './backend.js';
import { decodeTableList, type TableList } from './format-record.js';
import { type KeyBounds, LeafCursor } from './lmdb-leaf.js';
import {
  decodeLmdbBranch,
  decodeLmdbLeaf,
  decodeLmdbMeta,
  EMPTY_TREE,
  LMDB_PAGE_BYTES,
  type LmdbBranchNode,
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
const UNBOUNDED: KeyBounds = { from: undefined, below: undefined };

interface BoundedBranch {
  readonly children: readonly LmdbBranchNode[];
  readonly bounds: KeyBounds;
}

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
  readonly #branches = new Map<number, LmdbBranchNode[]>();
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
   * With `start`, it skips leaves, but never the one with the last key below `start`. A damaged key
   * in a branch page thus cannot hide rows: it contradicts a leaf that is read.
   *
   * @param checksRows see {@link LeafCursor}
   */
  *leaves(
    { root, depth }: LmdbTree,
    start?: Uint8Array,
    checksRows = true,
  ): Generator<LeafCursor, void> {
    if (root === undefined) return;
    if (depth <= 1) {
      yield this.#leaf(root, UNBOUNDED, checksRows);
      return;
    }
    for (const { children, bounds } of this.#lowestBranches(root, depth, UNBOUNDED, start)) {
      for (let index = firstChild(children, bounds, start); index < children.length; index++) {
        const { child } = children[index] as LmdbBranchNode;
        yield this.#leaf(child, childBounds(children, index, bounds), checksRows);
      }
    }
  }

  /** Returns a copy of the leaf that would contain `key`; undefined if the tree is empty. */
  leafOf({ root, depth }: LmdbTree, key: Uint8Array): LeafCursor | undefined {
    if (root === undefined) return undefined;
    let number = root;
    for (let level = depth; level > 1; level--) {
      const children = this.#branch(number);
      number = (children[childWith(children, key)] as LmdbBranchNode).child;
    }
    const leaf = new LeafCursor(this.#treePage(number, 'leaf', true), UNBOUNDED);
    leaf.detach();
    return leaf;
  }

  /** Returns the last leaf of a tree; undefined if the tree is empty. */
  lastLeaf({ root, depth }: LmdbTree): LeafCursor | undefined {
    if (root === undefined) return undefined;
    let number = root;
    for (let level = depth; level > 1; level--) {
      number = (this.#branch(number).at(-1) as LmdbBranchNode).child;
    }
    return new LeafCursor(this.#treePage(number, 'leaf'), UNBOUNDED);
  }

  /**
   * Returns the key of a leaf's current row, followed by its value, which has pages of its own.
   *
   * @param isKept if false, the next call may overwrite the result
   */
  largeRow(leaf: LeafCursor, { first, pages, bytes }: OverflowValue, isKept: boolean): Buffer {
    this.#requireInFile(first, pages);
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

  /** Iterates over the branches of a subtree whose children are leaves. */
  *#lowestBranches(
    number: number,
    level: number,
    bounds: KeyBounds,
    start: Uint8Array | undefined,
  ): Generator<BoundedBranch, void> {
    // A scan does not come back to a branch. Keeping them would only make V8's heap grow.
    const isScanned = start === undefined || (bounds.from?.compare(start) ?? 0) > 0;
    const children = isScanned ? this.#readBranch(number) : this.#branch(number);
    if (level === 2) {
      yield { children, bounds };
      return;
    }
    for (let index = firstChild(children, bounds, start); index < children.length; index++) {
      const { child } = children[index] as LmdbBranchNode;
      yield* this.#lowestBranches(child, level - 1, childBounds(children, index, bounds), start);
    }
  }

  #leaf(number: number, bounds: KeyBounds, checksRows: boolean): LeafCursor {
    // Without a branch above it, the leaf has no neighbours.
    const page = this.#treePage(number, 'leaf', bounds !== UNBOUNDED);
    const leaf = new LeafCursor(page, bounds, checksRows);
    // Reading its values may reuse the leaf's window.
    if (leaf.hasLarge) leaf.detach();
    return leaf;
  }

  #branch(number: number): LmdbBranchNode[] {
    const known = this.#branches.get(number);
    if (known !== undefined) return known;
    const children = this.#readBranch(number);
    if (this.#branches.size >= MAX_BRANCHES) this.#branches.clear();
    this.#branches.set(number, children);
    return children;
  }

  #readBranch(number: number): LmdbBranchNode[] {
    const page = this.#treePage(number, 'branch');
    const children = decodeLmdbBranch(page);
    if (children.length === 0) throw lmdbError(page, 0, `branch ${number} has no children`);
    return children;
  }

  #treePage(number: number, kind: 'branch' | 'leaf', usesWindow = false): LmdbPage {
    this.#requireInFile(number, 1);
    const page = this.#page(number, usesWindow);
    requireTreePage(page, kind, this.#meta.transaction);
    return page;
  }

  #requireInFile(first: number, count: number): void {
    if (first >= META_PAGES && first + count - 1 <= this.#meta.lastPage) return;
    const site = { file: this.path, number: 0 };
    throw lmdbError(site, 0, `it refers to page ${first}, which is outside of the file`);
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

/** Returns the bounds of a child of a branch that has the given bounds. */
function childBounds(
  children: readonly LmdbBranchNode[],
  index: number,
  { from, below }: KeyBounds,
): KeyBounds {
  return {
    from: index === 0 ? from : (children[index] as LmdbBranchNode).key,
    below: index + 1 < children.length ? (children[index + 1] as LmdbBranchNode).key : below,
  };
}

/** Returns the child before the one that would contain `start`. */
function firstChild(
  children: readonly LmdbBranchNode[],
  { from, below }: KeyBounds,
  start: Uint8Array | undefined,
): number {
  if (start === undefined || (from !== undefined && from.compare(start) > 0)) return 0;
  if (below !== undefined && below.compare(start) <= 0) return children.length - 1;
  return Math.max(0, childWith(children, start) - 1);
}

/** Returns the child that would contain `key`. */
function childWith(children: readonly LmdbBranchNode[], key: Uint8Array): number {
  // The first key of a branch page is empty and stands for everything below the second key.
  let low = 1;
  for (let high = children.length; low < high; ) {
    const middle = (low + high) >> 1;
    const bound = (children[middle] as LmdbBranchNode).key;
    if (compareBytes(bound, 0, bound.length, key, 0, key.length) <= 0) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}
