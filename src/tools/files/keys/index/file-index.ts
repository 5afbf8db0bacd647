import { EMPTY_BYTES, keyBytes } from '../../../../base/bytes.js';
import { isOneKey, type RangeBounds } from '../../../../base/range-bounds.js';
import type { KeyValue } from '../../../../protocol/proto/gen/mvccpb/kv.js';
import type { Database } from '../../../../storage/offline/database.js';
import { openKeyspace } from '../../../../storage/offline/keyspace.js';
import type { StoredChange } from '../../../../storage/offline/stored-change.js';
import { pageProgress } from '../../database/file-hash.js';
import { KeyHeads } from './key-heads.js';
import { KeyTable } from './key-table.js';
import { RowList, RowReader } from './row-reader.js';
import { NO_ROW, RowTable } from './row-table.js';

/*
 * The one way to find the keys of a database file. Its rows are in the order of their revisions, so
 * one pass builds an index of keys, revisions and positions, as etcd does when it starts. Names,
 * counts and sizes come from the index alone. Values are read last, and only those that are wanted.
 *
 * The rows of a key form a list from the newest to the oldest. So that a key with a million versions
 * is as quick to search as others, its nth row also has a *skip* link to row n - 2^k, where 2^k is the
 * largest power of two that divides n.
 */

/** Tests a key and its value before they are decoded. Both are valid only during the call. */
export type BytesFilter = (key: Buffer, value: Buffer) => boolean;

export interface FileIndexOptions {
  /** A private directory for a temporary file. */
  readonly temporary: string;
  /** The keys that are indexed. Default: all. */
  readonly scope?: RangeBounds | undefined;
  readonly onProgress?: ((read: number, total: number) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
  /** For the rows, see `row-table.ts`. */
  readonly memoryBytes?: number | undefined;
}

/** The keys of a range that exist at a revision. */
export interface StateRange {
  readonly bounds: RangeBounds;
  readonly revision: number;
}

export interface IndexPageRequest extends StateRange {
  readonly limit: number;
  /** The page may end before the limit if this is set, and does once its values have this size. */
  readonly maxBytes?: number | undefined;
  readonly keysOnly?: boolean | undefined;
  /** Leaves out the keys that it refuses. All pages of a listing should pass the same function. */
  readonly filter?: BytesFilter | undefined;
}

export interface IndexPage {
  readonly keyValues: KeyValue[];
  /** The size of each value, also with `keysOnly`. */
  readonly valueBytes: number[];
  /** The first key that did not fit. */
  readonly next: Buffer | undefined;
}

/** A key as it was at a revision. */
export interface KeyAtRevision {
  readonly key: Buffer;
  readonly revision: number;
}

/** The rows of a range that a filter has accepted, with one bit for each row of the index. */
interface Accepted extends StateRange {
  readonly bits: Uint8Array;
}

export class FileIndex {
  readonly #database: Database;
  readonly #options: FileIndexOptions;
  readonly #keys = new KeyTable();
  readonly #rows: RowTable;
  readonly #reader: RowReader;
  readonly #heads = new KeyHeads();
  #lastRevision = 0;
  readonly #accepted = new WeakMap<BytesFilter, Accepted>();
  #filling: Promise<void> | undefined;

  /** The database must stay open until the index is closed. */
  constructor(database: Database, options: FileIndexOptions) {
    this.#database = database;
    this.#options = options;
    this.#rows = new RowTable(options.temporary, options.memoryBytes);
    this.#reader = new RowReader(database, this.#rows);
  }

  /**
   * Returns the first keys of a range, in order. This and the other reads build the index when they
   * first need it.
   * @throws DatabaseDamage, DatabaseRowError, NoRoomError
   */
  async page(request: IndexPageRequest): Promise<IndexPage> {
    const { filter, keysOnly } = request;
    const ids = await this.#idsIn(request.bounds);
    const accepted = filter && (await this.#acceptedBy(filter, request, ids));
    const { page, rows } = this.#choose(ids, request, accepted);
    await this.#reader.read(keysOnly ? new RowList() : rows, (change, place) => {
      page.keyValues[place] = change.keyValue();
      page.valueBytes[place] = change.valueEnd - change.valueStart;
    });
    return page;
  }

