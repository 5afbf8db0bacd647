import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import type { FileHandle } from '../../../../base/platform/files/fs.js';
import { nodeFs } from '../../../../base/platform/files/node-fs.js';
import type { StoredChange } from '../../../../storage/offline/stored-change.js';

/** The number of a row that does not exist. */
export const NO_ROW = -1;

/** The offsets of the fields in the record of a row. */
const REVISION = 0;
const CREATE_REVISION = 8;
const VERSION = 16;
const LEASE = 24;
const POSITION = 32;
const LENGTH = 40;
const VALUE_BYTES = 44;
const PREVIOUS = 48;
const SKIP = 52;
const RECORD_BYTES = 56;
/** The size of a deletion's value. */
const DELETED = -1;

const BLOCK_ROWS = 4096;
/** About 300,000 rows. Older ones go to a temporary file. */
const MEMORY_BYTES = 16 * 1024 * 1024;
/** So many neighbouring records are read from that file at once. Divides {@link BLOCK_ROWS}. */
const WINDOW_ROWS = 16;

/**
 * What an index knows of each row of a database: all but its key and its value. The rows are numbered
 * from 0, in the order of their revisions. Their number may be far above that of the keys, so only the
 * newest ones stay in memory.
 *
 * {@link select} chooses the row that the getters describe.
 */
export class RowTable {
  count = 0;
  readonly #directory: string;
  readonly #keptBlocks: number;
  /** The first `#spilled` of them are in the file, and undefined here. */
  readonly #blocks: (DataView | undefined)[] = [];
  #spilled = 0;
  /** The memory of a spilled block, for the next new one. */
  #spare: DataView | undefined;
  #file: FileHandle | undefined;
  readonly #window = new DataView(new ArrayBuffer(WINDOW_ROWS * RECORD_BYTES));
  readonly #windowBytes = Buffer.from(this.#window.buffer);
  #windowStart = NO_ROW;
  /** Where the record of the selected row is. */
  #view: DataView = this.#window;
  #at = 0;

  /** @param directory a private directory for the temporary file */
  constructor(directory: string, memoryBytes: number = MEMORY_BYTES) {
    this.#directory = directory;
    this.#keptBlocks = Math.max(1, Math.floor(memoryBytes / (BLOCK_ROWS * RECORD_BYTES)));
  }

  /**
   * Appends a row, and returns its number. Call {@link spill} after every few thousand.
   * @param previous the row of the same key before this one
   * @param skip an earlier row of the same key, see `file-index.ts`
   */
  add(change: StoredChange, previous: number, skip: number): number {
    if (this.count % BLOCK_ROWS === 0) {
      this.#blocks.push(this.#spare ?? new DataView(new ArrayBuffer(BLOCK_ROWS * RECORD_BYTES)));
      this.#spare = undefined;
    }
    const view = this.#blocks[this.#blocks.length - 1] as DataView;
    const at = (this.count % BLOCK_ROWS) * RECORD_BYTES;
    const valueBytes = change.isDelete ? DELETED : change.valueEnd - change.valueStart;
    view.setFloat64(at + REVISION, change.revision, true);
    view.setFloat64(at + CREATE_REVISION, change.createRevision, true);
    view.setFloat64(at + VERSION, change.version, true);
    view.setBigInt64(at + LEASE, change.lease, true);
    view.setFloat64(at + POSITION, change.position, true);
    view.setUint32(at + LENGTH, change.end - change.start, true);
    view.setInt32(at + VALUE_BYTES, valueBytes, true);
    view.setInt32(at + PREVIOUS, previous, true);
    view.setInt32(at + SKIP, skip, true);
    return this.count++;
  }

  /**
   * Moves the rows beyond the limit of the memory to the file.
   * @throws NoRoomError
   */
  async spill(): Promise<void> {
    while (this.#blocks.length - this.#spilled > this.#keptBlocks) {
      const block = this.#blocks[this.#spilled] as DataView;
      this.#file ??= await openUnlinked(join(this.#directory, `rows-${randomUUID()}`));
      await this.#file.write([new Uint8Array(block.buffer)], this.#spilled * block.byteLength);
      this.#blocks[this.#spilled++] = undefined;
      this.#spare = block;
    }
  }

  select(row: number): this {
    const block = this.#blocks[Math.floor(row / BLOCK_ROWS)];
    if (block === undefined) this.#loadWindow(row - (row % WINDOW_ROWS));
    this.#view = block ?? this.#window;
    this.#at = (row % (block === undefined ? WINDOW_ROWS : BLOCK_ROWS)) * RECORD_BYTES;
    return this;
  }

  #loadWindow(start: number): void {
    if (start === this.#windowStart) return;
    const file = this.#file as Required<FileHandle>;
    if (file.readSync(start * RECORD_BYTES, this.#windowBytes).length < this.#windowBytes.length)
      throw new Error(`the temporary file ${file.path} was cut off`);
    this.#windowStart = start;
  }

  get revision(): number {
    return this.#view.getFloat64(this.#at + REVISION, true);
  }

  get createRevision(): number {
    return this.#view.getFloat64(this.#at + CREATE_REVISION, true);
  }

  get version(): number {
    return this.#view.getFloat64(this.#at + VERSION, true);
  }

  get lease(): bigint {
    return this.#view.getBigInt64(this.#at + LEASE, true);
  }

  /** Where the encoded KeyValue begins in the database file. */
  get position(): number {
    return this.#view.getFloat64(this.#at + POSITION, true);
  }

  /** The size of the encoded KeyValue. */
  get length(): number {
    return this.#view.getUint32(this.#at + LENGTH, true);
  }

  /** The size of the user's value. Not for a deletion. */
  get valueBytes(): number {
    return this.#view.getInt32(this.#at + VALUE_BYTES, true);
  }

  get isDelete(): boolean {
    return this.valueBytes === DELETED;
  }

  get previous(): number {
    return this.#view.getInt32(this.#at + PREVIOUS, true);
  }

  get skip(): number {
    return this.#view.getInt32(this.#at + SKIP, true);
  }

  async close(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    await file?.close();
  }
}

async function openUnlinked(path: string): Promise<FileHandle> {
  const file = await nodeFs.open(path, { read: true, write: true, exclusive: true });
  await nodeFs.remove(path);
  return file;
}
