import { BboltError } from './bbolt-error.js';
import type { BboltFile } from './bbolt-file.js';
import type { StoredPage } from './page-reader.js';

/**
 * Records which pages are in use, with one bit for each page, while a caller walks through the
 * whole file. Finds pages that are used twice, both used and free, or neither used nor free, like
 * `bbolt check` (bbolt: tx_check.go).
 */
export class PageUse {
  readonly #pageCount: number;
  readonly #bits: Uint8Array;

  constructor(pageCount: number) {
    this.#pageCount = pageCount;
    this.#bits = new Uint8Array(Math.ceil(pageCount / 8));
  }

  /** @throws BboltError if the page or one of its overflow pages was visited before */
  readonly visit = ({ header, site }: StoredPage): void => {
    for (let id = header.id; id <= header.id + header.overflow; id++) {
      if (this.isUsed(id)) throw new BboltError(site, `page ${id}: multiple references`);
      this.#use(id);
    }
  };

  /**
   * Checks the freelist after all trees were visited. A stored freelist must contain exactly the
   * pages that are not in use.
   *
   * @throws BboltError
   */
  async checkFreelist(file: Pick<BboltFile, 'freelist'>): Promise<void> {
    const { value: fault } = await this.freelistFaults(file).next();
    if (fault !== undefined) throw fault;
  }

  /** Yields all faults of the freelist; {@link checkFreelist} throws the first one. */
  async *freelistFaults(file: Pick<BboltFile, 'freelist'>): AsyncGenerator<BboltError, undefined> {
    const freelist = await file.freelist();
    if (freelist === undefined) return undefined;
    this.visit(freelist.page);
    const { site } = freelist.page;
    for (const id of freelist.ids) {
      if (id < 2 || id >= this.#pageCount) {
        yield new BboltError(site, `page ${id} of the freelist is out of bounds`);
      } else if (this.isUsed(id)) {
        yield new BboltError(site, `page ${id}: reachable freed`);
      } else {
        this.#use(id);
      }
    }
    for (let id = 2; id < this.#pageCount; id++) {
      if (!this.isUsed(id)) yield new BboltError(site, `page ${id}: unreachable unfreed`);
    }
    return undefined;
  }

  /** Whether a page was visited or, after {@link checkFreelist}, is in the freelist. */
  isUsed(id: number): boolean {
    return ((this.#bits[id >> 3] ?? 0) & (1 << (id & 7))) !== 0;
  }

  #use(id: number): void {
    this.#bits[id >> 3] = (this.#bits[id >> 3] ?? 0) | (1 << (id & 7));
  }
}
