import { nextTurn } from '../../../../base/platform/time/real-timers.js';
import { encodeRevisionKey } from '../../../../storage/mvcc/revision-key.js';
import type { Database } from '../../../../storage/offline/database.js';
import { notAKeyValue } from '../../../../storage/offline/keyspace.js';
import { DatabaseRowError } from '../../../../storage/offline/row-error.js';
import { StoredChange } from '../../../../storage/offline/stored-change.js';
import type { RowTable } from './row-table.js';

/**
 * So many rows are sorted by their position at a time. A position and a place among them share one
 * number, which is exact for files of up to a terabyte.
 */
const GROUP_ROWS = 2 ** 13;
/** A system call costs about as much as copying this many bytes, so smaller gaps are read too. */
const CALL_BYTES = 8 * 1024;
const MAX_RUN_BYTES = 256 * 1024;
/** The reads block the thread, so other work gets a turn after this many bytes, or calls as dear. */
const TURN_BYTES = 8 * 1024 * 1024;

/** Gets a row, and its place in the list that was asked for. */
export type RowVisit = (change: StoredChange, place: number) => void;

/** Reads rows of a database by their positions, in the order of the file. */
export class RowReader {
  readonly #database: Database;
  readonly #table: RowTable;
  readonly #change = new StoredChange();
  /** Memory that no read is using. */
  #spare: Buffer | undefined;
  #bytesSinceTurn = 0;

  constructor(database: Database, table: RowTable) {
    this.#database = database;
    this.#table = table;
  }

  /** @throws DatabaseRowError if a row is not what the scan has seen */
  async read(rows: ArrayLike<number>, visit: RowVisit): Promise<void> {
    await this.#countBytes(CALL_BYTES);
    for (let first = 0; first < rows.length; first += GROUP_ROWS) {
      const count = Math.min(GROUP_ROWS, rows.length - first);
      const [order, lengths] = [new Float64Array(count), new Uint32Array(count)];
      for (let at = 0; at < count; at++) {
        const { position, length } = this.#table.select(rows[first + at] as number);
        order[at] = position * GROUP_ROWS + at;
        lengths[at] = length;
      }
      await this.#readGroup(order.sort(), lengths, (bytes, start, at) => {
        const end = start + (lengths[at] as number);
        visit(this.#locate(rows[first + at] as number, bytes, start, end), first + at);
      });
    }
  }

  /** Reads each run of neighbouring rows with one call. */
  async #readGroup(
    order: Float64Array,
    lengths: Uint32Array,
    take: (bytes: Buffer, start: number, at: number) => void,
  ): Promise<void> {
    const positionOf = (index: number): number => Math.floor((order[index] as number) / GROUP_ROWS);
    const placeOf = (index: number): number =>
      (order[index] as number) - positionOf(index) * GROUP_ROWS;
    const endOf = (index: number): number =>
      positionOf(index) + (lengths[placeOf(index)] as number);
    let memory = this.#spare ?? Buffer.allocUnsafeSlow(MAX_RUN_BYTES);
    this.#spare = undefined;
    for (let next = 0; next < order.length; ) {
      const [first, start] = [next, positionOf(next)];
      let end = endOf(next++);
      for (; next < order.length; end = endOf(next++)) {
        if (positionOf(next) - end > CALL_BYTES || endOf(next) - start > MAX_RUN_BYTES) break;
      }
      if (memory.length < end - start) memory = Buffer.allocUnsafeSlow(end - start);
      const reading = this.#database.bytesAt(start, memory.subarray(0, end - start));
      const bytes = reading instanceof Promise ? await reading : reading;
      for (let index = first; index < next; index++)
        take(bytes, positionOf(index) - start, placeOf(index));
      const turn = this.#countBytes(CALL_BYTES + end - start);
      if (turn !== undefined) await turn;
    }
    this.#spare = memory;
  }

  #locate(row: number, bytes: Buffer, start: number, end: number): StoredChange {
    const { path } = this.#database;
    if (end > bytes.length)
      throw new DatabaseRowError(path, 'key', this.#keyOf(row), 'the file ends before the row');
    try {
      this.#change.locate(bytes, start, end);
    } catch (error) {
      throw notAKeyValue(path, this.#keyOf(row), error);
    }
    return this.#change;
  }

  /** Only names a row in a message, so it lacks the place in the transaction. */
  #keyOf(row: number): Buffer {
    return encodeRevisionKey(this.#table.select(row).revision, 0);
  }

  /** Returns a promise if it is time for a turn. */
  #countBytes(bytes: number): Promise<void> | undefined {
    this.#bytesSinceTurn += bytes;
    if (this.#bytesSinceTurn < TURN_BYTES) return undefined;
    this.#bytesSinceTurn = 0;
    return nextTurn();
  }
}
