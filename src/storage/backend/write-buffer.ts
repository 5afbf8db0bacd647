import type { KeyText } from '../../base/bytes.js';
import { type Bucket, mapBuckets } from './backend.js';
import { withChecksum } from './row-checksum.js';
import { type DeferredRows, SortedRows } from './sorted-rows.js';
import { StoredValue } from './stored-value.js';
import { type ArenaSlab, MAX_ARENA_VALUE_BYTES, ValueArena } from './value-arena.js';

/** A buffered value, its position in the {@link ValueArena}, or null if the row is deleted. */
export type BufferedValue = Buffer | number | null;

/** Holds the writes that are not committed to LMDB yet. Only the last write of each key is kept. */
export class WriteBuffer {
  readonly tables = mapBuckets(() => new SortedRows<BufferedValue>());
  /** Number of writes, including those that a later write replaced. */
  operations = 0;
  /** Total length of the keys and values written, excluding deferred rows. */
  bytes = 0;
  readonly #arena: ValueArena;

  /** @param spare see {@link ValueArena} */
  constructor(spare: ArenaSlab[]) {
    this.#arena = new ValueArena(spare);
  }

  /** @param value null deletes the row */
  set(bucket: Bucket, key: KeyText, value: Buffer | null): void {
    this.tables[bucket].set(key, value === null ? null : this.keep(value));
    this.operations++;
    this.bytes += key.length + (value?.length ?? 0);
  }

  /** Copies a small value into the memory of this batch. Returns a large one as it is. */
  keep(value: Buffer): Buffer | number {
    return value.length <= MAX_ARENA_VALUE_BYTES ? this.#arena.add(value) : value;
  }

  append(bucket: Bucket, rows: DeferredRows<Buffer>): void {
    this.tables[bucket].append(rows);
    this.operations += rows.length;
  }

  /** Returns the bytes of a value from {@link tables}. The caller may keep them. */
  read(value: BufferedValue): Buffer | null {
    return typeof value === 'number' ? Buffer.from(this.#arena.view(value)) : value;
  }

  /** Like {@link read}, but the bytes are valid only until {@link release}. */
  view(value: BufferedValue): Buffer | null {
    return typeof value === 'number' ? this.#arena.view(value) : value;
  }

  /**
   * Returns the value, followed by the checksum that continues the CRC `seed`. The next call may
   * reuse the object.
   */
  withChecksum(value: Buffer | number, seed: number): StoredValue {
    return typeof value === 'number'
      ? this.#arena.withChecksum(value, seed)
      : new StoredValue(withChecksum(value, seed));
  }

  /** Frees the memory of the values. Call it after the commit. */
  release(): void {
    this.#arena.release();
  }
}
