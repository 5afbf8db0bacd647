import { compareWith } from '../../base/compare-ranges.js';
import { nextTurn } from '../../base/platform/time/real-timers.js';
import { BboltError } from './bbolt-error.js';
import { decodeBranch, type StoredChild } from './branch.js';
import { type LeafPlaces, locateLeaf } from './leaf.js';
import { PageKind } from './page.js';
import type { PageReader, StoredPage } from './page-reader.js';

/** Maximum number of branch pages above a leaf. A file with more has a loop in its tree. */
export const MAX_DEPTH = 64;

/** Pages that are at most this far apart are read together, with the pages between them. */
const MAX_GAP_PAGES = 16;
/** After this many blocking reads, other work gets a turn. That is after about two milliseconds. */
const READS_PER_TURN = 8;

/** Called with each page of a tree before its contents are examined. */
export type PageVisitor = (page: StoredPage) => void;

export interface LeafCursorOptions {
  readonly visit?: PageVisitor | undefined;
  /** Iterate from the highest key to the lowest. Default false. */
  readonly reverse?: boolean | undefined;
  /** Begin with the leaf that would have this key. Not for `reverse`. */
  readonly from?: Buffer | undefined;
  /**
   * Read with blocking calls, and only the pages that the tree names next. A leaf is then valid only
   * until the next one is requested. Default false.
   */
  readonly blocks?: boolean | undefined;
}

/** The range of keys that a subtree may contain: `from` <= key < `below`. */
export interface KeyBounds {
  readonly from: Buffer | undefined;
  readonly below: Buffer | undefined;
}

export const ANY_KEY: KeyBounds = { from: undefined, below: undefined };

/** A branch page between the root and the current leaf. */
interface OpenBranch {
  readonly children: readonly StoredChild[];
  readonly below: Buffer | undefined;
  /** Number of children already visited. */
  done: number;
}

/**
 * Iterates over the leaf pages of a tree and checks that the keys of each page lie within the
 * bounds set by its parent.
 */
export class LeafCursor {
  readonly #pages: PageReader;
  readonly #visit: PageVisitor | undefined;
  readonly #isReverse: boolean;
  readonly #from: Buffer | undefined;
  readonly #blocks: boolean;
  #reads = 0;
  readonly #branches: OpenBranch[] = [];
  /** The next page to visit, and the range of keys that it may contain. */
  #page: number | undefined;
  #bounds = ANY_KEY;

  constructor(pages: PageReader, root: number, options: LeafCursorOptions) {
    const { visit, reverse, from, blocks } = options;
    this.#pages = pages;
    this.#page = root;
    this.#visit = visit;
    this.#isReverse = reverse === true;
    this.#from = from;
    this.#blocks = blocks === true;
  }

  /**
   * Returns the next leaf page, or undefined after the last one. Returns a promise only if a page
   * is not in the cache or has overflow pages.
   *
   * @throws BboltError if the tree is damaged
   * @throws ErrnoException if the file cannot be read
   */
  next(): LeafPlaces | undefined | Promise<LeafPlaces | undefined> {
    for (;;) {
      const id = this.#page;
      if (id === undefined) return undefined;
      let page = this.#pages.peek(id);
      if (page === undefined && this.#blocks) {
        if (++this.#reads % (READS_PER_TURN + 1) === 0) return nextTurn().then(() => this.next());
        page = this.#readRun(id);
      }
      if (page === undefined) {
        return this.#pages.read(id).then((read) => this.#enter(read) ?? this.next());
      }
      const leaf = this.#enter(page);
      if (leaf !== undefined) return leaf;
    }
  }

  /** Leaves out the page at which {@link next} has thrown, and all pages below it. */
  skip(): void {
    this.#advance();
  }

  /**
   * Reads a page together with the next siblings that lie close to it. etcd reuses free pages all
   * over its file, so often there are none.
   */
  #readRun(first: number): StoredPage | undefined {
    const { children = [], done = 0 } = this.#branches.at(-1) ?? {};
    const isReverse = this.#isReverse;
    // In reverse, the run ends with the first page, and needs room for its overflow pages.
    const room = this.#pages.runPages - (isReverse ? MAX_GAP_PAGES : 0);
    let span = 0;
    for (let index = done; index < children.length; index++) {
      const { page } = children.at(isReverse ? -1 - index : index) as StoredChild;
      const distance = isReverse ? first - page : page - first;
      if (distance <= span || distance > span + MAX_GAP_PAGES || distance >= room) break;
      span = distance;
    }
    return isReverse && span > 0
      ? this.#pages.readRun(first, MAX_GAP_PAGES, span)
      : this.#pages.readRun(first, span + 1);
  }

