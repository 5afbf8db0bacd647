import type { KeyText } from '../../../base/bytes.js';
import { isOneKey, isWithin, type RangeBounds } from '../../../base/range-bounds.js';
import { SortedRows } from '../../../storage/backend/sorted-rows.js';

/**
 * What a pass over a log knows of each key. Nearly every request names single keys, so they are found by
 * their hash, and are put in order only once a request names a range.
 */
export class KeyMap<Value> {
  readonly #values = new Map<KeyText, Value>();
  #order: SortedRows<true> | undefined;

  get size(): number {
    return this.#values.size;
  }

  get(key: KeyText): Value | undefined {
    return this.#values.get(key);
  }

  set(key: KeyText, value: Value): void {
    const { size } = this.#values;
    if (this.#values.set(key, value).size > size) this.#order?.set(key, true);
  }

  delete(key: KeyText): void {
    if (this.#values.delete(key)) this.#order?.delete(key);
  }

  /** Yields the keys of a range in order. */
  *keysIn(range: RangeBounds): Generator<KeyText> {
    if (isOneKey(range)) {
      if (this.#values.has(range.start)) yield range.start;
      return;
    }
    if (this.#order === undefined) {
      this.#order = new SortedRows();
      for (const key of [...this.#values.keys()].sort()) this.#order.set(key, true);
    }
    const cursor = this.#order.cursor(range.start);
    for (; cursor.key !== undefined && isWithin(cursor.key, range); cursor.advance())
      yield cursor.key;
  }
}
