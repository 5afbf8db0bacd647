import type { FileHandle, Fs } from '../../base/platform/files/fs.js';
import { readAtOnce } from '../file-chunks.js';
import { FileWindows, KEPT_WINDOWS } from '../file-windows.js';
import { PlacedRow, SCAN_STEP_BYTES } from '../placed-row.js';
import { BUCKETS, type Bucket, type Row } from './backend.js';
import { decodeTableList } from './format-record.js';
import {
  decodeLmdbLeaf,
  decodeLmdbMeta,
  LMDB_PAGE_BYTES,
  LmdbFileError,
  type LmdbLeafNode,
  type LmdbMeta,
  type LmdbPage,
  type LmdbTree,
  lmdbError,
  META_PAGES,
  NODE_HEADER_BYTES,
  type OverflowValue,
  PAGE_HEADER_BYTES,
  requireTreePage,
  requireValuePage,
  transactionOf,
} from './lmdb-page.js';
import type { LmdbPin } from './lmdb-pin.js';
import {
  type Branch,
  decodeBranch,
  requireInFile,
  requireOrder,
  TreeWalk,
  type WalkOptions,
  type WalkStep,
} from './lmdb-walk.js';
import { checksumAt, Digest, isSoundRow, withoutChecksum } from './row-checksum.js';
import { repeatedRevision, wrongChecksum, wrongDigest } from './row-damage.js';

const WINDOW_BYTES = 256 * 1024;
/** Longest value that is read, in bytes. etcd's own limits are much lower. */
const MAX_VALUE_BYTES = 1024 * 1024 * 1024;
/**
 * Maximum number of times that the meta pages are read. A commit may change them during a read, so
 * they are read until two reads return the same bytes.
 */
const META_READS = 16;

export interface LmdbFileTree extends LmdbTree {
  /** Set if the values have checksums, which the reader verifies and removes. */
  readonly checked?: { readonly bucket: Bucket; readonly digest: Digest } | undefined;
}

/** A named table of the file. */
export interface LmdbFileTable {
  readonly name: Buffer;
  readonly tree: LmdbFileTree;
}

/**
 * Called with the pages `first` to `first + count - 1`: one page of a tree, or all pages of a
 * value.
 */
type LmdbPageVisitor = (first: number, count: number, kind: 'page' | 'value') => void;

export interface LmdbWalkOptions {
  /** Called with each page before its contents are examined. */
  readonly visit?: LmdbPageVisitor | undefined;
  /** Iterate from the highest key to the lowest. Default false. */
  readonly reverse?: boolean | undefined;
  /**
   * Whether the memory of rows may be reused once the caller requests the next rows. This saves
   * memory. Default false.
   */
  readonly reuses?: boolean | undefined;
  /** If set, a damaged page or row is reported here and left out, after the rows before it. */
  readonly onDamage?: ((error: LmdbFileError) => void) | undefined;
}

interface LmdbScan extends LmdbWalkOptions, Pick<WalkOptions, 'only' | 'start'> {
  /** Reads leaf pages and large values. */
  readonly windows: FileWindows;
  /** Whether damage was left out, so that the tree's totals cannot be right. */
  hasSkipped?: boolean;
}

interface NewestMeta extends LmdbMeta {
  /**
   * Whether this is the first commit to the file. Its pages may then be copies from another file,
   * with that file's transaction numbers.
   */
  readonly isFirst: boolean;
}

interface Leaf {
  readonly page: LmdbPage;
  readonly nodes: LmdbLeafNode[];
}

/**
 * Reads an LMDB file without using LMDB, which would map the file and trust its contents. This
 * class takes no lock, never writes, checks everything it reads, and uses an amount of memory that
 * does not depend on the file's size.
 *
 * A file that a server is writing to stays readable as long as it is pinned (`lmdb-pin.ts`).
 * Without a pin, pages that were overwritten in the meantime are reported as an error.
 */
export class LmdbFile {
  readonly path: string;
  readonly meta: NewestMeta;
  readonly #file: FileHandle;
  readonly #windows: FileWindows;
  /** The branches of the last search, by level. The next key is usually near the last one. */
  readonly #searched = new Map<number, Branch>();

  private constructor(file: FileHandle, meta: NewestMeta) {
    this.path = file.path;
    this.meta = meta;
    this.#file = file;
    this.#windows = new FileWindows(file, WINDOW_BYTES);
  }

