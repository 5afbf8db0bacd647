import { nextTurn } from '../../../../base/platform/time/real-timers.js';
import { finish } from '../../../../base/steps.js';
import { ToolError } from '../../../../base/tool-error.js';
import { KeyBatch } from '../../../../storage/mvcc/key-batch.js';
import { KeySlots } from '../../../../storage/mvcc/key-slots.js';

/** Far more than etcd holds within its largest recommended quota. */
export const MAX_KEYS = 50_000_000;
const MAX_KEY_BYTES = 4_000_000_000;
const FIRST_SLOTS = 1024;
/** A preview sorts without pauses, so it is not renewed once it has this many keys. */
const PREVIEW_KEYS = 100_000;
const MAX_LOAD = 0.75;
/**
 * The low bits of a slot hold the number of a key plus 1. The others are the top of its hash, which
 * saves comparing most of the keys that are in the way.
 */
const ID_MASK = 2 ** 26 - 1;
const EMPTY = 0;

/**
 * Numbers the distinct keys of a file from 0 on, and sorts them. A key takes its own length and
 * about 20 bytes, outside the JavaScript heap.
 */
export class KeyTable {
  readonly #keys = new KeyBatch();
  #bytes = 0;
  /** A hash table with linear probing. */
  #slots = new Int32Array(FIRST_SLOTS);
  #preview: Uint32Array = new Uint32Array(0);
  #sorting: Promise<Uint32Array> | undefined;

  get count(): number {
    return this.#keys.count;
  }

  /**
   * Returns the number of the key `bytes[start, end)`. A new key gets the next one.
   * @throws ToolError if there are too many keys
   */
  add(bytes: Buffer, start: number, end: number): number {
    const hash = KeySlots.hash(bytes, start, end);
    const slot = this.#slotOf(hash, bytes, start, end);
    const found = this.#slots[slot] as number;
    if (found !== EMPTY) return idIn(found);
    this.#bytes += end - start;
    if (this.count === MAX_KEYS || this.#bytes > MAX_KEY_BYTES) {
      const hint = 'read them in parts, by longer prefixes';
      throw new ToolError('failed', `the keys are too many to sort: over ${this.count}`, { hint });
    }
    this.#keys.add(bytes, start, end);
    this.#slots[slot] = entryOf(hash, this.count - 1);
    if (this.count > MAX_LOAD * this.#slots.length) this.#doubleSlots();
    return this.count - 1;
  }

  /** Returns the number of a key, or undefined if it was not added. */
  find(key: Buffer): number | undefined {
    const slot = this.#slotOf(KeySlots.hash(key, 0, key.length), key, 0, key.length);
    const found = this.#slots[slot] as number;
    return found === EMPTY ? undefined : idIn(found);
  }

  /** Returns a copy of a key. */
  keyOf(id: number): Buffer {
    return this.#keys.copyAt(id);
  }

  /** Returns the numbers of all keys in key order. No key may be added afterwards. */
  sorted(): Promise<Uint32Array> {
    this.#sorting ??= this.#sort();
    return this.#sorting;
  }

  /** Like {@link sorted}, for at least the first keys, while others are still being added. */
  preview(): Uint32Array {
    const { length } = this.#preview;
    const isDue = this.count > 2 * length && length < PREVIEW_KEYS;
    if (isDue && this.#sorting === undefined) this.#preview = finish(this.#keys.sorted());
    return this.#preview;
  }

  /** Returns the place in a sorted order of the first key that is not below `key`. */
  placeIn(order: Uint32Array, key: Buffer): number {
    let [low, high] = [0, order.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#keys.compareAt(order[middle] as number, key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  async #sort(): Promise<Uint32Array> {
    for (const steps = this.#keys.sorted(); ; await nextTurn()) {
      const step = steps.next();
      if (step.done !== true) continue;
      this.#preview = step.value;
      return step.value;
    }
  }

  /** Returns the slot that has a key, or the empty one in which it belongs. */
  #slotOf(hash: number, bytes: Buffer, start: number, end: number): number {
    const slots = this.#slots;
    const mask = slots.length - 1;
    for (let slot = hash & mask; ; slot = (slot + 1) & mask) {
      const found = slots[slot] as number;
      if (found === EMPTY) return slot;
      const mayBeKey = ((found ^ hash) & ~ID_MASK) === 0;
      if (mayBeKey && this.#keys.isAt(idIn(found), bytes, start, end)) return slot;
    }
  }

  #doubleSlots(): void {
    const slots = new Int32Array(2 * this.#slots.length);
    const mask = slots.length - 1;
    for (let id = 0; id < this.count; id++) {
      const hash = this.#keys.hashAt(id);
      let slot = hash & mask;
      while (slots[slot] !== EMPTY) slot = (slot + 1) & mask;
      slots[slot] = entryOf(hash, id);
    }
    this.#slots = slots;
  }
}

function entryOf(hash: number, id: number): number {
  return (hash & ~ID_MASK) | (id + 1);
}

function idIn(entry: number): number {
  return (entry & ID_MASK) - 1;
}
