import type { BboltFile } from '../../../storage/bbolt/bbolt-file.js';
import { decodeBranch } from '../../../storage/bbolt/branch.js';
import { decodeBucket, elementsOf } from '../../../storage/bbolt/leaf.js';
import {
  ANY_KEY,
  type KeyBounds,
  leafOf,
  MAX_DEPTH,
  requireWithin,
} from '../../../storage/bbolt/leaf-cursor.js';
import { PageKind } from '../../../storage/bbolt/page.js';
import { PageUse } from '../../../storage/bbolt/page-use.js';
import { BboltError } from './read-bbolt.js';

/** A page to check, and the key range that its parent allows. */
interface Subtree {
  readonly page: number;
  readonly bounds: KeyBounds;
  /** Number of levels above the page in its tree; 0 for a root. */
  readonly depth: number;
}

/**
 * Yields every fault in a file, or only the faults in the tree below one page, for `bbolt check`.
 * The pages below a damaged page cannot be reached, so a check of the whole file reports them as
 * unreachable.
 * @param fromPage root of the tree; 0 for the whole file
 */
export async function* pageFaults(
  file: BboltFile,
  fromPage: number,
): AsyncGenerator<BboltError, void> {
  const use = new PageUse(file.pageCount);
  const waiting: Subtree[] = [{ page: fromPage || file.root, bounds: ANY_KEY, depth: 0 }];
  for (let next = waiting.pop(); next !== undefined; next = waiting.pop()) {
    const faults: BboltError[] = [];
    try {
      const below = await subtreesOf(file, next, use, faults);
      for (const subtree of below.reverse()) waiting.push(subtree);
    } catch (error) {
      faults.push(faultOf(error));
    }
    yield* faults;
  }
  if (fromPage !== 0) return;
  try {
    yield* use.freelistFaults(file);
  } catch (error) {
    yield faultOf(error);
  }
}

function faultOf(error: unknown): BboltError {
  if (error instanceof BboltError) return error;
  throw error;
}

/**
 * Checks a page and returns the subtrees below it: the children of a branch, or the buckets in a
 * leaf.
 * @param faults if a leaf is intact except for damaged buckets, collects the errors of those
 *   buckets
 * @throws BboltError if the page is damaged
 */
async function subtreesOf(
  file: BboltFile,
  { page: id, bounds, depth }: Subtree,
  use: PageUse,
  faults: BboltError[],
): Promise<Subtree[]> {
  const page = await file.page(id);
  use.visit(page);
  if (page.header.flags === PageKind.branch) {
    if (depth === MAX_DEPTH) throw new BboltError(page.site, 'the tree has a loop');
    const children = decodeBranch(page.bytes, page.site);
    requireWithin(children[0]?.key, children.at(-1)?.key, bounds, page);
    return children.map(({ key, page: child }, index) => {
      const below = children[index + 1]?.key ?? bounds.below;
      return { page: child, bounds: { from: key, below }, depth: depth + 1 };
    });
  }
  const leaf = leafOf(page);
  if (depth > 0 && leaf.count === 0) {
    throw new BboltError(page.site, 'a leaf below a branch is empty');
  }
  const elements = elementsOf(leaf);
  requireWithin(elements[0]?.key, elements.at(-1)?.key, bounds, page);
  if (leaf.firstBucket === -1) return [];
  const buckets: Subtree[] = [];
  for (const { value, isBucket, offset, key } of elements) {
    if (!isBucket) continue;
    const site = { file: file.path, offset: offset + key.length };
    try {
      const root = decodeBucket(value, site);
      if ('page' in root) buckets.push({ page: root.page, bounds: ANY_KEY, depth: 0 });
    } catch (error) {
      faults.push(faultOf(error));
    }
  }
  return buckets;
}
