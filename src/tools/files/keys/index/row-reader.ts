import { nextTurn } from '../../../../base/platform/time/real-timers.js';
import { encodeRevisionKey } from '../../../../storage/mvcc/revision-key.js';
import type { Database } from '../../../../storage/offline/database.js';
import { notAKeyValue } from '../../../../storage/offline/keyspace.js';
import { DatabaseRowError } from '../../../../storage/offline/row-error.js';
import { StoredChange } from '../../../../storage/offline/stored-change.js';
import type { RowTable } from './row-table.js';

/** Longer lists outlive the young generation of the heap, which costs memory and time. */
const FULL_ROWS = 2_048;
/** A system call costs about as much as copying this many bytes, so smaller gaps are read too. */
const CALL_BYTES = 8 * 1024;
const MAX_RUN_BYTES = 256 * 1024;
/** The reads block the thread, so other work gets a turn after this many bytes, or calls as dear. */
const TURN_BYTES = 8 * 1024 * 1024;

/** Gets a row, and its place in the list that was asked for. */
export type RowVisit = (change: StoredChange, place: number) => void;

/** The rows that one read fetches. */
export class RowList {
  readonly numbers: number[] = [];
  readonly positions: number[] = [];
  readonly lengths: number[] = [];
  bytes = 0;

  get count(): number {
    return this.positions.length;
  }

  /** Whether further rows had better go into another list. */
  get isFull(): boolean {
    return this.count >= FULL_ROWS;
  }

  add(row: number, position: number, length: number): void {
    this.numbers.push(row);
    this.positions.push(position);
    this.lengths.push(length);
    this.bytes += length;
  }
}

/** Reads rows of a database by their positions, in the order of the file. */
export class RowReader {
  readonly #database: Database;
  readonly #table: RowTable;
  readonly #change = new StoredChange();
  /** Memory that no read is using. */
  #spare: Buffer | undefined;
  #bytesSinceTurn = 0;

  constructor(database: Database, table: RowTable) {
    this.#table = table;
    this.#database = database;
  }

  /**
   * Reads each run of neighbouring rows with one call.
   * @throws DatabaseRowError if a row is not what the scan has seen
   */
  async read(rows: RowList, visit: RowVisit): Promise<void> {
    await this.#countBytes(CALL_BYTES);
    const { positions, lengths, count } = rows;
    const order = inFileOrder(positions);
    const startOf = (index: number): number => positions[order[index] as number] as number;
    const endOf = (index: number): number =>
      startOf(index) + (lengths[order[index] as number] as number);
    let memory = this.#spare ?? Buffer.allocUnsafeSlow(MAX_RUN_BYTES);
    this.#spare = undefined;
    for (let next = 0; next < count;) {
      const first = next++;
      const start = startOf(first);
      const isNear = (): boolean =>
        startOf(next) - endOf(next - 1) <= CALL_BYTES && endOf(next) - start <= MAX_RUN_BYTES;
      while (next < count && isNear()) next++;
      const length = endOf(next - 1) - start;
      if (memory.length < length) memory = Buffer.allocUnsafeSlow(length);
      const reading = this.#database.bytesAt(start, memory.subarray(0, length));
      const bytes = reading instanceof Promise ? await reading : reading;
      for (let index = first; index < next; index++) {
        const place = order[index] as number;
        visit(this.#locate(rows, place, bytes, startOf(index) - start), place);
      }
      const turn = this.#countBytes(CALL_BYTES + length);
      if (turn !== undefined) await turn;
    }
    this.#spare = memory;
  }

  #locate(rows: RowList, place: number, bytes: Buffer, start: number): StoredChange {
    const { path } = this.#database;
    const end = start + (rows.lengths[place] as number);
    if (end > bytes.length)
      throw new DatabaseRowError(
        path,
        'key',
        this.#keyOf(rows, place),
        'the file ends before the row',
      );
    try {
      this.#change.locate(bytes, start, end);
    } catch (error) {
      throw notAKeyValue(path, this.#keyOf(rows, place), error);
    }
    return this.#change;
  }

  /** Only names a row in a message, so it lacks the place in the transaction. */
  #keyOf({ numbers }: RowList, place: number): Buffer {
    return encodeRevisionKey(this.#table.select(numbers[place] as number).revision, 0);
  }

  /** Returns a promise if it is time for a turn. */
  #countBytes(bytes: number): Promise<void> | undefined {
    this.#bytesSinceTurn += bytes;
    if (this.#bytesSinceTurn < TURN_BYTES) return undefined;
    this.#bytesSinceTurn = 0;
    return nextTurn();
  }
}

/** Returns the places of some positions in their list, by ascending position. */
function inFileOrder(positions: readonly number[]): number[] {
  const places = positions.map((_, place) => place);
  return places.sort((a, b) => (positions[a] as number) - (positions[b] as number));
}