  /**
   * @throws LmdbFileError if the file is not an LMDB file, or if a meta page or a root page is
   *   damaged
   * @throws ErrnoException if the file cannot be read
   */
  static async open(fs: Fs, path: string): Promise<LmdbFile> {
    const file = await fs.open(path, { read: true });
    try {
      const opened = new LmdbFile(file, await readNewestMeta(file));
      await opened.#requireNewestRoots();
      return opened;
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  /** Number of pages up to the last one in use. */
  get pageCount(): number {
    return this.meta.lastPage + 1;
  }

  get bytes(): number {
    return this.pageCount * LMDB_PAGE_BYTES;
  }

  /**
   * Whether a commit may have overwritten pages since the file was opened.
   *
   * @param pin a pin that was taken before the file was opened
   */
  async isChanged(pin?: LmdbPin): Promise<boolean> {
    const read = this.meta.transaction;
    const newest = (await readNewestMeta(this.#file)).transaction;
    return newest !== read && !(await pin?.hasKept(read, newest));
  }

  /** Iterates over the tables, sorted by name. */
  async *tables(options: LmdbWalkOptions = {}): AsyncGenerator<LmdbFileTable> {
    const scan = { ...options, windows: this.#windows };
    for await (const { page, nodes } of this.#leaves(this.meta.tables, scan)) {
      const { trees, digests } = decodeTableList(page, nodes);
      for (const [name, tree] of trees) {
        const bucket = BUCKETS.find((each) => each === name);
        const checked = bucket && digests && { bucket, digest: digests[bucket] };
        yield { name: Buffer.from(name, 'latin1'), tree: { ...tree, checked } };
      }
    }
  }

  /** Iterates over the rows of a tree in key order, at most one leaf page at a time. */
  async *rows(tree: LmdbFileTree, options: LmdbWalkOptions = {}): AsyncGenerator<Row[]> {
    const reuses = options.reuses === true;
    const windows = reuses
      ? new FileWindows(this.#file, WINDOW_BYTES, { readsAhead: true, reuses })
      : this.#windows;
    const scan: LmdbScan = { ...options, windows };
    const seen = new Digest();
    try {
      for await (const { page, nodes } of this.#leaves(tree, scan)) {
        let rows: Row[] = [];
        for (const node of nodes) {
          try {
            const stored = await this.#valueOf(node, page, scan);
            const value = verified(tree, page, node, stored);
            seen.add(checksumAt(stored, value.length));
            rows.push([node.key, value]);
          } catch (error) {
            if (scan.onDamage !== undefined && rows.length > 0) yield rows.splice(0);
            passDamage(error, scan);
          }
          // Each large value may use a different window, so yield before the first window is
          // reused.
          if (!reuses || node.kind === 'value' || rows.length < KEPT_WINDOWS) continue;
          yield rows;
          rows = [];
        }
        if (rows.length > 0) yield rows;
      }
      this.#requireDigest(tree, seen, scan);
    } finally {
      await windows.settled();
    }
  }

  /**
   * Passes the rows of a tree to `take` in key order, and yields after every {@link SCAN_STEP_BYTES}.
   * @param options with `from`, most rows before that key are left out
   */
  async *scan(
    tree: LmdbFileTree,
    { visit, from }: Pick<LmdbWalkOptions, 'visit'> & { readonly from?: Buffer | undefined },
    take: (row: PlacedRow) => void,
  ): AsyncGenerator<void> {
    const windows = new FileWindows(this.#file, WINDOW_BYTES, { readsAhead: true, reuses: true });
    const scan: LmdbScan = { visit, start: from, windows, reuses: true };
    const [row, seen] = [new PlacedRow(), new Digest()];
    let bytes = 0;
    try {
      for await (const { page, nodes } of this.#leaves(tree, scan)) {
        for (const node of nodes) {
          const isInline = node.kind === 'value';
          const stored = isInline ? (node.value as Buffer) : await this.#valueOf(node, page, scan);
          row.keyBytes = node.key;
          row.keyEnd = node.key.length;
          row.bytes = verified(tree, page, node, stored);
          row.end = row.bytes.length;
          row.position = positionOf(node, page);
          seen.add(checksumAt(stored, row.end));
          take(row);
          bytes += row.keyEnd + row.end;
          if (bytes < SCAN_STEP_BYTES) continue;
          bytes = 0;
          yield;
        }
      }
      this.#requireDigest(tree, seen, scan);
    } finally {
      await windows.settled();
    }
  }

  /** Reads any bytes, such as a value whose position {@link scan} has told. */
  bytesAt(position: number, memory: Buffer): Buffer | Promise<Buffer> {
    return readAtOnce(this.#file, position, memory);
  }

  #requireDigest({ checked, root = 0 }: LmdbFileTree, seen: Digest, scan: LmdbScan): void {
    if (!isWhole(scan) || checked === undefined || checked.digest.equals(seen)) return;
    throw lmdbError({ file: this.path, number: root }, 0, wrongDigest(checked.bucket));
  }

  /** Returns the value of a key, or undefined if the key does not exist. */
  async get(tree: LmdbFileTree, key: Uint8Array): Promise<Buffer | undefined> {
    const scan = { windows: this.#windows, only: key };
    for await (const { page, nodes } of this.#leaves(tree, scan)) {
      const found = nodes.find((node) => node.key.equals(key));
      if (found !== undefined)
        return verified(tree, page, found, await this.#valueOf(found, page, scan));
      // The row may be one whose key is damaged.
      for (const node of tree.checked === undefined ? [] : nodes) {
        verified(tree, page, node, await this.#valueOf(node, page, scan));
      }
    }
    return undefined;
  }

  async #read(number: number, windows: FileWindows): Promise<LmdbPage> {
    const bytes = await windows.read(number * LMDB_PAGE_BYTES, LMDB_PAGE_BYTES);
    const page = { file: this.path, number, bytes };
    if (bytes.length === LMDB_PAGE_BYTES) return page;
    throw lmdbError(page, bytes.length, `it is truncated: page ${number} is missing`);
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  async *#leaves(tree: LmdbTree, options: LmdbScan): AsyncGenerator<Leaf> {
    const walk = new TreeWalk(tree, options);
    let entries = 0;
    for (let step = walk.next(); step !== undefined; step = walk.next()) {
      try {
        if (step.level > 1) {
          walk.enter(step, await this.#branch(step, options));
          continue;
        }
        const leaf = await this.#leaf(step, options);
        entries += leaf.nodes.length;
        yield leaf;
      } catch (error) {
        passDamage(error, options);
      }
    }
    if (!isWhole(options) || entries === tree.entries) return;
    const root = { file: this.path, number: tree.root ?? 0 };
    throw lmdbError(root, 0, `the tree has ${entries} rows instead of ${tree.entries}`);
  }

  async #leaf(step: WalkStep, options: LmdbScan): Promise<Leaf> {
    const { number, level } = step;
    const page = await this.#page(number, level, options.windows);
    options.visit?.(number, 1, 'page');
    let nodes = decodeLmdbLeaf(page);
    // Reading a large value may overwrite the window that holds this leaf, so copy the leaf.
    const isInDanger = options.reuses === true && nodes.some(({ kind }) => kind === 'overflow');
    if (isInDanger) nodes = decodeLmdbLeaf({ ...page, bytes: Buffer.from(page.bytes) });
    requireOrder(page, nodes, step);
    if (nodes.length === 0) throw lmdbError(page, 0, `leaf ${number} is empty`);
    return { page, nodes: options.reverse === true ? nodes.reverse() : nodes };
  }

  async #branch({ number, level }: WalkStep, { only, visit }: LmdbScan): Promise<Branch> {
    const known = only && this.#searched.get(level);
    if (known?.page.number === number) return known;
    const page = await this.#page(number, level);
    visit?.(number, 1, 'page');
    const branch = decodeBranch(page);
    if (only !== undefined) this.#searched.set(level, branch);
    return branch;
  }

  /** Reads a page of a tree and checks its header. */
  async #page(number: number, level: number, windows = this.#windows): Promise<LmdbPage> {
    requireInFile(this.path, this.meta, number, 1);
    const page = await this.#read(number, windows);
    requireTreePage(page, level > 1 ? 'branch' : 'leaf', this.meta.transaction);
    return page;
  }

  async #valueOf(node: LmdbLeafNode, page: LmdbPage, options: LmdbScan): Promise<Buffer> {
    if (node.kind === 'value') return node.value as Buffer;
    if (node.kind === 'table') {
      throw lmdbError(page, node.offset, 'a table within a table is not supported');
    }
    const { first, pages, bytes } = node.value as OverflowValue;
    requireInFile(this.path, this.meta, first, pages);
    options.visit?.(first, pages, 'value');
    const head = await this.#read(first, options.windows);
    requireValuePage(head, pages, this.meta.transaction);
    if (bytes > MAX_VALUE_BYTES)
      throw lmdbError(head, 0, `a value has ${bytes} bytes, more than ${MAX_VALUE_BYTES}`);
    if (pages === 1) return head.bytes.subarray(PAGE_HEADER_BYTES, PAGE_HEADER_BYTES + bytes);
    const offset = first * LMDB_PAGE_BYTES + PAGE_HEADER_BYTES;
    const inMemory = options.windows.peek(offset, bytes);
    if (inMemory?.length === bytes) return inMemory;
    const value = await this.#file.read(offset, bytes);
    if (value.length === bytes) return value;
    throw lmdbError(head, value.length, `it is truncated: page ${first} is cut off`);
  }

  /**
   * Checks that the newest root page has the transaction number of the meta page. Every commit
   * writes at least one root page, so a different number means that a meta page is damaged. That
   * meta page could then point to an outdated tree.
   */
  async #requireNewestRoots(): Promise<void> {
    const { transaction, isFirst, tables, freePages } = this.meta;
    if (isFirst) return;
    let newest = 0;
    for (const { root, depth } of [tables, freePages]) {
      if (root !== undefined) {
        newest = Math.max(newest, transactionOf((await this.#page(root, depth)).bytes));
      }
    }
    if (newest === transaction) return;
    const meta = { file: this.path, number: transaction % META_PAGES };
    throw lmdbError(meta, 152, `its last transaction is ${newest}, not ${transaction}`);
  }
}

/** Whether a scan has seen all rows, so that the totals of its tree can be checked. */
function isWhole({ only, start, hasSkipped }: LmdbScan): boolean {
  return only === undefined && start === undefined && !hasSkipped;
}

/** Returns where the value of a row begins in the file. */
function positionOf({ kind, offset, key, value }: LmdbLeafNode, { number }: LmdbPage): number {
  if (kind === 'overflow')
    return (value as OverflowValue).first * LMDB_PAGE_BYTES + PAGE_HEADER_BYTES;
  return number * LMDB_PAGE_BYTES + offset + NODE_HEADER_BYTES + key.length;
}

/** Throws an error, unless it is damage and the scan goes on behind that. */
function passDamage(error: unknown, scan: LmdbScan): void {
  if (scan.onDamage === undefined || !(error instanceof LmdbFileError)) throw error;
  scan.hasSkipped = true;
  scan.onDamage(error);
}

/** Returns the value of a row without its checksum. */
function verified(
  { checked }: LmdbFileTree,
  page: LmdbPage,
  { key, offset }: LmdbLeafNode,
  stored: Buffer,
): Buffer {
  if (checked === undefined) return stored;
  if (!isSoundRow(checked.bucket, key, stored)) {
    const revision = repeatedRevision(checked.bucket, key, withoutChecksum(stored));
    throw lmdbError(page, offset, wrongChecksum(checked.bucket, key, stored), revision);
  }
  return withoutChecksum(stored);
}

/**
 * Decodes the meta page of the last commit. Reads both pages until two reads return the same bytes,
 * because a server may be writing them.
 */
async function readNewestMeta(file: FileHandle): Promise<NewestMeta> {
  const read = () => readAtOnce(file, 0, Buffer.allocUnsafe(META_PAGES * LMDB_PAGE_BYTES));
  let before = await read();
  for (let reading = 0; reading < META_READS; reading++) {
    const again = await read();
    if (before.equals(again)) break;
    before = again;
  }
  const metaOf = (number: number) =>
    decodeLmdbMeta({
      file: file.path,
      number,
      bytes: before.subarray(number * LMDB_PAGE_BYTES, (number + 1) * LMDB_PAGE_BYTES),
    });
  const [first, second] = [metaOf(0), metaOf(1)];
  const [newer, older] = second.transaction > first.transaction ? [second, first] : [first, second];
  if (newer.tables.root === undefined && older.tables.root !== undefined) {
    const page = { file: file.path, number: newer === first ? 0 : 1 };
    throw lmdbError(page, 0, 'its last transaction is empty, but the one before is not');
  }
  return { ...newer, isFirst: older.transaction === 0 };
}
