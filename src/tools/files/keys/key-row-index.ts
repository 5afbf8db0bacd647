import type { KeyText } from '../../../base/bytes.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import type { KeyRow } from './key-row.js';
import { KeyRowSorter } from './key-runs.js';
import { PackedRows } from './packed-rows.js';

/** Maximum size in bytes of the rows that are sorted in memory at a time. */
const MEMORY_BYTES = 24 * 1024 * 1024;
/**
 * Rows are sorted in parts, and can be read once their part is written. The first part gets only
 * this fraction of the memory, so that readers can begin early. Later parts double in size.
 */
const FIRST_PART = 1 / 16;

/**
 * Provides the rows of a database sorted by key and revision; the database itself is sorted by
 * revision only. The rows are kept in a temporary file, so memory use does not grow with their
 * number.
 */
export class KeyRowIndex {
  readonly #sorter: KeyRowSorter;
  readonly #memoryBytes: number;

  /** @param directory directory for the temporary file; nothing else may use it */
  constructor(fs: Fs, directory: string, memoryBytes: number = MEMORY_BYTES) {
    this.#sorter = new KeyRowSorter(fs, directory);
    this.#memoryBytes = memoryBytes;
  }

  /**
   * Adds all rows. Until this is done, {@link from} yields only the rows up to some revision.
   * @param batches rows in revision order
   */
  async fill(batches: AsyncIterable<readonly KeyRow[]>): Promise<void> {
    let part = new PackedRows();
    let limit = this.#memoryBytes * FIRST_PART;
    for await (const rows of batches) {
      for (const row of rows) part.add(row);
      if (part.memoryBytes < limit) continue;
      await this.#sorter.add(part);
      part = new PackedRows();
      limit = Math.min(this.#memoryBytes, 2 * limit);
    }
    await this.#sorter.add(part);
  }

  /** Yields the rows, starting at `key`. */
  from(key: KeyText): AsyncGenerator<KeyRow> {
    return this.#sorter.from(key);
  }

  /** Removes the temporary file. */
  close(): Promise<void> {
    return this.#sorter.close();
  }
}
