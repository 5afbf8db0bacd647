import type { BboltFile } from '../../../storage/bbolt/bbolt-file.js';
import { usedPages } from './check-pages.js';
import { kindName } from './page-text.js';

/** A page with its overflow pages. */
export interface ListedPage {
  readonly id: number;
  /** `meta`, `leaf`, `branch`, `freelist` or `free`, or `unknown<flags>` for a damaged page. */
  readonly kind: string;
  readonly items: number;
  readonly overflow: number;
}

/**
 * Yields all pages of a file in order, for `bbolt pages`.
 * @throws BboltError
 */
export async function* listPages(file: BboltFile): AsyncGenerator<ListedPage> {
  const isFree = await freePages(file);
  yield { id: 0, kind: 'meta', items: 0, overflow: 0 };
  yield { id: 1, kind: 'meta', items: 0, overflow: 0 };
  for (let id = 2; id < file.pageCount;) {
    if (isFree(id)) {
      yield { id: id++, kind: 'free', items: 0, overflow: 0 };
      continue;
    }
    const { flags, count, overflow } = (await file.page(id)).header;
    yield { id, kind: kindName(flags), items: count, overflow };
    id += 1 + overflow;
  }
}

/**
 * Returns a function that tells whether a page is free. The answer comes from the freelist. If the
 * file stores no freelist, a page counts as free if nothing refers to it.
 */
async function freePages(file: BboltFile): Promise<(id: number) => boolean> {
  const freelist = await file.freelist();
  if (freelist !== undefined) {
    const ids = new Set(freelist.ids);
    return (id) => ids.has(id);
  }
  const use = await usedPages(file);
  return (id) => !use.isUsed(id);
}
