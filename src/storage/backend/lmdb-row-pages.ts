import type { SyncFile } from '../../base/platform/files/sync-file.js';
import type { Row, RowVisitor } from './backend.js';
import {
  decodeLmdbLeaf,
  decodeLmdbMeta,
  LMDB_PAGE_BYTES,
  type LmdbMeta,
  type LmdbPage,
  type LmdbTree,
  lmdbChildren,
  lmdbError,
  META_PAGES,
  type OverflowValue,
  PAGE_HEADER_BYTES,
  unusedBytesOf,
  visitLmdbRows,
} from './lmdb-page.js';

/**
 * The file is read in windows of this many bytes, because neighbouring pages are usually read
 * together.
 */
const WINDOW_BYTES = 64 * 1024;
/** Maximum number of windows kept in memory. */
const MAX_WINDOWS = 32;

/**
 * Reads whole tables of an open LMDB file directly from its pages. This is several times as fast as
 * LMDB's cursors, which call native functions for each row. A read transaction must hold the state
 * that is read, so that LMDB does not overwrite its pages. Like LMDB's own reads, these reads block
 * on disk I/O.
 */
export class LmdbRowPages {
  readonly #file: SyncFile;
  readonly #meta: LmdbMeta;
  /** The cached windows, keyed by their number in the file, oldest first. */
  readonly #windows = new Map<number, Buffer>();

  private constructor(file: SyncFile, meta: LmdbMeta) {
    this.#file = file;
    this.#meta = meta;
  }

  /**
   * Returns undefined if neither meta page belongs to the transaction, because later commits have
   * replaced them.
   */
  static open(file: SyncFile, transaction: number): LmdbRowPages | undefined {
    const bytes = file.read(0, META_PAGES * LMDB_PAGE_BYTES);
    for (let number = 0; number < META_PAGES; number++) {
      const page = bytes.subarray(number * LMDB_PAGE_BYTES, (number + 1) * LMDB_PAGE_BYTES);
      const meta = decodeLmdbMeta({ file: file.path, number, bytes: page });
      if (meta.transaction === transaction) return new LmdbRowPages(file, meta);
    }
    return undefined;
  }

  /**
   * Iterates over the rows of a table in key order. The rows are views of copied pages.
   *
   * @throws LmdbFileError
   */
  *rows(table: string): Generator<Row, void> {
    for (const leaf of this.#leavesOf(table)) {
      const rows: Row[] = [];
      // Copy the page, because this reader and other readers of the same state reuse the windows.
      const page = { ...leaf, bytes: Buffer.from(leaf.bytes) };
      this.#show(page, false, (source, keyAt, valueAt, end) => {
        rows.push([source.subarray(keyAt, valueAt), source.subarray(valueAt, end)]);
      });
      yield* rows;
    }
  }

  /**
   * Calls `visit` for the rows of a table in key order, one leaf page per step.
   *
   * @param lengthsOnly if true, large values are not read, and `end` is where the value would end
   * @throws LmdbFileError
   */
  *visit(table: string, visit: RowVisitor, lengthsOnly: boolean): Generator<void, void> {
    for (const leaf of this.#leavesOf(table)) {
      this.#show(leaf, lengthsOnly, visit);
      yield;
    }
  }

  /** Returns the number of unused bytes in the last leaf page of a table, or 0 if it has none. */
  roomInLastLeaf(table: string): number {
    const tree = this.#table(table);
    let number = tree?.root;
    for (let level = tree?.depth ?? 0; level > 1 && number !== undefined; level--) {
      number = [...lmdbChildren(this.#page(number))].at(-1);
    }
    return number === undefined ? 0 : unusedBytesOf(this.#page(number).bytes);
  }

  #show(leaf: LmdbPage, lengthsOnly: boolean, visit: RowVisitor): void {
    visitLmdbRows(leaf, visit, (keyAt, keyEnd, value) => {
      if (lengthsOnly) visit(leaf.bytes, keyAt, keyEnd, keyEnd + value.bytes);
      else this.#visitLarge(leaf.bytes.subarray(keyAt, keyEnd), value, visit);
    });
  }

  *#leavesOf(table: string): Generator<LmdbPage, void> {
    const tree = this.#table(table);
    if (tree !== undefined) yield* this.#leaves(tree);
  }

  #table(wanted: string): LmdbTree | undefined {
    for (const leaf of this.#leaves(this.#meta.tables)) {
      for (const { key, kind, value } of decodeLmdbLeaf(leaf)) {
        // lmdb-js includes the zero byte that terminates a C string in the name.
        const name = key.toString('latin1').replace(/\0$/, '');
        if (kind === 'table' && name === wanted) return value as LmdbTree;
      }
    }
    return undefined;
  }

  *#leaves({ root, depth }: LmdbTree): Generator<LmdbPage> {
    if (root !== undefined) yield* this.#subtree(root, depth);
  }

  *#subtree(number: number, level: number): Generator<LmdbPage> {
    const page = this.#page(number);
    if (level <= 1) {
      yield page;
      return;
    }
    for (const child of lmdbChildren(page)) yield* this.#subtree(child, level - 1);
  }

  #visitLarge(key: Buffer, { first, bytes }: OverflowValue, visit: RowVisitor): void {
    const row = Buffer.allocUnsafeSlow(key.length + bytes);
    row.set(key);
    const position = first * LMDB_PAGE_BYTES + PAGE_HEADER_BYTES;
    const value = this.#file.readInto(row.subarray(key.length), position);
    if (value.length < bytes) {
      const page = { file: this.#file.path, number: first };
      throw lmdbError(page, 0, `a value of ${bytes} bytes is cut off`);
    }
    visit(row, 0, key.length, row.length);
  }

  #page(number: number): LmdbPage {
    const offset = number * LMDB_PAGE_BYTES;
    const at = offset % WINDOW_BYTES;
    const bytes = this.#window((offset - at) / WINDOW_BYTES).subarray(at, at + LMDB_PAGE_BYTES);
    const page = { file: this.#file.path, number, bytes };
    if (bytes.length < LMDB_PAGE_BYTES) throw lmdbError(page, 0, `page ${number} is missing`);
    return page;
  }

  #window(number: number): Buffer {
    const known = this.#windows.get(number);
    if (known !== undefined) return known;
    const window = this.#file.readInto(this.#freeBuffer(), number * WINDOW_BYTES);
    this.#windows.set(number, window);
    return window;
  }

  /**
   * Reuses the memory of the oldest window. Allocating each window anew would make garbage
   * collection the largest cost.
   */
  #freeBuffer(): Buffer {
    const [oldest] = this.#windows;
    if (oldest === undefined || this.#windows.size < MAX_WINDOWS) {
      return Buffer.allocUnsafeSlow(WINDOW_BYTES);
    }
    this.#windows.delete(oldest[0]);
    // Return the whole buffer: the last window of the file is a view of only part of it.
    return Buffer.from(oldest[1].buffer);
  }
}
