import { compareBytes, EMPTY_BYTES } from '../../base/bytes.js';
import { type BranchElement, branchElementBytes } from './branch.js';
import type { LeafElement } from './leaf.js';
import type { OpenLeaf } from './open-leaf.js';
import { ELEMENT_BYTES, MAX_ELEMENTS, PAGE_HEADER_BYTES } from './page.js';

/** Receives finished pages. Page numbers ascend in the order of the calls. */
export interface PageSink<Leaf extends OpenLeaf = OpenLeaf> {
  /** Creates the leaf page object that a tree fills and reuses. */
  openLeaf(): Leaf;
  /** Adds a finished leaf page and returns its number. `branch` does the same for a branch page. */
  leaf(leaf: Leaf): number;
  branch(children: readonly BranchElement[], bytes: number): number;
}

/**
 * A finished tree, given by its root page. A small tree is instead given as a bucket value that
 * stores the elements inline.
 */
export type BuiltTree = { readonly page: number } | { readonly inline: Buffer };

/**
 * Minimum number of children of a branch page. bbolt panics on fewer when it rebalances a tree
 * (bbolt: node.go).
 */
const LEAST_CHILDREN = 2;
/** A leaf with large rows takes further rows until at most this share of its pages is unused. */
const MAX_UNUSED_SHARE = 1 / 8;
/** A bucket is stored inline if its only leaf takes at most this fraction of a page. */
const INLINE_FRACTION = 1 / 4;

/**
 * Packs elements into the pages of one tree. The elements must arrive in key order, and their
 * buffers may be reused afterwards. Pages are built from the bottom up; only the current leaf page
 * and two branch pages per level are kept in memory.
 *
 * Throws an Error if the first key of a leaf page does not sort after the first key of the previous
 * leaf page, unless the leaves only count bytes.
 */
export class TreeBuilder<Leaf extends OpenLeaf = OpenLeaf> {
  readonly #sink: PageSink<Leaf>;
  readonly #pageBytes: number;
  readonly #levels: BranchLevel[] = [];
  readonly #leaf: Leaf;
  /**
   * First key of the previous leaf page. One comparison per page costs little and finds almost
   * every unsorted source.
   */
  #lastFirstKey: Uint8Array = EMPTY_BYTES;

  constructor(sink: PageSink<Leaf>, pageBytes: number) {
    this.#sink = sink;
    this.#pageBytes = pageBytes;
    this.#leaf = sink.openLeaf();
  }

  add(element: LeafElement): void {
    this.#makeRoom(element.key.length + element.value.length);
    this.#leaf.add(element);
  }

  /** Adds a row as {@link OpenLeaf.addPlaced} does. */
  addPlaced(source: Uint8Array, keyAt: number, valueAt: number, end: number): void {
    this.#makeRoom(end - keyAt);
    this.#leaf.addPlaced(source, keyAt, valueAt, end);
  }

  /**
   * Returns the finished tree.
   *
   * @param mayBeInline false for the root tree, which must have a page
   */
  finish(mayBeInline: boolean): BuiltTree {
    const leaf = this.#leaf;
    const isAlone = this.#levels.length === 0;
    if (isAlone && mayBeInline && leaf.bytes <= this.#pageBytes * INLINE_FRACTION) {
      return { inline: leaf.inlineBucket() };
    }
    if (isAlone) return { page: this.#sink.leaf(leaf) };
    this.#finishLeaf();
    for (let level = 0; ; level++) {
      const branch = this.#level(level);
      const only = branch.onlyChild();
      if (only !== undefined) return { page: only.page };
      branch.finish();
    }
  }

  #makeRoom(dataBytes: number): void {
    const { count, bytes } = this.#leaf;
    if (count === 0) return;
    const pageBytes = this.#pageBytes;
    const rowBytes = ELEMENT_BYTES + dataBytes;
    const room = Math.ceil(bytes / pageBytes) * pageBytes;
    if (bytes + rowBytes <= room && count < MAX_ELEMENTS) return;
    // Alone in their leaves, rows of a little more than a page would double the file.
    const hasLarge = bytes > pageBytes || 2 * rowBytes > pageBytes;
    const isWasteful = hasLarge && room - bytes > MAX_UNUSED_SHARE * room;
    if (!isWasteful) this.#finishLeaf();
  }

  #finishLeaf(): void {
    const leaf = this.#leaf;
    if (leaf.count === 0) throw new Error('a leaf below a branch must not be empty');
    const key = leaf.firstKey();
    const last = this.#lastFirstKey;
    if (leaf.hasContents && compareBytes(last, 0, last.length, key, 0, key.length) >= 0) {
      throw new Error('the source of a bbolt file has keys out of order');
    }
    this.#lastFirstKey = key;
    this.#level(0).add({ key, page: this.#sink.leaf(leaf) });
    leaf.clear();
  }

  #level(level: number): BranchLevel {
    const existing = this.#levels[level];
    if (existing !== undefined) return existing;
    const created = new BranchLevel(this.#pageBytes, (children) => {
      const [first] = children;
      if (first === undefined) throw new Error('a branch must have children');
      const page = this.#sink.branch(children, branchBytes(children));
      this.#level(level + 1).add({ key: first.key, page });
    });
    this.#levels[level] = created;
    return created;
  }
}

/**
 * The branch pages of one level. The last two pages are held back, so that their children can be
 * distributed evenly.
 */
class BranchLevel {
  readonly #pageBytes: number;
  readonly #emit: (children: readonly BranchElement[]) => void;
  #held: BranchElement[] = [];
  #open: BranchElement[] = [];
  #openBytes = PAGE_HEADER_BYTES;
  #hasEmitted = false;

  constructor(pageBytes: number, emit: (children: readonly BranchElement[]) => void) {
    this.#pageBytes = pageBytes;
    this.#emit = emit;
  }

  add(child: BranchElement): void {
    const bytes = branchElementBytes(child);
    const isFull = this.#openBytes + bytes > this.#pageBytes || this.#open.length === MAX_ELEMENTS;
    if (isFull && this.#open.length >= LEAST_CHILDREN) {
      this.#emitPage(this.#held);
      this.#held = this.#open;
      this.#open = [];
      this.#openBytes = PAGE_HEADER_BYTES;
    }
    this.#open.push(child);
    this.#openBytes += bytes;
  }

  /** Returns the child if the level has exactly one. Such a level needs no page of its own. */
  onlyChild(): BranchElement | undefined {
    const isAlone = !this.#hasEmitted && this.#held.length === 0 && this.#open.length === 1;
    return isAlone ? this.#open[0] : undefined;
  }

  finish(): void {
    const last = [...this.#held, ...this.#open];
    if (this.#held.length === 0 || last.length < 2 * LEAST_CHILDREN) {
      // There is only one page, or too few children for two. Make a single page, with overflow
      // pages if necessary.
      this.#emitPage(last);
      return;
    }
    const isBalanced = this.#open.length >= LEAST_CHILDREN;
    const cut = isBalanced ? this.#held.length : Math.ceil(last.length / 2);
    this.#emitPage(last.slice(0, cut));
    this.#emitPage(last.slice(cut));
  }

  #emitPage(children: readonly BranchElement[]): void {
    if (children.length === 0) return;
    this.#hasEmitted = true;
    this.#emit(children);
  }
}

function branchBytes(children: readonly BranchElement[]): number {
  let bytes = PAGE_HEADER_BYTES;
  for (const child of children) bytes += branchElementBytes(child);
  return bytes;
}
