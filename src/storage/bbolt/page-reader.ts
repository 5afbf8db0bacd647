import { EMPTY_BYTES } from '../../base/bytes.js';
import { PACKING_HEAD_BYTES, packingOf, packingText } from '../../base/packing.js';
import type { FileHandle } from '../../base/platform/files/fs.js';
import { readAtOnce } from '../file-chunks.js';
import { FileWindows } from '../file-windows.js';
import { BboltError, type BboltSite } from './bbolt-error.js';
import { type BboltMeta, decodeMetaPage, META_PAGE_BYTES, secondMetaOffsets } from './meta.js';
import {
  decodePageHeader,
  ELEMENT_BYTES,
  HUGE_COUNT,
  PAGE_BYTES,
  PAGE_HEADER_BYTES,
  type PageHeader,
  PageKind,
  readU64,
} from './page.js';

/**
 * The file is read in windows of this many bytes, because neighbouring pages are usually read
 * together.
 */
const WINDOW_BYTES = 256 * 1024;
/**
 * Maximum length of a page that is read, including its overflow pages. etcd's own limits are much
 * lower.
 */
const MAX_PAGE_GROUP_BYTES = 1024 * 1024 * 1024;

/** A page including its overflow pages. */
export interface StoredPage {
  readonly header: PageHeader;
  /**
   * The page with its overflow pages. Overflow pages after the end of the contents are left out.
   */
  readonly bytes: Buffer;
  readonly site: BboltSite;
}

/** Reads pages of a bbolt file through a bounded cache. */
export class PageReader {
  readonly path: string;
  readonly meta: BboltMeta;
  readonly #file: FileHandle;
  readonly #windows: FileWindows;
  /** The pages that {@link readRun} has read last, and their place in the file. */
  #run: Buffer = EMPTY_BYTES;
  #runOffset = 0;
  #runMemory: Buffer | undefined;
  /** The two meta pages, as they were before {@link isChanged} last found no commit. */
  #unchangedHead: Buffer | undefined;

