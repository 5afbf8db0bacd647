import { compareBytes } from '../../base/bytes.js';
import {
  decodeLmdbBranch,
  type LmdbBranchNode,
  type LmdbMeta,
  type LmdbPage,
  type LmdbTree,
  lmdbError,
  META_PAGES,
} from './lmdb-page.js';

/*
 * The way through a tree of an LMDB file, and the checks of its branches. Nothing here reads the
 * file, so the server, which blocks on its reads, and the tools, which do not, walk alike.
 */

/** The range of keys that a subtree may contain: `from` <= key < `below`. */
export interface KeyBounds {
  readonly from: Buffer | undefined;
  readonly below: Buffer | undefined;
}

export const UNBOUNDED: KeyBounds = { from: undefined, below: undefined };

/** A page that the walk has reached. */
export interface WalkStep extends KeyBounds {
  readonly number: number;
  /** 1 for a leaf. */
  readonly level: number;
}

export interface WalkOptions {
  /**
   * Skips leaves before this key, but never the one with the last key below it. A damaged key in a
   * branch page thus cannot hide rows: it contradicts a leaf that is read.
   */
  readonly start?: Uint8Array | undefined;
  /** Visits only the pages that lead to this key. */
  readonly only?: Uint8Array | undefined;
  /** Goes from the highest key to the lowest. */
  readonly reverse?: boolean | undefined;
}

/** A branch page with at least one child. */
export interface Branch {
  readonly page: LmdbPage;
  readonly children: readonly LmdbBranchNode[];
  readonly isOrdered: boolean;
}

interface OpenBranch {
  readonly step: WalkStep;
  readonly children: readonly LmdbBranchNode[];
  /** The children that are still to be visited: `low` <= index < `high`. */
  low: number;
  high: number;
}

/**
 * Visits the pages of a tree, depth first. The caller reads each page that {@link next} names, and
 * passes each branch to {@link enter}.
 */
export class TreeWalk {
  readonly #options: WalkOptions;
  #root: WalkStep | undefined;
  readonly #path: OpenBranch[] = [];

  constructor({ root, depth }: LmdbTree, options: WalkOptions = {}) {
    this.#options = options;
    this.#root =
      root === undefined
        ? undefined
        : { number: root, level: depth, from: undefined, below: undefined };
  }

  /** Returns undefined after the last page. */
  next(): WalkStep | undefined {
    const root = this.#root;
    this.#root = undefined;
    if (root !== undefined) return root;
    for (let open = this.#path.at(-1); open !== undefined; open = this.#path.at(-1)) {
      if (open.low < open.high)
        return childOf(open, this.#options.reverse ? --open.high : open.low++);
      this.#path.pop();
    }
    return undefined;
  }

  /**
   * Continues with the children of the branch that {@link next} has just named.
   * @throws LmdbFileError
   */
  enter(step: WalkStep, { page, children, isOrdered }: Branch): void {
    // The keys ascend, so two of them decide.
    if (isOrdered && children.length > 1) requireWithin(page, children[1], children.at(-1), step);
    const { start, only } = this.#options;
    const low = only === undefined ? firstChild(children, step, start) : childWith(children, only);
    this.#path.push({ step, children, low, high: only === undefined ? children.length : low + 1 });
  }
}

/**
 * Decodes a branch page whose header has been checked.
 * @param isOrdered false for the tree of free pages, whose keys are numbers and not in byte order
 * @throws LmdbFileError
 */
export function decodeBranch(page: LmdbPage, isOrdered = true): Branch {
  const children = decodeLmdbBranch(page);
  if (children.length === 0) throw lmdbError(page, 0, `branch ${page.number} has no children`);
  // The first key of a branch page is empty and stands for everything below the second key.
  if (isOrdered) requireOrder(page, children.slice(1), UNBOUNDED);
  return { page, children, isOrdered };
}

type Node = Pick<LmdbBranchNode, 'offset' | 'key'>;

/** Checks that the keys ascend and lie within `bounds`. */
export function requireOrder(page: LmdbPage, nodes: readonly Node[], bounds: KeyBounds): void {
  let before: Buffer | undefined;
  for (const { key, offset } of nodes) {
    if (before !== undefined && compareBytes(before, 0, before.length, key, 0, key.length) >= 0) {
      throw lmdbError(page, offset, `page ${page.number} has rows out of order`);
    }
    before = key;
  }
  requireWithin(page, nodes[0], nodes.at(-1), bounds);
}

function requireWithin(
  page: LmdbPage,
  first: Node | undefined,
  last: Node | undefined,
  { from, below }: KeyBounds,
): void {
  const isLow = from !== undefined && first !== undefined && first.key.compare(from) < 0;
  const isHigh = below !== undefined && last !== undefined && last.key.compare(below) >= 0;
  if (isLow || isHigh) throw lmdbError(page, 0, `page ${page.number} has keys of another subtree`);
}

/** Checks that `count` pages from `first` on can belong to a commit. */
export function requireInFile(
  file: string,
  { lastPage }: Pick<LmdbMeta, 'lastPage'>,
  first: number,
  count: number,
): void {
  if (first >= META_PAGES && count > 0 && first + count - 1 <= lastPage) return;
  throw lmdbError(
    { file, number: 0 },
    0,
    `it refers to page ${first}, which is outside of the file`,
  );
}

function childOf({ step, children }: OpenBranch, index: number): WalkStep {
  const { child, key } = children[index] as LmdbBranchNode;
  return {
    number: child,
    level: step.level - 1,
    from: index === 0 ? step.from : key,
    below: index + 1 < children.length ? (children[index + 1] as LmdbBranchNode).key : step.below,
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
  let low = 1;
  for (let high = children.length; low < high;) {
    const middle = (low + high) >> 1;
    const bound = (children[middle] as LmdbBranchNode).key;
    if (compareBytes(bound, 0, bound.length, key, 0, key.length) <= 0) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}
