import type { Database, Transaction } from 'lmdb';
import { BufferView, dataViewOf, EMPTY_BYTES, type KeyText, writeBytes } from '../../base/bytes.js';
import { crc32cRange } from '../../base/crc32c.js';
import { errorMessage } from '../../base/errors.js';
import {
  BackendDamageError,
  type BackendSnapshot,
  type Bucket,
  type FileCopy,
  isStorableKey,
  type Row,
  type RowVisitor,
} from './backend.js';
import { copyOfCommit } from './lmdb-copy.js';
import { LmdbReadAhead } from './lmdb-read-ahead.js';
import type { LmdbRowPages } from './lmdb-row-pages.js';
import type { LmdbTrees } from './lmdb-trees.js';
import { RowBatch } from './row-batch.js';
import { CHECKSUM_BYTES, checksumAt, keyChecksum } from './row-checksum.js';
import { wrongChecksum } from './row-damage.js';
import type { StoredValue } from './stored-value.js';

export type LmdbValue = Buffer | StoredValue;

/** A named LMDB database, with method options that lmdb-js supports but its types lack. */
export type LmdbTable = Database<LmdbValue, KeyText | Uint8Array> & {
  getBinaryFast(
    key: KeyText | Uint8Array,
    options?: { transaction?: Transaction },
  ): Buffer | undefined;
  put(key: KeyText | Uint8Array, value: LmdbValue, options: { append: boolean }): Promise<boolean>;
};
export type LmdbTables = Readonly<Record<Bucket, LmdbTable>>;

/** Shorter values are verified in lmdb-js's buffer, longer ones in their copy; each is faster. */
const LONG_VALUE_BYTES = 384;
/** Number of views of that buffer, with different lengths, that are kept. */
const KEPT_PREFIXES = 64;

/** All views share the batch, so that a view that lasts for one commit needs no chunk of its own. */
const batch = new RowBatch();

export interface LmdbViewParts {
  readonly tables: LmdbTables;
  /** The view ends this transaction when it is closed. */
  readonly transaction: Transaction;
  /** These read the commit that the transaction holds. */
  readonly trees: LmdbTrees;
  readonly pages: LmdbRowPages;
  /** Called before a read throws because the file is damaged. */
  readonly onDamage: (error: BackendDamageError) => void;
  readonly onClose: (() => void) | undefined;
}

/** Reads one commit of an LMDB file: scattered rows through LMDB, all others from the pages. */
export class LmdbView implements BackendSnapshot {
  readonly #parts: LmdbViewParts;
  readonly #reading: { readonly transaction: Transaction };
  readonly #ahead: LmdbReadAhead;
  #isBatching = false;
  #closed = false;

  constructor(parts: LmdbViewParts) {
    this.#parts = parts;
    this.#reading = { transaction: parts.transaction };
    this.#ahead = new LmdbReadAhead(parts.pages);
  }

  get hasChecksums(): boolean {
    return this.#parts.pages.checksumBytes > 0;
  }

  get(bucket: Bucket, key: Uint8Array): Buffer | undefined {
    if (!isStorableKey(key)) return undefined;
    const near = bucket === 'key' ? this.#readAhead(key) : undefined;
    if (near !== undefined) return near;
    const stored = this.#stored(bucket, key);
    if (stored === undefined) return this.#confirmAbsence(bucket, key);
    if (!this.hasChecksums) return copyBytes(stored);
    const storedBytes = stored.length;
    const views = viewsOf(stored);
    if (this.#isBatching && bucket === 'key' && RowBatch.accepts(key.length, storedBytes)) {
      return batch.add(key, views.prefix(storedBytes));
    }
    const length = Math.max(0, storedBytes - CHECKSUM_BYTES);
    const value = Buffer.allocUnsafe(length);
    writeBytes(value, 0, views.prefix(length));
    const { bytes, words } = views;
    const seed = keyChecksum(bucket, key);
    const checksum =
      length < LONG_VALUE_BYTES
        ? crc32cRange(bytes, 0, length, seed, words)
        : crc32cRange(value, 0, length, seed);
    if ((checksum | 0) === checksumAt(bytes, length)) return value;
    throw this.#damaged(wrongChecksum(bucket, key, value));
  }

  /** See `Backend.readTogether`. Calls must not be nested. */
  readTogether<Result>(read: () => Result): Result {
    let result: Result;
    let isSound: boolean;
    this.#isBatching = true;
    try {
      result = read();
    } finally {
      this.#isBatching = false;
      isSound = batch.finish();
    }
    return isSound ? result : read();
  }