  private constructor(file: FileHandle, meta: BboltMeta, reuses: boolean) {
    this.path = file.path;
    this.meta = meta;
    this.#file = file;
    this.#windows = new FileWindows(file, Math.max(WINDOW_BYTES, meta.pageBytes), {
      readsAhead: true,
      reuses,
    });
  }

  /** @throws BboltError if neither meta page is valid, or the file is truncated */
  static async open(file: FileHandle): Promise<PageReader> {
    const meta = await readMeta(file);
    const size = await file.size();
    const needed = meta.highWaterMark * meta.pageBytes;
    if (size < needed) {
      const site = { file: file.path, offset: size };
      throw new BboltError(site, `the file has only ${size} of its ${needed} bytes`);
    }
    return new PageReader(file, meta, false);
  }

  /**
   * Returns a reader for one scan of a tree. A page that it returns is valid only until several
   * more pages have been read. Wait until the reader is {@link settled} before the file is closed.
   */
  forScan(): PageReader {
    return new PageReader(this.#file, this.meta, true);
  }

  /** Whether a commit changed the file since it was opened. */
  async isChanged(): Promise<boolean> {
    // Every lookup asks, and to compare the meta pages is much quicker than to check them.
    const head = await readAtOnce(this.#file, 0, Buffer.allocUnsafe(this.#headBytes));
    if (this.#unchangedHead?.equals(head)) return false;
    const isChanged = (await readMeta(this.#file)).transaction !== this.meta.transaction;
    if (!isChanged) this.#unchangedHead = head;
    return isChanged;
  }

  get #headBytes(): number {
    return this.meta.pageBytes + META_PAGE_BYTES;
  }

  /**
   * Returns a page with its overflow pages.
   *
   * @throws BboltError if the page is out of bounds, truncated or too large, or if its header has a
   *   different page number
   */
  async read(id: number): Promise<StoredPage> {
    const page = this.#single(id, await this.#firstPage(this.#offsetOf(id)));
    const { header, bytes: first, site } = page;
    const whole = this.#wholeInCache(page);
    if (whole !== undefined) return whole;
    if (id + header.overflow >= this.meta.highWaterMark) {
      throw new BboltError(site, `page ${id} overflows out of bounds`);
    }
    const headBytes = PAGE_HEADER_BYTES + header.count * ELEMENT_BYTES;
    const bytes =
      this.#groupBytes(header, first) ??
      this.#groupBytes(header, await this.#readExactly(site.offset, headBytes)) ??
      this.meta.pageBytes;
    if (bytes > MAX_PAGE_GROUP_BYTES) {
      throw new BboltError(site, `page ${id} holds ${bytes} bytes, which is too much`);
    }
    return { header, bytes: await this.#readExactly(site.offset, bytes), site };
  }

  /**
   * Returns the page if it is in the cache with its overflow pages; otherwise undefined.
   *
   * @throws BboltError like {@link read}
   */
  peek(id: number): StoredPage | undefined {
    const first = this.#cached(this.#offsetOf(id), this.meta.pageBytes);
    if (first?.length !== this.meta.pageBytes) return undefined;
    return this.#wholeInCache(this.#single(id, first));
  }

  /** Maximum number of pages for {@link readRun}. */
  get runPages(): number {
    return Math.ceil(WINDOW_BYTES / this.meta.pageBytes);
  }

  /**
   * Reads `count` pages while the thread waits, over those of the last call. Returns the first page
   * with its overflow pages, or undefined if only {@link read} can read it.
   *
   * @param before number of pages before the first one to read too
   * @throws BboltError like {@link read}
   */
  readRun(id: number, count: number, before = 0): StoredPage | undefined {
    if (this.#file.readSync === undefined) return undefined;
    const { pageBytes } = this.meta;
    this.#runMemory ??= Buffer.allocUnsafeSlow(this.runPages * pageBytes);
    this.#runOffset = this.#offsetOf(id) - before * pageBytes;
    const memory = this.#runMemory.subarray(0, (before + count) * pageBytes);
    this.#run = this.#file.readSync(this.#runOffset, memory);
    const page = this.peek(id);
    if (page !== undefined || this.#run.length < memory.length) return page;
    const needed = decodePageHeader(this.#run, before * pageBytes).overflow + 1;
    return needed > count && needed <= this.runPages ? this.readRun(id, needed) : undefined;
  }

  #cached(offset: number, length: number): Buffer | undefined {
    const at = offset - this.#runOffset;
    if (at >= 0 && at + length <= this.#run.length) return this.#run.subarray(at, at + length);
    return this.#windows.peek(offset, length);
  }

  /**
   * Returns the page with its overflow pages if they are in the cache, as is usual for values of a
   * few kilobytes; otherwise undefined.
   */
  #wholeInCache(page: StoredPage): StoredPage | undefined {
    const { header, bytes: first, site } = page;
    if (header.overflow === 0) return page;
    if (header.id + header.overflow >= this.meta.highWaterMark) return undefined;
    const length = this.#groupBytes(header, first);
    if (length === undefined) return undefined;
    const bytes = this.#cached(site.offset, length);
    return bytes?.length === length ? { header, bytes, site } : undefined;
  }

  /** Resolves when no read-ahead is in progress. */
  settled(): Promise<void> {
    return this.#windows.settled();
  }

  #offsetOf(id: number): number {
    if (id < 2 || id >= this.meta.highWaterMark) {
      throw new BboltError({ file: this.path, offset: 0 }, `page ${id} is out of bounds`);
    }
    return id * this.meta.pageBytes;
  }

  #single(id: number, bytes: Buffer): StoredPage {
    const site = { file: this.path, offset: this.#offsetOf(id) };
    const header = decodePageHeader(bytes, 0);
    if (header.id !== id)
      throw new BboltError(site, `the header of page ${id} has the number ${header.id}`);
    return { header, bytes, site };
  }

  /**
   * Returns how many bytes of a page and its overflow pages must be read. The result is derived
   * from the end of the last element. The number of overflow pages in the header is only an upper
   * limit, because in a damaged header it could cover the whole file.
   *
   * @param start the first bytes of the page. If they do not include the last element, the result
   *   is undefined
   */
  #groupBytes({ flags, count, overflow }: PageHeader, start: Buffer): number | undefined {
    const { pageBytes } = this.meta;
    const all = (overflow + 1) * pageBytes;
    let end: number;
    if (flags === PageKind.freelist) {
      const isHuge = count === HUGE_COUNT;
      const ids = isHuge ? readU64(start, PAGE_HEADER_BYTES) + 1 : count;
      end = PAGE_HEADER_BYTES + 8 * ids;
    } else {
      const at = PAGE_HEADER_BYTES + Math.max(0, count - 1) * ELEMENT_BYTES;
      if (at + ELEMENT_BYTES > all) return pageBytes;
      if (at + ELEMENT_BYTES > start.length) return undefined;
      const element = start.subarray(at, at + ELEMENT_BYTES);
      end = at + (flags === PageKind.leaf ? leafElementEnd(element) : branchElementEnd(element));
    }
    return Math.min(all, Math.max(1, Math.ceil(end / pageBytes)) * pageBytes);
  }

  async #firstPage(offset: number): Promise<Buffer> {
    const page = await this.#windows.read(offset, this.meta.pageBytes);
    if (page.length === this.meta.pageBytes) return page;
    throw new BboltError(
      { file: this.path, offset: offset + page.length },
      'the file was truncated while it was read',
    );
  }

  async #readExactly(offset: number, length: number): Promise<Buffer> {
    const bytes = await this.#file.read(offset, length);
    if (bytes.length === length) return bytes;
    throw new BboltError(
      { file: this.path, offset: offset + bytes.length },
      'the file was truncated while it was read',
    );
  }
}

/** Returns where the data of an element ends, relative to the start of the element. */
function leafElementEnd(element: Buffer): number {
  return element.readUInt32LE(4) + element.readUInt32LE(8) + element.readUInt32LE(12);
}

function branchElementEnd(element: Buffer): number {
  return element.readUInt32LE(0) + element.readUInt32LE(4);
}

/** Whether both meta pages are valid. Otherwise the one that is read may be that of an older commit. */
export async function hasBothMetaPages(file: FileHandle): Promise<boolean> {
  const first = decodeMetaPage(await file.read(0, PAGE_BYTES), 0);
  return typeof first !== 'string' && (await readMetaAt(file, first.pageBytes)) !== undefined;
}

/** Whether the meta pages describe two trees, as after any commit. Those of a snapshot describe one. */
export async function hasTwoStates(file: FileHandle): Promise<boolean> {
  const first = decodeMetaPage(await file.read(0, PAGE_BYTES), 0);
  if (typeof first === 'string') return false;
  const second = await readMetaAt(file, first.pageBytes);
  return second !== undefined && second.root !== first.root;
}

/** Returns the valid meta page with the newer transaction. */
async function readMeta(file: FileHandle): Promise<BboltMeta> {
  const first = decodeMetaPage(await file.read(0, PAGE_BYTES), 0);
  if (typeof first !== 'string') {
    const second = await readMetaAt(file, first.pageBytes);
    const isNewer = second !== undefined && second.transaction > first.transaction;
    return isNewer ? second : first;
  }
  for (const offset of secondMetaOffsets()) {
    const second = await readMetaAt(file, offset);
    if (second !== undefined) return second;
  }
  const packing = packingOf(await file.read(0, PACKING_HEAD_BYTES));
  const reason = packing === undefined ? first : `${packingText(packing)}; unpack it first`;
  throw new BboltError({ file: file.path, offset: 0 }, reason);
}

/**
 * Reads the second meta page, assuming pages of `pageBytes`. Returns undefined if there is no valid
 * meta page at that offset.
 */
async function readMetaAt(file: FileHandle, pageBytes: number): Promise<BboltMeta | undefined> {
  const meta = decodeMetaPage(await file.read(pageBytes, META_PAGE_BYTES), 0);
  return typeof meta === 'string' || meta.pageBytes !== pageBytes ? undefined : meta;
}
