import type { Revision } from './types.js';

/** Maximum total size of the rows, in bytes. */
export const MAX_LARGE_ROWS_BYTES: number = 32 * 1024 * 1024;

interface LargeRow {
  readonly sub: number;
  readonly keyValue: Buffer;
}

/**
 * Caches rows that are too large for the slabs of a `RowCache`, at most one for each main revision.
 * The row of a revision never changes, so writes need not update this cache. New rows replace the
 * oldest ones.
 */
export class LargeRows {
  /** Maximum total size of the buffers that contain the rows, in bytes. */
  capacity: number = MAX_LARGE_ROWS_BYTES;
  /** The rows, keyed by main revision, oldest first. */
  readonly #rows = new Map<number, LargeRow>();
  #bytes = 0;

  get({ main, sub }: Revision): Buffer | undefined {
    const row = this.#rows.get(main);
    return row?.sub === sub ? row.keyValue : undefined;
  }

  /**
   * Adds a row without copying it, unless the cache already has a row with the same main revision.
   */
  add({ main, sub }: Revision, keyValue: Buffer): void {
    if (this.#rows.has(main)) return;
    this.#rows.set(main, { sub, keyValue });
    this.#bytes += keyValue.buffer.byteLength;
    for (const [oldest, row] of this.#rows) {
      if (this.#bytes <= this.capacity) return;
      this.#rows.delete(oldest);
      this.#bytes -= row.keyValue.buffer.byteLength;
    }
  }
}
