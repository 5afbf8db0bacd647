import type { KeyText } from '../../base/bytes.js';
import { NumberTable } from '../../base/number-table.js';
import type { Steps } from '../../base/steps.js';
import { KeyBatch } from './key-batch.js';
import type { KeyIndex } from './key-index.js';
import { type KeyRecord, type StoredRow, withStoredRow } from './key-record.js';
import { type DeferredLeaf, type Entries, NODE_CAPACITY } from './key-tree-nodes.js';

/** Number of rows added to the index in one step. */
const STEP_ROWS = 16_384;
/**
 * A batch is full when this many rows have a lease, and overfull at twice this number. The limit
 * exists because a Map holds at most 2^24 entries.
 */
const FULL_LEASES = 2 ** 22;
/** The version number that marks a row as a tombstone. */
const TOMBSTONE = -1;

/**
 * Rows of the bucket `key`, collected in revision order and then added to the index in key order.
 * Inserting in key order is several times as fast, because neighbouring keys are in the same part
 * of the index. If the index is empty, most of the work is deferred until a key is used.
 */
export class RestoredRows {
  readonly #batch = new KeyBatch();
  /**
   * One number for each row. If the row creates its key and has sub revision 0, the number is its
   * main revision. Otherwise it is `-1 - at`, where `at` is the row's position in `#others`.
   */
  readonly #mains = new NumberTable(1);
  /** Main revision, sub revision, create_revision and version. */
  readonly #others = new NumberTable(4);
  /** Maps the position of a row to the lease of its key. */
  readonly #leases = new Map<number, bigint>();
  /**
   * `all` counts the leaves made from these rows, and `deferred` the leaves that still refer to the
   * rows.
   */
  readonly leaves = { all: 0, deferred: 0 };

  /** Whether the rows should be added to the index before more rows are collected. */
  get isFull(): boolean {
    return this.#batch.isFull || this.#leases.size >= FULL_LEASES;
  }

  /** Whether there is no room for more rows. */
  get isOverfull(): boolean {
    return this.#batch.isOverfull || this.#leases.size >= 2 * FULL_LEASES;
  }

  /** Adds a row with the key `source[start, end)`. */
  add(
    source: Uint8Array,
    start: number,
    end: number,
    main: number,
    sub: number,
    isTombstone: boolean,
    created: number,
    version: number,
  ): void {
    if (version === 1 && created === main && sub === 0 && !isTombstone) {
      this.#mains.push(main);
    } else {
      this.#mains.push(-1 - this.#others.length);
      this.#others.push(main, sub, created, isTombstone ? TOMBSTONE : version);
    }
    this.#batch.add(source, start, end);
  }

  /** Records the lease of the key that was added last. */
  addLease(lease: bigint): void {
    this.#leases.set(this.#batch.count - 1, lease);
  }

  keyAt(position: number): KeyText {
    return this.#batch.keyAt(position);
  }

  rowAt(position: number): StoredRow {
    const main = this.#mains.get(position, 0);
    if (main >= 0) return { main, sub: 0, isTombstone: false, created: main, version: 1 };
    const others = this.#others;
    const at = -1 - main;
    const version = others.get(at, 3);
    return {
      main: others.get(at, 0),
      sub: others.get(at, 1),
      isTombstone: version === TOMBSTONE,
      created: others.get(at, 2),
      version,
    };
  }

  repeatsAt(index: number): boolean {
    return this.#batch.repeatsAt(index);
  }

  /**
   * Adds the rows to the index and their leases to `leases`, in short steps. The index may refer to
   * this object afterwards, so add no more rows.
   *
   * @param onIgnored called for each tombstone of a key that is already deleted
   */
  *index(
    index: KeyIndex,
    leases: Map<KeyText, bigint>,
    onIgnored: (row: StoredRow) => void,
  ): Steps<void> {
    const order = yield* this.#batch.sorted();
    const add = index.size === 0 ? this.#fill : this.#insert;
    yield* add.call(this, order, index, leases, onIgnored);
  }

