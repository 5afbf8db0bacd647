import { join } from 'node:path';
import { EMPTY_BYTES, type KeyText, keyBytes } from '../../../base/bytes.js';
import type { FileHandle } from '../../../base/platform/files/fs.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { readFully } from '../../../base/platform/files/sync-file.js';
import { firstIndex, lowerBound } from '../../../base/sorted-keys.js';
import { ToolError } from '../../../base/tool-error.js';
import { StoredChange } from '../../../storage/offline/stored-change.js';
import { deletionOf, type SourceChange } from '../../files/keys/changes.js';

const PAGE_BYTES = 1024 * 1024;
/** The first pages stay in memory, so that a small history needs no file. */
const MEMORY_PAGES = 8;
/** After a page has been written to the file, its buffer is reused. At most this many are kept. */
const SPARE_PAGES = 8;
/** Maximum number of keys. Each takes about 100 bytes of memory in addition to its length. */
const MAX_KEYS = 10_000_000;
/** The table of contents grows by this many rows at a time. */
const BLOCK_ROWS = 4096;
/** The order of a key's rows is remembered if it has this many. */
const HOT_ROWS = 16;

/**
 * The columns of the table of contents, which has one line of numbers for each row. `earlier` is
 * the row of the same key that was added before, or -1, so that the rows of a key form a linked
 * list.
 */
const Column = { revision: 0, key: 1, earlier: 2, page: 3, offset: 4, bytes: 5 } as const;
/**
 * A special value of the column `page`. It says that the row's value is in the unpacked full
 * backup, and that `offset` is a position in that file.
 */
const IN_BACKUP = -1;
const COLUMNS = Object.keys(Column).length;

/** Holds the values of consecutive rows, first in memory and later in the file at `position`. */
interface Page {
  /** Undefined once the page is in the file. */
  memory: Buffer | undefined;
  used: number;
  position: number;
}

/**
 * Temporary storage for the versions of keys that have been read from a backup and its changes.
 * Each version is a *row*. Rows are added in any order, and are numbered from 0.
 *
 * The keys and a table of contents are in memory. The values may be gigabytes, and are appended to
 * a file. That file is unlinked as soon as it is open, so that even a killed process leaves no
 * decrypted value behind.
 */
export class RowFile {
  count = 0;
  readonly #directory: () => Promise<string>;
  readonly #ids = new Map<KeyText, number>();
  readonly #keys: KeyText[] = [];
  /** The last row that was added for each key. */
  readonly #lastRows: number[] = [];
  /** The sorted rows of the keys that have many, as they were when `newest` was the last one added. */
  readonly #hotKeys = new Map<number, { readonly newest: number; readonly rows: number[] }>();
  readonly #change = new StoredChange();
  #scratch: Buffer = EMPTY_BYTES;
  readonly #blocks: Float64Array[] = [];
  readonly #pages: Page[] = [];
  readonly #spare: Buffer[] = [];
  #sorted: readonly KeyText[] = [];
  #file: Promise<FileHandle> | undefined;
  #handle: FileHandle | undefined;
  #backup: FileHandle | undefined;
  #fileBytes = 0;
  #nextToWrite = MEMORY_PAGES;

  /** @param directory creates an empty, private directory */
  constructor(directory: () => Promise<string>) {
    this.#directory = directory;
  }

  /**
   * Call {@link flush} after a batch of rows.
   * @param keyValue encoded; empty for a deletion
   */
  add(key: KeyText, revision: number, keyValue: Buffer): void {
    const page = this.#pageFor(keyValue.length);
    this.#addLine(key, revision, this.#pages.length - 1, page.used, keyValue.length);
    page.memory?.set(keyValue, page.used);
    page.used += keyValue.length;
  }

  /**
   * Like {@link add}, for a value that stays where it is in the unpacked full backup. That saves
   * copying the whole backup. All calls must name the same file, which the caller keeps open.
   * @param bytes 0 for a deletion
   */
  addInBackup(
    key: KeyText,
    revision: number,
    backup: FileHandle,
    offset: number,
    bytes: number,
  ): void {
    this.#backup = backup;
    this.#addLine(key, revision, IN_BACKUP, offset, bytes);
  }

