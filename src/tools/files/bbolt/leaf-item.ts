import type { BboltFile } from '../../../storage/bbolt/bbolt-file.js';
import { decodeLeaf, type StoredElement } from '../../../storage/bbolt/leaf.js';
import { PageKind } from '../../../storage/bbolt/page.js';
import { kindName } from './page-text.js';

/**
 * Returns one key and its value from a leaf page, for `bbolt page-item`.
 * @throws Error with bbolt's message if the element does not exist; BboltError if the page is
 *   damaged
 */
export async function leafItem(file: BboltFile, id: number, index: number): Promise<StoredElement> {
  const { header, bytes, site } = await file.page(id);
  if (index >= header.count) {
    throw new Error(
      `leafPageElement: expected item index less than ${header.count}, but got ${index}`,
    );
  }
  const item = header.flags === PageKind.leaf ? decodeLeaf(bytes, site)[index] : undefined;
  if (item !== undefined) return item;
  const kind = kindName(header.flags);
  throw new Error(`leafPageElement: expected page type of 'leaf', but got '${kind}'`);
}
