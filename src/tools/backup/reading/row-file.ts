import { join } from 'node:path';
import { EMPTY_BYTES, type KeyText, keyBytes } from '../../../base/bytes.js';
import type { FileHandle } from '../../../base/platform/files/fs.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { lowerBound } from '../../../base/sorted-keys.js';
import { ToolError } from '../../../base/tool-error.js';
import { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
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
  readonly #blocks: Float64Array[] = [];
  readonly #pages: Page[] = [];
  readonly #spare: Buffer[] = [];
  #sorted: readonly KeyText[] = [];
  #file: Promise<FileHandle> | undefined;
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
      await (await this.#open()).write([memory.subarray(0, used)], page.position);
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
    return this.#cell(row, Column.bytes) === 0;
  }

  /** Returns the last row of a key up to a revision, and its first one after it. */
  around(key: KeyText, revision: number): { last?: number; next?: number } {
    const found: { last?: number; next?: number } = {};
    let [low, high] = [-1, Number.POSITIVE_INFINITY];
    let row = this.#lastRows[this.#ids.get(key) ?? this.#keys.length] ?? -1;
    for (; row >= 0; row = this.#cell(row, Column.earlier)) {
      const at = this.revisionOf(row);
      if (at <= revision && at > low) [found.last, low] = [row, at];
      else if (at > revision && at <= high) [found.next, high] = [row, at];
    }
    return found;
  }

  /** Yields the keys that have a row, in order. */
  *keysFrom(start: KeyText): Generator<KeyText> {
    if (this.#sorted.length < this.#keys.length)
      this.#sorted = this.#sorted.concat(this.#keys.slice(this.#sorted.length)).sort();
    const sorted = this.#sorted;
    for (let at = lowerBound(sorted, start); at < sorted.length; at++) yield sorted[at] as KeyText;
  }

  async read(row: number): Promise<SourceChange> {
    if (this.isDeletion(row)) return deletionOf(keyBytes(this.keyOf(row)), this.revisionOf(row));
    const page = this.#pages[this.#cell(row, Column.page)];
    const offset = this.#cell(row, Column.offset);
    let bytes: Buffer = Buffer.allocUnsafe(this.#cell(row, Column.bytes));
    if (page?.memory !== undefined) page.memory.copy(bytes, 0, offset);
    else {
      const file = page === undefined ? (this.#backup as FileHandle) : await this.#open();
      const at = (page?.position ?? 0) + offset;
      bytes = file.readSync?.(at, bytes) ?? (await file.read(at, bytes.length));
    }
    return { isDelete: false, keyValue: KeyValue.decode(bytes) };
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
