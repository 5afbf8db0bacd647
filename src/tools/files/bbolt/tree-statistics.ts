import type { BboltBucket, BboltFile } from '../../../storage/bbolt/bbolt-file.js';
import { decodeBranch } from '../../../storage/bbolt/branch.js';
import type { LeafPlaces } from '../../../storage/bbolt/leaf.js';
import { ELEMENT_BYTES, PAGE_HEADER_BYTES, PageKind } from '../../../storage/bbolt/page.js';
import type { StoredPage } from '../../../storage/bbolt/page-reader.js';

/** Totals for the pages of one kind, including the space in use. */
interface PageTotals {
  pages: number;
  overflowPages: number;
  usedBytes: number;
}

const noPages = (): PageTotals => ({ pages: 0, overflowPages: 0, usedBytes: 0 });

/** Counts the pages and keys of buckets, for `bbolt stats` (bbolt: bucket.go, `Stats`). */
export class TreeStatistics {
  readonly branches: PageTotals = noPages();
  readonly leaves: PageTotals = noPages();
  buckets = 0;
  /** Number of buckets that are too small for a page of their own. */
  inlineBuckets = 0;
  inlineBytes = 0;
  keys = 0;
  /** Number of levels in the deepest tree. */
  depth = 0;

  async add(file: BboltFile, bucket: BboltBucket): Promise<void> {
    this.buckets++;
    if ('inline' in bucket.root) {
      this.inlineBuckets++;
      this.inlineBytes += usedBytes(bucket.root.inline);
      this.keys += bucket.root.inline.count;
      this.depth = Math.max(this.depth, 1);
      return;
    }
    let levels = 0;
    let hasLeaf = false;
    const visit = (page: StoredPage): void => {
      // All leaves are equally deep, so counting the pages visited up to the first leaf gives the
      // number of levels.
      if (!hasLeaf) levels++;
      hasLeaf ||= page.header.flags === PageKind.leaf;
      const totals = page.header.flags === PageKind.leaf ? this.leaves : this.branches;
      totals.pages++;
      totals.overflowPages += page.header.overflow;
      if (page.header.flags === PageKind.branch) totals.usedBytes += branchBytes(page);
    };
    await file.eachLeaf(bucket, visit, (leaf) => {
      this.leaves.usedBytes += usedBytes(leaf);
      this.keys += leaf.count;
    });
    this.depth = Math.max(this.depth, levels);
  }
}

/** Length of a leaf page up to the end of its last value. */
function usedBytes({ places }: LeafPlaces): number {
  return places.at(-1) ?? PAGE_HEADER_BYTES;
}

function branchBytes({ bytes, site }: StoredPage): number {
  return decodeBranch(bytes, site).reduce(
    (sum, { key }) => sum + ELEMENT_BYTES + key.length,
    PAGE_HEADER_BYTES,
  );
}