  *#insert(
    order: Uint32Array,
    index: KeyIndex,
    leases: Map<KeyText, bigint>,
    onIgnored: (row: StoredRow) => void,
  ): Steps<void> {
    let key: KeyText = '';
    for (let at = 0; at < order.length; at++) {
      const position = order[at] as number;
      // Most rows of such a batch repeat a key. The index need not search for the same string.
      if (!this.repeatsAt(at)) key = this.keyAt(position);
      const row = this.rowAt(position);
      if (!index.restore(key, row)) onIgnored(row);
      const lease = this.#leases.get(position);
      if (lease !== undefined) leases.set(key, lease);
      else if (leases.size > 0) leases.delete(key);
      if (at % STEP_ROWS === STEP_ROWS - 1) yield;
    }
  }

  *#fill(
    order: Uint32Array,
    index: KeyIndex,
    leases: Map<KeyText, bigint>,
    onIgnored: (row: StoredRow) => void,
  ): Steps<void> {
    let leaf = new RestoredLeaf(this, order, 0);
    let isLive = false;
    let hasLease = false;
    for (let at = 0; at < order.length; at++) {
      const position = order[at] as number;
      const isSameKey = this.repeatsAt(at);
      const { main, isTombstone } = this.rowAt(position);
      if (!isSameKey) {
        if (leaf.length === NODE_CAPACITY) {
          index.appendLeaf(leaf);
          leaf = new RestoredLeaf(this, order, at);
        }
        leaf.length++;
        isLive = false;
        hasLease = false;
      } else if (isTombstone && !isLive) {
        onIgnored(this.rowAt(position));
      }
      if (isTombstone === isLive) {
        isLive = !isLive;
        leaf.weight += isLive ? 1 : -1;
      }
      leaf.extendTo(at + 1);
      leaf.stamp = Math.max(leaf.stamp, main);
      const lease = this.#leases.size === 0 ? undefined : this.#leases.get(position);
      if (lease !== undefined) leases.set(this.keyAt(position), lease);
      else if (hasLease) leases.delete(this.keyAt(position));
      hasLease = lease !== undefined;
      if (at % STEP_ROWS === STEP_ROWS - 1) yield;
    }
    if (leaf.length > 0) index.appendLeaf(leaf);
  }
}

/** A leaf that covers consecutive keys of the restored rows. */
class RestoredLeaf implements DeferredLeaf<KeyRecord> {
  length = 0;
  weight = 0;
  stamp = 0;
  /** The rows are those at `#order[#start, #end)`. */
  readonly #start: number;
  #end: number;
  /** The entries of the rows before `#converted`. */
  #entries: Entries<KeyRecord> | undefined;
  #converted: number;
  readonly #order: Uint32Array;
  readonly #rows: RestoredRows;

  constructor(rows: RestoredRows, order: Uint32Array, start: number) {
    this.#rows = rows;
    this.#order = order;
    this.#start = start;
    this.#end = start;
    this.#converted = start;
    rows.leaves.all++;
    rows.leaves.deferred++;
  }

  /** The arrays of all rows stay in memory as long as one leaf refers to them. */
  get wastesMemory(): boolean {
    const { all, deferred } = this.#rows.leaves;
    return 2 * deferred < all;
  }

  /**
   * Adds the rows up to `end`. If the leaf has very many rows, most of them are converted now,
   * because the first read of the leaf would otherwise block other requests.
   */
  extendTo(end: number): void {
    this.#end = end;
    if (end - this.#converted >= STEP_ROWS) this.#convert();
  }

  get firstKey(): KeyText {
    return this.#rows.keyAt(this.#order[this.#start] as number);
  }

  createEntries(): Entries<KeyRecord> {
    this.#rows.leaves.deferred--;
    return this.#convert();
  }

  #convert(): Entries<KeyRecord> {
    const rows = this.#rows;
    this.#entries ??= { keys: [], values: [] };
    const { keys, values } = this.#entries;
    for (let at = this.#converted; at < this.#end; at++) {
      const position = this.#order[at] as number;
      const row = rows.rowAt(position);
      if (rows.repeatsAt(at)) {
        values.push(withStoredRow(values.pop(), row));
      } else {
        keys.push(rows.keyAt(position));
        values.push(withStoredRow(undefined, row));
      }
    }
    this.#converted = this.#end;
    return this.#entries;
  }
}
