import type { FileHandle } from '../../../base/platform/files/fs.js';
import { META_MAGIC, META_PAGE_BYTES } from '../../../storage/bbolt/meta.js';
import {
  decodePageHeader,
  PAGE_HEADER_BYTES,
  type PageHeader,
  readU64,
} from '../../../storage/bbolt/page.js';

/** Maximum size of a page to read, including overflow pages. etcd's limits are far lower. */
const MAX_PAGE_BYTES = 1024 * 1024 * 1024;

/** A page with its overflow pages. */
export interface RawPage {
  readonly header: PageHeader;
  readonly bytes: Buffer;
}

/**
 * Reads and writes the pages of a bbolt file without regard to its trees, so it also works on
 * damaged files. It only needs the page size in the first meta page. Errors have bbolt's messages
 * (bbolt: internal/guts_cli).
 */
export class RawPages {
  readonly file: FileHandle;
  readonly pageBytes: number;
  readonly #pageCount: number;

  private constructor(file: FileHandle, meta: Buffer) {
    this.file = file;
    this.pageBytes = meta.readUInt32LE(8);
    this.#pageCount = readU64(meta, 40);
  }

  /** @throws Error if the file does not begin with a bbolt meta page */
  static async open(file: FileHandle): Promise<RawPages> {
    const page = await readExactly(file, 0, META_PAGE_BYTES);
    const meta = page.subarray(PAGE_HEADER_BYTES);
    if (meta.readUInt32LE(0) !== META_MAGIC) {
      throw new Error('read Page size: the Meta Page has wrong (unexpected) magic');
    }
    const pages = new RawPages(file, meta);
    if (pages.pageBytes >= META_PAGE_BYTES) return pages;
    throw new Error(`read Page size: ${pages.pageBytes} bytes are too few for a page`);
  }

  /** @throws Error if the header of the page is wrong, or the file ends before the page does */
  async read(id: number): Promise<RawPage> {
    const at = id * this.pageBytes;
    const first = await readExactly(this.file, at, this.pageBytes);
    const header = decodePageHeader(first, 0);
    if (header.id !== id) {
      throw new Error(`error: invalid value due to unexpected Page id: ${header.id} != ${id}`);
    }
    const { overflow } = header;
    if (overflow === 0) return { header, bytes: first };
    const length = (overflow + 1) * this.pageBytes;
    if (overflow >= this.#pageCount - 3 || length > MAX_PAGE_BYTES) {
      throw new Error(
        `error: invalid value, Page claims to have ${overflow} overflow pages (>=hwm=${this.#pageCount}). Interrupting to avoid risky OOM`,
      );
    }
    return { header, bytes: await readExactly(this.file, at, length) };
  }

  /** Writes a page at the position given by the page id in its header. */
  async write(bytes: Buffer): Promise<void> {
    await this.file.write([bytes], decodePageHeader(bytes, 0).id * this.pageBytes);
  }

  /** @throws Error if the file has no page with this number */
  async requirePage(id: number): Promise<void> {
    const count = Math.floor((await this.file.size()) / this.pageBytes);
    if (id >= count) throw new Error(`page ID (${id}) out of range [0, ${count})`);
  }
}

/** @throws Error `EOF` if the file is too short */
export async function readExactly(file: FileHandle, at: number, length: number): Promise<Buffer> {
  const isWithin = at + length <= (await file.size());
  const bytes = isWithin ? await file.read(at, length) : undefined;
  if (bytes?.length !== length) throw new Error('EOF');
  return bytes;
}
