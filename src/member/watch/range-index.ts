import type { KeyText } from '../../base/bytes.js';
import { IntervalTree, type KeyRange } from './interval-tree.js';

/**
 * The watched keys: either a single key, or all keys from `key` up to `range.end`. If `range.end`
 * is undefined, the range has no upper bound.
 */
export interface WatchedKeys {
  readonly key: KeyText;
  readonly range: 'key' | { readonly end: KeyText | undefined };
}

/** Holds one entry per key or range. Single keys are in a map, ranges in an interval tree. */
export class RangeIndex<Entry extends KeyRange> {
  readonly #create: (range: KeyRange) => Entry;
  readonly #byKey = new Map<KeyText, Entry>();
  readonly #byRange = new Map<string, Entry>();
  readonly #tree = new IntervalTree<Entry>();

  constructor(create: (range: KeyRange) => Entry) {
    this.#create = create;
  }

  get isEmpty(): boolean {
    return this.#byKey.size === 0 && this.#byRange.size === 0;
  }

  get({ key, range }: WatchedKeys): Entry | undefined {
    return range === 'key' ? this.#byKey.get(key) : this.#byRange.get(rangeName(key, range.end));
  }

  /** Returns the entry for the watched keys, creating it if necessary. */
  obtain(watched: WatchedKeys): Entry {
    const found = this.get(watched);
    if (found !== undefined) return found;
    const { key, range } = watched;
    if (range === 'key') {
      const entry = this.#create({ start: key, end: undefined });
      this.#byKey.set(key, entry);
      return entry;
    }
    const entry = this.#create({ start: key, end: range.end });
    this.#byRange.set(rangeName(key, range.end), entry);
    this.#tree.insert(entry);
    return entry;
  }

  delete({ key, range }: WatchedKeys): void {
    if (range === 'key') {
      this.#byKey.delete(key);
      return;
    }
    const name = rangeName(key, range.end);
    const entry = this.#byRange.get(name);
    if (entry === undefined) return;
    this.#byRange.delete(name);
    this.#tree.remove(entry);
  }

  /** Calls `visit` for each entry that contains `key`. */
  forKey(key: KeyText, visit: (entry: Entry) => void): void {
    // A search would compute the key's hash.
    const exact = this.#byKey.size === 0 ? undefined : this.#byKey.get(key);
    if (exact !== undefined) visit(exact);
    if (this.#byRange.size > 0) this.#tree.stab(key, visit);
  }

  *entries(): Iterable<Entry> {
    yield* this.#byKey.values();
    yield* this.#byRange.values();
  }
}

/** Returns a unique name for a range. The length of the start key makes the name unambiguous. */
function rangeName(start: KeyText, end: KeyText | undefined): string {
  return `${start.length}:${start}${end === undefined ? '' : `|${end}`}`;
}
