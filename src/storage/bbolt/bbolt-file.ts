import { quoteGo } from '../../base/go-format.js';
import type { FileHandle, Fs } from '../../base/platform/files/fs.js';
import { readAtOnce } from '../file-chunks.js';
import { PlacedRow, SCAN_STEP_BYTES } from '../placed-row.js';
import { BboltError } from './bbolt-error.js';
import { decodeBranch } from './branch.js';
import {
  type BucketRoot,
  decodeBucket,
  elementsOf,
  type LeafPlaces,
  type StoredElement,
} from './leaf.js';
import { LeafCursor, leafOf, MAX_DEPTH, type PageVisitor, pageKindError } from './leaf-cursor.js';
import { HUGE_COUNT, PageKind, readU64 } from './page.js';
import { PageReader, type StoredPage } from './page-reader.js';

export type { PageVisitor };

export interface BboltBucket {
  readonly name: Buffer;
  readonly root: BucketRoot;
}

export interface BboltWalkOptions {
  readonly visit?: PageVisitor | undefined;
  /** Iterate from the highest key to the lowest. Default false. */
  readonly reverse?: boolean | undefined;
  /** Begin with the page that would have this key. Not for `reverse`. */
  readonly from?: Buffer | undefined;
  /**
   * Whether the memory of rows may be reused once the caller requests the next rows. This saves
   * memory. Default false.
   */
  readonly reuses?: boolean | undefined;
  /** With `reuses`: whether the thread waits for the disk, which costs less in a long scan. */
  readonly blocks?: boolean | undefined;
  /** If set, a damaged page is reported here and left out, instead of ending the iteration. */
  readonly onDamage?: ((error: BboltError) => void) | undefined;
}

/**
 * Reads a bbolt file. This class takes no lock, never writes, and uses an amount of memory that
 * does not depend on the file's size. Everything it reads is checked: page numbers, bounds, page
 * types and key order. Nested buckets, which etcd never creates, are reported as an error.
 */
export class BboltFile {
  readonly path: string;
  readonly #file: FileHandle;
  readonly #pages: PageReader;

  private constructor(file: FileHandle, pages: PageReader) {
    this.path = file.path;
    this.#file = file;
    this.#pages = pages;
  }

