import type { KeyText } from '../../../base/bytes.js';
import { LargestKeys } from '../../files/keys/largest-keys.js';
import { RowClass } from '../../files/keys/row-classes.js';
import { directoryOf, subdirectoryOf } from '../list-level.js';

/** The levels of directories that a tree tells apart at most. */
const MAX_DEPTH = 16;

/** The bytes of rows, as `data du` counts them. */
export interface Sizes {
  /** The number of keys that exist. */
  keys: number;
  live: number;
  /** The bytes of replaced and deleted values. */
  history: number;
}

interface EntryUsage extends Readonly<Sizes> {
  /** A key, or the prefix of a directory. */
  readonly name: KeyText;
  readonly isDirectory: boolean;
}

/** The sizes of the keys and directories right below a prefix. */
export interface LevelUsage {
  readonly entries: readonly EntryUsage[];
  /** Of all keys with the prefix. It is exact, even if entries have been forgotten. */
  readonly total: Readonly<Sizes>;
  /** The most bytes that the figures of one entry lack; 0 if all are exact. */
  readonly uncountedBytes: number;
}

/** A key, or a directory at the tree's last level. */
interface Leaf extends Sizes {
  isDirectory: boolean;
}

/**
 * Adds up rows so that one pass over a database gives the sizes at many levels. It begins with single
 * keys. Whenever it holds too many names, it merges the deepest into their directories, and once only
 * the first level is left, it forgets the smallest.
 */
export class UsageTree {
  readonly #prefix: KeyText;
  readonly #parent: KeyText;
  readonly #separator: string;
  readonly #maxLeaves: number | undefined;
  readonly #total: Sizes = { keys: 0, live: 0, history: 0 };
  #depth = MAX_DEPTH;
  /** The deepest level that has a leaf. */
  #deepest = 1;
  #leaves: LargestKeys<Leaf>;
  /** Whether it has every single key, and so every level. */
  isComplete = true;

  /** @param prefix that of all keys that are added */
  constructor(prefix: KeyText, separator: string, maxLeaves?: number) {
    this.#prefix = prefix;
    this.#parent = directoryOf(prefix, separator);
    this.#separator = separator;
    this.#maxLeaves = maxLeaves;
    this.#leaves = this.#noLeaves();
  }

  readonly add = (key: KeyText, rowClass: RowClass, bytes: number): void => {
    while (this.#leaves.isFull && this.#depth > 1) this.#shorten();
    if (this.#leaves.isFull) this.isComplete = false;
    const isLive = rowClass === RowClass.live;
    const row = { keys: Number(isLive), live: isLive ? bytes : 0, history: isLive ? 0 : bytes };
    addTo(this.#leafOf(key), row);
    addTo(this.#total, row);
  };

  /** Returns undefined if the tree lacks that level. It always has that of its own prefix. */
  level(prefix: KeyText): LevelUsage | undefined {
    const { uncountedBytes } = this.#leaves;
    const isOwn = prefix === this.#prefix;
    if (!isOwn && (uncountedBytes > 0 || !prefix.startsWith(this.#prefix))) return undefined;
    const parent = directoryOf(prefix, this.#separator);
    const entries = new Map<KeyText, EntryUsage & Sizes>();
    const total = { keys: 0, live: 0, history: 0 };
    for (const [leaf, sizes] of this.#leaves) {
      if (sizes.isDirectory && prefix.startsWith(leaf)) return undefined;
      if (!leaf.startsWith(prefix)) continue;
      const directory = subdirectoryOf(leaf, parent, this.#separator);
      if (sizes.isDirectory && directory === undefined) return undefined;
      const [name, isDirectory] = [directory ?? leaf, directory !== undefined];
      const entry = entries.getOrInsert(name, { name, isDirectory, keys: 0, live: 0, history: 0 });
      addTo(entry, sizes);
      addTo(total, sizes);
    }
    return { entries: [...entries.values()], total: isOwn ? this.#total : total, uncountedBytes };
  }

  #leafOf(key: KeyText): Leaf {
    let parent = this.#parent;
    for (let level = 0; level < this.#depth; level++) {
      this.#deepest = Math.max(this.#deepest, level + 1);
      const directory = subdirectoryOf(key, parent, this.#separator);
      if (directory === undefined) return this.#leaves.of(key);
      parent = directory;
    }
    const leaf = this.#leaves.of(parent);
    leaf.isDirectory = true;
    this.isComplete = false;
    return leaf;
  }

  #shorten(): void {
    const before = this.#leaves;
    this.#depth = this.#deepest = Math.max(1, this.#deepest - 1);
    this.#leaves = this.#noLeaves();
    for (const [name, sizes] of before) addTo(this.#leafOf(name), sizes);
  }

  #noLeaves(): LargestKeys<Leaf> {
    return new LargestKeys<Leaf>(
      () => ({ keys: 0, live: 0, history: 0, isDirectory: false }),
      ({ live, history }) => live + history,
      this.#maxLeaves,
    );
  }
}

function addTo(sum: Sizes, { keys, live, history }: Sizes): void {
  sum.keys += keys;
  sum.live += live;
  sum.history += history;
}
