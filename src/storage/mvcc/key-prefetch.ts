import type { KeyText } from '../../base/bytes.js';
import { Inner, type Leaf, type Node } from './key-tree-nodes.js';

/**
 * Finds the `KeyTree` positions of the keys that will be looked up next, in lookup order.
 *
 * A lookup in a large tree spends most of its time waiting for memory, and each access depends on
 * the previous one. This class looks up several keys together, one stage at a time, so that the
 * processor can load the memory for all of them in parallel.
 *
 * A position is only a hint. Check that the key is still there before using it.
 */
export class KeyPrefetch<V> {
  /** The leaf and the position that {@link take} found. */
  leaf: Leaf<V> | undefined = undefined;
  position = 0;
  /** Combines the numbers that were loaded, so that the compiler does not remove the loads. */
  checksum = 0;
  #keys: readonly KeyText[] = [];
  #leaves: readonly Leaf<V>[] = [];
  #positions: readonly number[] = [];
  #next = 0;

  /**
   * Looks up `keys` and replaces the previous hints.
   * @param touch reads the parts of a value that will be needed, and returns any number from them
   */
  load(root: Node<V>, keys: readonly KeyText[], touch: (value: V) => number): void {
    const leaves = leavesOf(root, keys);
    const count = keys.length;
    const positions: number[] = [];
    let checksum = 0;
    for (let index = 0; index < count; index++) checksum ^= (leaves[index] as Leaf<V>).touch();
    for (let index = 0; index < count; index++) {
      positions.push((leaves[index] as Leaf<V>).estimate(keys[index] as KeyText));
    }
    for (let index = 0; index < count; index++) {
      const leaf = leaves[index] as Leaf<V>;
      const position = positions[index] as number;
      if (position >= leaf.keys.length) continue;
      checksum ^= (leaf.keys[position] as KeyText).length ^ touch(leaf.values[position] as V);
    }
    this.checksum = checksum;
    this.#keys = keys;
    this.#leaves = leaves;
    this.#positions = positions;
    this.#next = 0;
  }

  /**
   * Takes the next hint if it is for `key`. Returns true and sets {@link leaf} and {@link position}
   * if the key is at that position.
   */
  take(key: KeyText): boolean {
    const index = this.#next;
    if (index === this.#keys.length || this.#keys[index] !== key) return false;
    this.#next++;
    this.leaf = this.#leaves[index] as Leaf<V>;
    this.position = this.#positions[index] as number;
    return this.position < this.leaf.keys.length && this.leaf.keys[this.position] === key;
  }

  /**
   * Drops all hints. Call it when a leaf is removed from the tree. The removed leaf keeps its keys,
   * so hints that point to it would still look valid.
   */
  clear(): void {
    this.#next = this.#keys.length;
  }
}

/** Returns the leaf of each key. All leaves of a B+ tree have the same depth. */
function leavesOf<V>(root: Node<V>, keys: readonly KeyText[]): Leaf<V>[] {
  const nodes = new Array<Node<V>>(keys.length).fill(root);
  for (let first = root; first instanceof Inner; first = first.children[0] as Node<V>) {
    for (let index = 0; index < nodes.length; index++) {
      nodes[index] = (nodes[index] as Inner<V>).childOf(keys[index] as KeyText);
    }
  }
  return nodes as Leaf<V>[];
}