  /**
   * @throws BboltError if the file is not a bbolt file, or is truncated
   * @throws ErrnoException if the file cannot be read
   */
  static async open(fs: Fs, path: string): Promise<BboltFile> {
    const file = await fs.open(path, { read: true });
    try {
      return new BboltFile(file, await PageReader.open(file));
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  get pageBytes(): number {
    return this.#pages.meta.pageBytes;
  }

  /** Number of the last transaction at the time the file was opened. */
  get transaction(): bigint {
    return this.#pages.meta.transaction;
  }

  /** Root page of the tree that contains the buckets. */
  get root(): number {
    return this.#pages.meta.root;
  }

  /** Number of allocated pages, including free ones. */
  get pageCount(): number {
    return this.#pages.meta.highWaterMark;
  }

  /** Whether the file contains a list of its free pages. */
  get storesFreelist(): boolean {
    return this.#pages.meta.freelist !== undefined;
  }

  /** Length of all pages in bytes. The file may be longer; the rest is unused. */
  get bytes(): number {
    return this.pageCount * this.pageBytes;
  }

  /**
   * Returns a page with its overflow pages, whether or not it is in use. The two meta pages are
   * excluded.
   * @throws BboltError
   */
  page(id: number): Promise<StoredPage> {
    return this.#pages.read(id);
  }

  /**
   * Returns the bytes of a page without its overflow pages, and without any check.
   * @throws BboltError if the file ends before the end of the page
   */
  async rawPage(id: number): Promise<Buffer> {
    const offset = id * this.pageBytes;
    const bytes = await this.#file.read(offset, this.pageBytes);
    if (bytes.length === this.pageBytes) return bytes;
    throw new BboltError({ file: this.path, offset }, `page ${id} is out of bounds`);
  }

  /** Iterates over the buckets, sorted by name. */
  async *buckets(visit?: PageVisitor): AsyncGenerator<BboltBucket> {
    for await (const leaf of this.#leaves(this.#pages.meta.root, { visit })) {
      for (const { key, value, isBucket } of elementsOf(leaf)) {
        const offset = leaf.site.offset + (value.byteOffset - leaf.bytes.byteOffset);
        const site = { file: this.path, offset };
        if (!isBucket) throw new BboltError(site, `${quoteGo(key)} is not a bucket`);
        yield { name: key, root: decodeBucket(value, site) };
      }
    }
  }

  /** Returns the bucket with this name, if it exists. */
  async bucket(name: string): Promise<BboltBucket | undefined> {
    const wanted = Buffer.from(name, 'latin1');
    for await (const bucket of this.buckets()) if (bucket.name.equals(wanted)) return bucket;
    return undefined;
  }

  /** Iterates over the rows of a bucket in key order, one leaf page at a time. */
  async *rows(bucket: BboltBucket, visit?: PageVisitor): AsyncGenerator<StoredElement[]> {
    yield* this.walk(bucket, { visit });
  }

  /** Returns all rows of a small bucket; none if it does not exist. */
  async allRows(name: string): Promise<[key: Buffer, value: Buffer][]> {
    const bucket = await this.bucket(name);
    const rows: [Buffer, Buffer][] = [];
    if (bucket === undefined) return rows;
    for await (const elements of this.rows(bucket)) {
      for (const { key, value } of elements) rows.push([key, value]);
    }
    return rows;
  }

  /** Like {@link rows}, but optionally in reverse order. */
  async *walk(bucket: BboltBucket, options: BboltWalkOptions): AsyncGenerator<StoredElement[]> {
    const { root } = bucket;
    const isReverse = options.reverse === true;
    if ('inline' in root) {
      const elements = elementsOf(this.#requireRowsOnly(root.inline));
      if (elements.length > 0) yield isReverse ? elements.toReversed() : elements;
      return;
    }
    for await (const leaf of this.#leaves(root.page, options)) {
      const nested = this.#nestedBucket(leaf);
      if (nested !== undefined) {
        passDamage(nested, options);
        continue;
      }
      const elements = elementsOf(leaf);
      yield isReverse ? elements.toReversed() : elements;
    }
  }

  /**
   * Like {@link rows}, but passes whole leaf pages to `take` and creates no object for each row.
   * A leaf is valid only during the call, and a promise that it returns is awaited. This is for tools
   * that read whole files: the thread waits for the disk.
   */
  async eachLeaf(
    { root }: BboltBucket,
    visit: PageVisitor | undefined,
    take: (leaf: LeafPlaces) => unknown,
  ): Promise<void> {
    if ('inline' in root) {
      await take(this.#requireRowsOnly(root.inline));
      return;
    }
    const pages = this.#pages.forScan();
    const cursor = new LeafCursor(pages, root.page, { visit, blocks: true });
    try {
      for (;;) {
        const next = cursor.next();
        const leaf = next instanceof Promise ? await next : next;
        if (leaf === undefined) return;
        const taking = take(this.#requireRowsOnly(leaf));
        if (taking instanceof Promise) await taking;
      }
    } finally {
      await pages.settled();
    }
  }

  /**
   * Passes the rows of a bucket to `take` in key order, and yields after every
   * {@link SCAN_STEP_BYTES}. As in {@link eachLeaf}, the thread waits for the disk.
   */
  async *scan(
    { root }: BboltBucket,
    options: Pick<BboltWalkOptions, 'visit' | 'from'>,
    take: (row: PlacedRow) => void,
  ): AsyncGenerator<void> {
    const row = new PlacedRow();
    if ('inline' in root) return eachRow(this.#requireRowsOnly(root.inline), row, take);
    const pages = this.#pages.forScan();
    const cursor = new LeafCursor(pages, root.page, { ...options, blocks: true });
    try {
      for (let bytes = 0; ;) {
        const next = cursor.next();
        const leaf = next instanceof Promise ? await next : next;
        if (leaf === undefined) return;
        eachRow(this.#requireRowsOnly(leaf), row, take);
        bytes += leaf.bytes.length;
        if (bytes < SCAN_STEP_BYTES) continue;
        bytes = 0;
        yield;
      }
    } finally {
      await pages.settled();
    }
  }

  /** Reads any bytes, such as a value whose position {@link scan} has told. */
  bytesAt(position: number, memory: Buffer): Buffer | Promise<Buffer> {
    return readAtOnce(this.#file, position, memory);
  }

  /**
   * Whether a commit changed the file since it was opened. If so, the data read may mix two states.
   */
  isChanged(): Promise<boolean> {
    return this.#pages.isChanged();
  }

  /** Returns the value of a key, or undefined if the key does not exist. */
  async get(bucket: BboltBucket, key: Uint8Array): Promise<Buffer | undefined> {
    const find = (leaf: LeafPlaces): Buffer | undefined =>
      elementsOf(this.#requireRowsOnly(leaf)).find((element) => element.key.equals(key))?.value;
    if ('inline' in bucket.root) return find(bucket.root.inline);
    let page = await this.#pages.read(bucket.root.page);
    for (let depth = 0; depth < MAX_DEPTH; depth++) {
      if (page.header.flags !== PageKind.branch) return find(leafOf(page));
      const children = decodeBranch(page.bytes, page.site);
      const child = children.findLast((each) => each.key.compare(key) <= 0) ?? children[0];
      if (child === undefined) return undefined;
      page = await this.#pages.read(child.page);
    }
    throw new BboltError(page.site, 'the tree has a loop');
  }

  /**
   * Returns the freelist page and the page numbers that it lists, or undefined if the file stores
   * no freelist.
   */
  async freelist(): Promise<{ page: StoredPage; ids: number[] } | undefined> {
    const { freelist } = this.#pages.meta;
    if (freelist === undefined) return undefined;
    const page = await this.#pages.read(freelist);
    if (page.header.flags !== PageKind.freelist) throw pageKindError(page, 'a freelist');
    const isHuge = page.header.count === HUGE_COUNT;
    const count = isHuge ? readU64(page.bytes, 16) : page.header.count;
    const start = isHuge ? 24 : 16;
    if (start + count * 8 > page.bytes.length) {
      throw new BboltError(page.site, `a freelist of ${count} pages is cut off`);
    }
    const ids: number[] = [];
    for (let index = 0; index < count; index++) ids.push(readU64(page.bytes, start + index * 8));
    return { page, ids };
  }

  async close(): Promise<void> {
    await this.#pages.settled();
    await this.#file.close();
  }

  #requireRowsOnly(leaf: LeafPlaces): LeafPlaces {
    const nested = this.#nestedBucket(leaf);
    if (nested !== undefined) throw nested;
    return leaf;
  }

  #nestedBucket({ firstBucket, places, site }: LeafPlaces): BboltError | undefined {
    if (firstBucket === -1) return undefined;
    const offset = site.offset + (places[2 * firstBucket] ?? 0);
    return new BboltError({ file: this.path, offset }, 'a bucket within a bucket is not supported');
  }

  async *#leaves(root: number, options: BboltWalkOptions): AsyncGenerator<LeafPlaces> {
    const pages = options.reuses === true ? this.#pages.forScan() : this.#pages;
    const cursor = new LeafCursor(pages, root, options);
    try {
      for (;;) {
        try {
          const next = cursor.next();
          const leaf = next instanceof Promise ? await next : next;
          if (leaf === undefined) return;
          yield leaf;
        } catch (error) {
          passDamage(error, options);
          cursor.skip();
        }
      }
    } finally {
      await pages.settled();
    }
  }
}

/** Moves `row` over the elements of a leaf. */
function eachRow(leaf: LeafPlaces, row: PlacedRow, take: (row: PlacedRow) => void): void {
  const { bytes, count, places, site } = leaf;
  row.keyBytes = bytes;
  row.bytes = bytes;
  for (let index = 0; index < count; index++) {
    row.keyStart = places[2 * index] as number;
    row.keyEnd = places[2 * index + 1] as number;
    row.start = row.keyEnd;
    row.end = places[2 * index + 2] as number;
    row.position = site.offset + row.start;
    take(row);
  }
}

/** Throws an error, unless it is damage and the walk goes on behind that. */
function passDamage(error: unknown, { onDamage }: BboltWalkOptions): void {
  if (onDamage === undefined || !(error instanceof BboltError)) throw error;
  onDamage(error);
}
