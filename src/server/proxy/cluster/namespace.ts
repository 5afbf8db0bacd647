import { FROM_KEY, prefixEnd } from '../../../base/key-range.js';

/** A key and a range end, as in requests. */
export interface WireRange {
  readonly key: Buffer;
  readonly rangeEnd: Buffer;
}

/** The prefix that the proxy adds to the keys of its clients. */
export class Namespace {
  readonly #prefix: Buffer;
  readonly #end: Buffer;

  constructor(prefix: string) {
    this.#prefix = Buffer.from(prefix);
    this.#end = prefixEnd(this.#prefix);
  }

  get isEmpty(): boolean {
    return this.#prefix.length === 0;
  }

  add(key: Buffer): Buffer {
    return this.isEmpty ? key : Buffer.concat([this.#prefix, key]);
  }

  /**
   * Adds the prefix to a key or range. A range without an upper bound then ends at the end of the
   * namespace.
   */
  addToRange({ key, rangeEnd }: WireRange): WireRange {
    if (this.isEmpty) return { key, rangeEnd };
    if (rangeEnd.length === 0) return { key: this.add(key), rangeEnd };
    const isOpen = rangeEnd.toString('latin1') === FROM_KEY;
    return { key: this.add(key), rangeEnd: isOpen ? this.#end : this.add(rangeEnd) };
  }

  /** Whether a key, as stored in the cluster, is in the namespace. */
  contains(key: Buffer): boolean {
    return key.subarray(0, this.#prefix.length).equals(this.#prefix);
  }

  /** Removes the prefix from a key, which gives the key that clients see. */
  remove(key: Buffer): Buffer {
    return key.subarray(this.#prefix.length);
  }

  /** Returns the value with the prefix removed from its key. */
  strip<Value extends { readonly key: Buffer }>(value: Value): Value {
    return this.isEmpty ? value : { ...value, key: this.remove(value.key) };
  }
}
