import { setUint32Le, writeBytes } from '../../base/bytes.js';
import { compareWith } from '../../base/compare-ranges.js';
import { BboltError, type BboltSite } from './bbolt-error.js';
import {
  decodePageHeader,
  ELEMENT_BYTES,
  encodePageHeader,
  PAGE_HEADER_BYTES,
  PageKind,
  readU64,
  writeU64,
} from './page.js';

/** A child of a branch page: its page number, and the first key in its subtree. */
export interface BranchElement {
  readonly key: Uint8Array;
  readonly page: number;
}

/** A child decoded from a page. */
export interface StoredChild extends BranchElement {
  readonly key: Buffer;
}

/** Length of a child's entry in its branch page. */
export function branchElementBytes({ key }: BranchElement): number {
  return ELEMENT_BYTES + key.length;
}

/** Writes a branch page at offset `at`. That part of `target` must be zero-filled. */
export function encodeBranch(
  target: Buffer,
  at: number,
  page: { readonly id: number; readonly overflow: number },
  children: readonly BranchElement[],
): void {
  encodePageHeader(target, at, { ...page, flags: PageKind.branch, count: children.length });
  let element = at + PAGE_HEADER_BYTES;
  let data = element + children.length * ELEMENT_BYTES;
  for (const child of children) {
    setUint32Le(target, element, data - element);
    setUint32Le(target, element + 4, child.key.length);
    writeU64(target, element + 8, child.page);
    data = writeBytes(target, data, child.key);
    element += ELEMENT_BYTES;
  }
}

/**
 * Decodes the children of a branch page. Checks that there is at least one, that the keys are in
 * strictly ascending order, and that they are stored without gaps.
 *
 * @param page the page including its overflow pages
 * @throws BboltError
 */
export function decodeBranch(page: Buffer, site: BboltSite): StoredChild[] {
  const { count } = decodePageHeader(page, 0);
  const dataAt = PAGE_HEADER_BYTES + count * ELEMENT_BYTES;
  if (count === 0) throw new BboltError(site, 'a branch has no children');
  if (dataAt > page.length) throw new BboltError(site, `a branch of ${count} elements is cut off`);
  const children: StoredChild[] = [];
  let before: Buffer | undefined;
  let dataEnd = dataAt;
  for (let index = 0; index < count; index++) {
    const at = PAGE_HEADER_BYTES + index * ELEMENT_BYTES;
    const elementSite = { file: site.file, offset: site.offset + at };
    const keyAt = at + page.readUInt32LE(at);
    const end = keyAt + page.readUInt32LE(at + 4);
    if (keyAt < dataAt || end > page.length) {
      throw new BboltError(elementSite, `branch element ${index} points outside of its page`);
    }
    if (keyAt !== dataEnd) {
      const reason = `branch element ${index} does not follow the one before it`;
      throw new BboltError(elementSite, reason);
    }
    dataEnd = end;
    const key = page.subarray(keyAt, end);
    if (before !== undefined && compareWith(page, keyAt, end, before) <= 0) {
      throw new BboltError(elementSite, `branch element ${index} is out of order`);
    }
    children.push({ key, page: readU64(page, at + 8) });
    before = key;
  }
  return children;
}