  /** Visits a page. Returns it if it is a leaf. */
  #enter(page: StoredPage): LeafPlaces | undefined {
    this.#visit?.(page);
    const isRoot = this.#branches.length === 0;
    if (page.header.flags === PageKind.branch) {
      this.#enterBranch(page);
      return undefined;
    }
    const leaf = leafOf(page);
    // Only the root may be an empty leaf.
    if (!isRoot) {
      if (leaf.count === 0) throw new BboltError(page.site, 'a leaf below a branch is empty');
      if (!isLeafWithin(leaf, this.#bounds)) throw subtreeError(page);
    }
    this.#advance();
    return leaf;
  }

  #enterBranch(page: StoredPage): void {
    if (this.#branches.length === MAX_DEPTH) throw new BboltError(page.site, 'the tree has a loop');
    // Copy the page, because its memory may be reused while the children are still needed.
    const children = decodeBranch(Buffer.from(page.bytes), page.site);
    requireWithin(children[0]?.key, children.at(-1)?.key, this.#bounds, page);
    const from = this.#from;
    const first = from ? children.findLastIndex(({ key }) => key.compare(from) <= 0) : 0;
    this.#branches.push({ children, below: this.#bounds.below, done: Math.max(0, first) });
    this.#advance();
  }

  #advance(): void {
    for (;;) {
      const branch = this.#branches.at(-1);
      if (branch === undefined) {
        this.#page = undefined;
        return;
      }
      const { children, below } = branch;
      const done = branch.done++;
      const index = this.#isReverse ? children.length - 1 - done : done;
      const child = children[index];
      if (child !== undefined) {
        this.#page = child.page;
        this.#bounds = { from: child.key, below: children[index + 1]?.key ?? below };
        return;
      }
      this.#branches.pop();
    }
  }
}

/** @throws BboltError if the page is not a leaf, or is damaged */
export function leafOf(page: StoredPage): LeafPlaces {
  if (page.header.flags !== PageKind.leaf) throw pageKindError(page, 'a leaf or a branch');
  return locateLeaf(page.bytes, page.site);
}

/**
 * Checks that the keys of a page lie within the bounds. The keys ascend within a page, so checking
 * the first and the last is enough.
 * @throws BboltError
 */
export function requireWithin(
  first: Buffer | undefined,
  last: Buffer | undefined,
  { from, below }: KeyBounds,
  page: StoredPage,
): void {
  const isLow = from !== undefined && first !== undefined && first.compare(from) < 0;
  const isHigh = below !== undefined && last !== undefined && last.compare(below) >= 0;
  if (isLow || isHigh) throw subtreeError(page);
}

/** Like {@link requireWithin}, without making an object for a key. */
function isLeafWithin({ bytes, places, count }: LeafPlaces, { from, below }: KeyBounds): boolean {
  if (from !== undefined && compareWith(bytes, places[0] ?? 0, places[1] ?? 0, from) < 0)
    return false;
  const last = 2 * count - 2;
  return (
    below === undefined || compareWith(bytes, places[last] ?? 0, places[last + 1] ?? 0, below) < 0
  );
}

function subtreeError({ site, header }: StoredPage): BboltError {
  return new BboltError(site, `page ${header.id} has keys of another subtree`);
}

export function pageKindError({ header, site }: StoredPage, expected: string): BboltError {
  return new BboltError(
    site,
    `page ${header.id} is not ${expected}: its flags are 0x${header.flags.toString(16)}`,
  );
}