  /** Returns keys without values from the part of the file that has been indexed so far. */
  preview(bounds: RangeBounds, limit: number): IndexPage {
    const ids = this.#slice(this.#keys.preview(), bounds);
    return this.#choose(ids, { bounds, revision: Infinity, limit, keysOnly: true }).page;
  }

  async count({ bounds, revision }: StateRange): Promise<number> {
    let count = 0;
    for (const id of await this.#idsIn(bounds)) if (this.#liveRow(id, revision) !== NO_ROW) count++;
    return count;
  }

  /**
   * Returns the values of the first keys, undefined for those that did not exist. It stops after the
   * value that reaches `maxBytes`.
   */
  async lookUp(
    keys: readonly KeyAtRevision[],
    maxBytes: number,
  ): Promise<(KeyValue | undefined)[]> {
    await this.#fill();
    const found: (KeyValue | undefined)[] = [];
    const [rows, places] = [new RowList(), [] as number[]];
    for (const { key, revision } of keys) {
      const id = this.#keys.find(key);
      const row = id === undefined ? NO_ROW : this.#liveRow(id, revision);
      found.push(undefined);
      if (id === undefined || row === NO_ROW) continue;
      this.#list(rows, id, row);
      places.push(found.length - 1);
      if (rows.bytes >= maxBytes || rows.isFull) break;
    }
    await this.#reader.read(rows, (change, at) => {
      found[places[at] as number] = change.keyValue();
    });
    return found;
  }

  async close(): Promise<void> {
    // The read that has begun the pass has reported its failure.
    await this.#filling?.catch(() => {});
    await this.#rows.close();
  }

  /** A failed pass is not repeated. */
  #fill(): Promise<void> {
    this.#filling ??= this.#scan();
    return this.#filling;
  }

  async #scan(): Promise<void> {
    const { scope, onProgress, signal } = this.#options;
    const keyspace = await openKeyspace(this.#database);
    const visit = pageProgress(this.#database, onProgress);
    for await (const _ of keyspace.scan({ keys: scope, visit }, (change) => this.#add(change))) {
      signal?.throwIfAborted();
      await this.#rows.spill();
    }
  }

  #add(change: StoredChange): void {
    const id = this.#keys.add(change.bytes, change.keyStart, change.keyEnd);
    const count = this.#heads.countOf(id) + 1;
    const previous = this.#heads.rowOf(id);
    // The links of the rows before lead 1, 2, 4 and more rows further back.
    let skip = previous;
    for (let step = 1; (count & step) === 0; step *= 2) skip = this.#rows.select(skip).skip;
    this.#heads.set(id, this.#rows.add(change, previous, skip), change);
    this.#lastRevision = change.revision;
  }

  /** Adds a row of a key to those that are to be read. */
  #list(rows: RowList, id: number, row: number): void {
    const heads = this.#heads;
    if (row === heads.rowOf(id)) rows.add(row, heads.positionOf(id), heads.lengthOf(id));
    else rows.add(row, this.#rows.select(row).position, this.#rows.length);
  }

  /** Returns the row that has the value of a key at a revision, if the key existed. */
  #liveRow(id: number, revision: number): number {
    const newest = this.#heads.rowOf(id);
    if (revision >= this.#lastRevision) return this.#heads.isDeleted(id) ? NO_ROW : newest;
    const rows = this.#rows;
    for (let row = newest; row !== NO_ROW;) {
      if (rows.select(row).revision <= revision) return rows.isDelete ? NO_ROW : row;
      const { previous, skip } = rows;
      row = skip !== NO_ROW && rows.select(skip).revision > revision ? skip : previous;
    }
    return NO_ROW;
  }

  /** Returns the keys of a range that have any row, in order. A single key needs no sorting. */
  async #idsIn(bounds: RangeBounds): Promise<Uint32Array> {
    await this.#fill();
    if (!isOneKey(bounds)) return this.#slice(await this.#keys.sorted(), bounds);
    const id = this.#keys.find(keyBytes(bounds.start));
    return id === undefined ? new Uint32Array(0) : Uint32Array.of(id);
  }

  #slice(order: Uint32Array, { start, end }: RangeBounds): Uint32Array {
    const first = this.#keys.placeIn(order, keyBytes(start));
    return order.subarray(
      first,
      end === undefined ? end : this.#keys.placeIn(order, keyBytes(end)),
    );
  }

  /** Returns a page whose values are still to be read, and their rows. */
  #choose(
    ids: Uint32Array,
    { revision, limit, maxBytes, keysOnly }: IndexPageRequest,
    accepted?: Uint8Array,
  ): { readonly page: IndexPage; readonly rows: RowList } {
    const [keyValues, valueBytes, rows] = [[] as KeyValue[], [] as number[], new RowList()];
    const isLarge = (): boolean =>
      maxBytes !== undefined && (rows.isFull || (!keysOnly && rows.bytes >= maxBytes));
    let next: Buffer | undefined;
    for (const id of ids) {
      const row = this.#liveRow(id, revision);
      if (row === NO_ROW || (accepted !== undefined && !hasBit(accepted, row))) continue;
      if (rows.count >= limit || isLarge()) {
        next = this.#keys.keyOf(id);
        break;
      }
      this.#list(rows, id, row);
      if (!keysOnly) continue;
      const record = this.#rows.select(row);
      valueBytes.push(record.valueBytes);
      keyValues.push(withoutValue(this.#keys.keyOf(id), record));
    }
    keyValues.length = rows.count;
    valueBytes.length = rows.count;
    return { page: { keyValues, valueBytes, next }, rows };
  }

  /**
   * Tests all keys of a range at once, in the order of the file. Page by page, each value would cost a
   * read of its own. The later pages of a listing use the same result.
   */
  async #acceptedBy(filter: BytesFilter, range: StateRange, ids: Uint32Array): Promise<Uint8Array> {
    const known = this.#accepted.get(filter);
    if (known !== undefined && isRestOf(known, range)) return known.bits;
    const { bounds, revision } = range;
    const { count } = this.#rows;
    const bits = new Uint8Array(Math.ceil(count / 8));
    for (const id of ids) {
      const row = this.#liveRow(id, revision);
      if (row !== NO_ROW) flipBit(bits, row);
    }
    for (let row = 0; row < count;) {
      const rows = new RowList();
      for (; row < count && !rows.isFull; row++) {
        if (hasBit(bits, row)) rows.add(row, this.#rows.select(row).position, this.#rows.length);
      }
      await this.#reader.read(rows, ({ key, value }, place) => {
        if (!filter(key, value)) flipBit(bits, rows.numbers[place] as number);
      });
    }
    this.#accepted.set(filter, { bounds, revision, bits });
    return bits;
  }
}

function withoutValue(
  key: Buffer,
  { createRevision, revision, version, lease }: RowTable,
): KeyValue {
  return { key, createRevision, modRevision: revision, version, value: EMPTY_BYTES, lease };
}

function hasBit(bits: Uint8Array, index: number): boolean {
  return ((bits[index >>> 3] as number) & (1 << (index & 7))) !== 0;
}

function flipBit(bits: Uint8Array, index: number): void {
  (bits[index >>> 3] as number) ^= 1 << (index & 7);
}

function isRestOf(whole: StateRange, { bounds, revision }: StateRange): boolean {
  const { start, end } = whole.bounds;
  return revision === whole.revision && bounds.start >= start && bounds.end === end;
}
