import type { BboltFile } from '../../../storage/bbolt/bbolt-file.js';
import { PageUse } from '../../../storage/bbolt/page-use.js';
import { BboltError } from './read-bbolt.js';

/**
 * The quick path of `bbolt check`: whether all pages of a file, or all pages of the tree below one
 * page, are undamaged. To find out what is wrong, use `pageFaults`, which takes longer.
 * @param fromPage root of the tree; 0 for the whole file
 */
export async function hasSoundPages(file: BboltFile, fromPage: number): Promise<boolean> {
  try {
    await checkPages(file, fromPage);
    return true;
  } catch (error) {
    if (!(error instanceof BboltError)) throw error;
    return false;
  }
}

async function checkPages(file: BboltFile, fromPage: number): Promise<void> {
  if (fromPage === 0) {
    await (await usedPages(file)).checkFreelist(file);
    return;
  }
  const bucket = { name: Buffer.alloc(0), root: { page: fromPage } };
  await file.eachLeaf(bucket, new PageUse(file.pageCount).visit, () => {});
}

/** Visits the trees of all buckets. Returns the pages that belong to them. */
export async function usedPages(file: BboltFile): Promise<PageUse> {
  const use = new PageUse(file.pageCount);
  for await (const bucket of file.buckets(use.visit)) {
    await file.eachLeaf(bucket, use.visit, () => {});
  }
  return use;
}