  /** Returns the checksum that is stored with a row; undefined if there is no such row. */
  checksumOf(bucket: Bucket, key: KeyText): number | undefined {
    const stored = this.#stored(bucket, key);
    return stored && checksumAt(viewsOf(stored).bytes, stored.length - CHECKSUM_BYTES);
  }

  *range(
    bucket: Bucket,
    start: Uint8Array,
    end?: Uint8Array,
    limit = Number.POSITIVE_INFINITY,
  ): Generator<Row> {
    this.#requireOpen();
    if (limit <= 0) return;
    let count = 0;
    try {
      for (const row of this.#parts.pages.rows(bucket, start, end)) {
        yield row;
        // LMDB may overwrite the pages once the transaction has ended.
        this.#requireOpen();
        if (++count >= limit) return;
      }
    } catch (error) {
      throw this.#noted(error);
    }
  }

  *visit(bucket: Bucket, visit: RowVisitor, lengthsOnly: boolean): Generator<void, void> {
    this.#requireOpen();
    try {
      for (const _ of this.#parts.pages.visit(bucket, visit, lengthsOnly)) {
        yield;
        this.#requireOpen();
      }
    } catch (error) {
      throw this.#noted(error);
    }
  }

  copy(): FileCopy | undefined {
    return copyOfCommit(this.#parts.trees, () => this.#requireOpen());
  }

  /** Ends the open iterations; their next step throws. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#parts.transaction.done();
    this.#parts.onClose?.();
  }

  #readAhead(key: Uint8Array): Buffer | undefined {
    this.#requireOpen();
    try {
      return this.#ahead.get(key);
    } catch (error) {
      throw this.#noted(error);
    }
  }

  /** Returns the stored value in a buffer that the next read overwrites. */
  #stored(bucket: Bucket, key: Uint8Array | KeyText): Buffer | undefined {
    this.#requireOpen();
    try {
      return this.#parts.tables[bucket].getBinaryFast(key, this.#reading);
    } catch (error) {
      throw this.#damaged(`a row of the bucket ${bucket} cannot be read: ${errorMessage(error)}`);
    }
  }

  /** LMDB also misses a row if its key, or a page on the way to it, is damaged. */
  #confirmAbsence(bucket: Bucket, key: Uint8Array): undefined {
    const [next] = this.range(bucket, key, undefined, 1);
    if (next?.[0].equals(key) !== true) return undefined;
    throw this.#damaged(`a search misses a row of the bucket ${bucket}`);
  }

  #damaged(reason: string): unknown {
    return this.#noted(new BackendDamageError(`${this.#parts.trees.path}: ${reason}`));
  }

  #noted(error: unknown): unknown {
    if (error instanceof BackendDamageError) this.#parts.onDamage(error);
    return error;
  }

  #requireOpen(): void {
    if (this.#closed) throw new Error('the backend or its snapshot is closed');
  }
}

/**
 * Ordinary views of the buffer that lmdb-js reuses for all short values. That buffer has properties
 * of its own, so every function that saw it would become slower for all other buffers.
 */
class SharedViews {
  readonly shared: Uint8Array;
  readonly memory: ArrayBufferLike;
  readonly offset: number;
  readonly bytes: Buffer;
  readonly words: DataView;
  readonly #prefixes = new Array<Buffer | undefined>(KEPT_PREFIXES).fill(undefined);

  constructor(shared: Uint8Array) {
    this.shared = shared;
    this.memory = shared.buffer;
    this.offset = shared.byteOffset;
    this.bytes = new BufferView(this.memory, this.offset, shared.byteLength);
    this.words = dataViewOf(this.bytes);
  }

  /** Returns the first bytes. Creating a view takes longer than copying a short value. */
  prefix(length: number): Buffer {
    const known = this.#prefixes[length % KEPT_PREFIXES];
    if (known?.length === length) return known;
    const view = new BufferView(this.memory, this.offset, length);
    this.#prefixes[length % KEPT_PREFIXES] = view;
    return view;
  }
}

let lastViews = new SharedViews(EMPTY_BYTES);

function viewsOf(stored: Uint8Array): SharedViews {
  if (stored !== lastViews.shared) lastViews = new SharedViews(stored);
  return lastViews;
}

/**
 * Returns a copy that the caller may keep. lmdb-js reuses the buffer `bytes`: its `length` is the
 * length of the value, but its `byteLength` is the length of the whole buffer.
 */
export function copyBytes(bytes: Uint8Array, length = bytes.length): Buffer {
  const copy = Buffer.allocUnsafe(length);
  copy.set(new BufferView(bytes.buffer, bytes.byteOffset, length));
  return copy;
}
