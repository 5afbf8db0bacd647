import { EMPTY_BYTES, keyBytes } from '../../../../base/bytes.js';
import { isOneKey, type RangeBounds } from '../../../../base/range-bounds.js';
import type { KeyValue } from '../../../../protocol/proto/gen/mvccpb/kv.js';
import type { Database } from '../../../../storage/offline/database.js';
import { openKeyspace } from '../../../../storage/offline/keyspace.js';
import type { StoredChange } from '../../../../storage/offline/stored-change.js';
import { pageProgress } from '../../database/file-hash.js';
import { KeyTable } from './key-table.js';
import { RowReader, type RowVisit } from './row-reader.js';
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

const FIRST_KEYS = 1024;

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
  /** The page ends once its values have this size. */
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
  /** Two numbers for each key: its newest row, and how many rows it has. */
  #lists = new Int32Array(2 * FIRST_KEYS);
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
    await this.#reader.read(keysOnly ? [] : rows, (change, place) => {
      page.keyValues[place] = change.keyValue();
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
    for (const id of await this.#idsIn(bounds)) if (this.#rowAt(id, revision) !== NO_ROW) count++;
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
    const [rows, places]: [number[], number[]] = [[], []];
    let bytes = 0;
    for (const { key, revision } of keys) {
      const id = this.#keys.find(key);
      const row = id === undefined ? NO_ROW : this.#rowAt(id, revision);
      found.push(undefined);
      if (row === NO_ROW) continue;
      rows.push(row);
      places.push(found.length - 1);
      bytes += this.#rows.select(row).length;
      if (bytes >= maxBytes) break;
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
    const at = 2 * this.#keys.add(change.bytes, change.keyStart, change.keyEnd);
    if (at === this.#lists.length) {
      const lists = new Int32Array(2 * at);
      lists.set(this.#lists);
      this.#lists = lists;
    }
    const count = (this.#lists[at + 1] as number) + 1;
    const previous = count === 1 ? NO_ROW : (this.#lists[at] as number);
    // The links of the rows before lead 1, 2, 4 and more rows further back.
    let skip = previous;
    for (let step = 1; (count & step) === 0; step *= 2) skip = this.#rows.select(skip).skip;
    this.#lists[at] = this.#rows.add(change, previous, skip);
    this.#lists[at + 1] = count;
  }

  /** Returns the row that has the value of a key at a revision, if the key existed. */
  #rowAt(id: number, revision: number): number {
    const rows = this.#rows;
    for (let row = this.#lists[2 * id] as number; row !== NO_ROW; ) {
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
    { revision, limit, maxBytes = Infinity, keysOnly }: IndexPageRequest,
    accepted?: Uint8Array,
  ): { readonly page: IndexPage; readonly rows: number[] } {
    const [keyValues, valueBytes, rows]: [KeyValue[], number[], number[]] = [[], [], []];
    let [bytes, next] = [0, undefined as Buffer | undefined];
    for (const id of ids) {
      const row = this.#rowAt(id, revision);
      if (row === NO_ROW || (accepted !== undefined && !hasBit(accepted, row))) continue;
      if (rows.length >= limit || bytes >= maxBytes) {
        next = this.#keys.keyOf(id);
        break;
      }
      const record = this.#rows.select(row);
      rows.push(row);
      valueBytes.push(record.valueBytes);
      if (keysOnly) keyValues.push(withoutValue(this.#keys.keyOf(id), record));
      else bytes += record.length;
    }
    if (!keysOnly) keyValues.length = rows.length;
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
    const rows = new Int32Array(ids).map((id) => this.#rowAt(id, revision));
    const live = rows.subarray(rows.sort().lastIndexOf(NO_ROW) + 1);
    const bits = new Uint8Array(Math.ceil(this.#rows.count / 8));
    const test: RowVisit = ({ key, value }, place) => {
      const row = live[place] as number;
      if (filter(key, value)) (bits[row >>> 3] as number) |= 1 << (row & 7);
    };
    await this.#reader.read(live, test);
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

function isRestOf(whole: StateRange, { bounds, revision }: StateRange): boolean {
  const { start, end } = whole.bounds;
  return revision === whole.revision && bounds.start >= start && bounds.end === end;
}