  #addLine(key: KeyText, revision: number, page: number, offset: number, bytes: number): void {
    const id = this.#ids.get(key) ?? this.#addKey(key);
    const at = (this.count % BLOCK_ROWS) * COLUMNS;
    if (at === 0) this.#blocks.push(new Float64Array(BLOCK_ROWS * COLUMNS));
    const block = this.#blocks.at(-1) as Float64Array;
    block[at + Column.revision] = revision;
    block[at + Column.key] = id;
    block[at + Column.earlier] = this.#lastRows[id] ?? -1;
    block[at + Column.page] = page;
    block[at + Column.offset] = offset;
    block[at + Column.bytes] = bytes;
    this.#lastRows[id] = this.count++;
  }

  /** Whether {@link flush} has something to do. */
  get hasFullPages(): boolean {
    return this.#nextToWrite < this.#pages.length - 1;
  }

  /** Moves the full pages into the file. */
  async flush(): Promise<void> {
    while (this.hasFullPages) {
      const page = this.#pages[this.#nextToWrite++] as Page;
      const { memory = EMPTY_BYTES, used } = page;
      page.position = this.#fileBytes;
      this.#fileBytes += used;
      this.#handle = await this.#open();
      await this.#handle.write([memory.subarray(0, used)], page.position);
      page.memory = undefined;
      if (memory.length === PAGE_BYTES && this.#spare.length < SPARE_PAGES)
        this.#spare.push(memory);
    }
  }

  /** The keys that have a row. */
  get keys(): readonly KeyText[] {
    return this.#keys;
  }

  keyOf(row: number): KeyText {
    return this.#keys[this.#cell(row, Column.key)] as KeyText;
  }

  revisionOf(row: number): number {
    return this.#cell(row, Column.revision);
  }

  isDeletion(row: number): boolean {
    return this.lengthOf(row) === 0;
  }

  /** The size of the encoded KeyValue. */
  lengthOf(row: number): number {
    return this.#cell(row, Column.bytes);
  }

  /** Returns the last row of a key up to a revision, and its first one after it. */
  around(key: KeyText, revision: number): { last: number | undefined; next: number | undefined } {
    const id = this.#ids.get(key);
    const rows = id === undefined ? [] : this.#rowsOf(id);
    const after = firstIndex(rows, (row) => this.revisionOf(row) > revision);
    return { last: rows[after - 1], next: rows[after] };
  }

  /** Returns the rows of a key by their revisions. Those of one revision are in the order of `add`. */
  #rowsOf(id: number): readonly number[] {
    const newest = this.#lastRows[id] as number;
    const known = this.#hotKeys.get(id);
    if (known?.newest === newest) return known.rows;
    const rows = known?.rows ?? [];
    for (let row = newest; row > (known?.newest ?? -1); row = this.#cell(row, Column.earlier))
      rows.push(row);
    rows.sort((a, b) => this.revisionOf(a) - this.revisionOf(b) || a - b);
    if (rows.length >= HOT_ROWS) this.#hotKeys.set(id, { newest, rows });
    return rows;
  }

  /** Yields the keys that have a row, in order. */
  *keysFrom(start: KeyText): Generator<KeyText> {
    if (this.#sorted.length < this.#keys.length)
      this.#sorted = this.#sorted.concat(this.#keys.slice(this.#sorted.length)).sort();
    const sorted = this.#sorted;
    for (let at = lowerBound(sorted, start); at < sorted.length; at++) yield sorted[at] as KeyText;
  }

  read(row: number): SourceChange {
    if (this.isDeletion(row)) return deletionOf(keyBytes(this.keyOf(row)), this.revisionOf(row));
    return { isDelete: false, keyValue: this.view(row).keyValue() };
  }

  /** Returns a put without decoding it. The result is valid until the next read. */
  view(row: number): StoredChange {
    const page = this.#pages[this.#cell(row, Column.page)];
    const [offset, length] = [this.#cell(row, Column.offset), this.lengthOf(row)];
    if (page?.memory !== undefined) {
      this.#change.locate(page.memory, offset, offset + length);
      return this.#change;
    }
    if (this.#scratch.length < length) this.#scratch = Buffer.allocUnsafeSlow(2 * length);
    const { descriptor } = (page === undefined ? this.#backup : this.#handle) as FileHandle;
    const position = (page?.position ?? 0) + offset;
    const bytes = readFully(descriptor as number, this.#scratch.subarray(0, length), position);
    this.#change.locate(bytes, 0, bytes.length);
    return this.#change;
  }

  async close(): Promise<void> {
    // If the file could not be created, `flush` has already thrown that error, so it is ignored
    // here.
    await (await this.#file?.catch(() => undefined))?.close();
  }

  #cell(row: number, column: number): number {
    const block = this.#blocks[Math.floor(row / BLOCK_ROWS)] as Float64Array;
    return block[(row % BLOCK_ROWS) * COLUMNS + column] as number;
  }

  #addKey(key: KeyText): number {
    if (this.#keys.length === MAX_KEYS) {
      throw new ToolError('failed', `a backup has more than ${MAX_KEYS} of these keys`, {
        hint: 'read them in parts, by longer prefixes',
      });
    }
    this.#ids.set(key, this.#keys.length);
    this.#lastRows.push(-1);
    return this.#keys.push(key) - 1;
  }

  #pageFor(bytes: number): Page {
    const last = this.#pages.at(-1);
    if (last?.memory !== undefined && last.used + bytes <= last.memory.length) return last;
    const spare = bytes <= PAGE_BYTES ? this.#spare.pop() : undefined;
    const memory = spare ?? Buffer.allocUnsafeSlow(Math.max(bytes, PAGE_BYTES));
    const page = { memory, used: 0, position: 0 };
    this.#pages.push(page);
    return page;
  }

  #open(): Promise<FileHandle> {
    this.#file ??= this.#directory().then(async (directory) => {
      const path = join(directory, 'rows');
      const file = await nodeFs.open(path, { read: true, write: true, exclusive: true });
      await nodeFs.remove(path);
      return file;
    });
    return this.#file;
  }
}
