import { grown } from '../../../../base/growing-memory.js';
import type { StoredChange } from '../../../../storage/offline/stored-change.js';
import { MAX_KEYS } from './key-table.js';
import { NO_ROW } from './row-table.js';

/** The fields of a key. `COUNT` is negative if the newest row is a deletion. */
const ROW = 0;
const COUNT = 1;
const POSITION_HIGH = 2;
const POSITION_LOW = 3;
const LENGTH = 4;
const FIELDS = 5;
const KEY_BYTES = FIELDS * Int32Array.BYTES_PER_ELEMENT;
const FIRST_KEYS = 1024;
/** The halves of a position stay positive. */
const LOW_RANGE = 2 ** 31;

/**
 * For each key of an index: its newest row, where that is in the database, and how many rows the key
 * has. The latest state is thus read without the table of rows, which may be in a temporary file.
 */
export class KeyHeads {
  #fields: Int32Array = new Int32Array(FIELDS * FIRST_KEYS);
  #keys = 0;

  /** Makes a row the newest one of a key. A new key must have the next number. */
  set(id: number, row: number, change: StoredChange): void {
    const count = this.countOf(id) + 1;
    if (id === this.#keys && FIELDS * ++this.#keys > this.#fields.length) {
      const memory = grown(this.#fields.buffer, KEY_BYTES * this.#keys, KEY_BYTES * MAX_KEYS);
      this.#fields = new Int32Array(memory, 0, memory.byteLength / Int32Array.BYTES_PER_ELEMENT);
    }
    const [fields, at] = [this.#fields, FIELDS * id];
    fields[at + ROW] = row;
    fields[at + COUNT] = change.isDelete ? -count : count;
    fields[at + POSITION_HIGH] = Math.floor(change.position / LOW_RANGE);
    fields[at + POSITION_LOW] = change.position % LOW_RANGE;
    fields[at + LENGTH] = change.end - change.start;
  }

  rowOf(id: number): number {
    return id < this.#keys ? this.#field(id, ROW) : NO_ROW;
  }

  countOf(id: number): number {
    return id < this.#keys ? Math.abs(this.#field(id, COUNT)) : 0;
  }

  isDeleted(id: number): boolean {
    return this.#field(id, COUNT) < 0;
  }

  positionOf(id: number): number {
    return this.#field(id, POSITION_HIGH) * LOW_RANGE + this.#field(id, POSITION_LOW);
  }

  lengthOf(id: number): number {
    return this.#field(id, LENGTH);
  }

  #field(id: number, field: number): number {
    return this.#fields[FIELDS * id + field] as number;
  }
}
