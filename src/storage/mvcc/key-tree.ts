import type { KeyText } from '../../base/bytes.js';
import { lowerBound, upperBound } from '../../base/sorted-keys.js';
import { packIdleLeaves } from './idle-leaves.js';
import {
  type ClearedKeys,
  changeWeight,
  type DeferredLeaf,
  Inner,
  Leaf,
  NODE_CAPACITY,
  type Node,
  type Pack,
  type TreeLeaf,
  type Weights,
} from './key-tree-nodes.js';

/**
 * After a removal, a leaf is merged with the next if they have at most this many entries in total.
 */
const MERGE_BELOW = 32;

/**
 * A sorted map, implemented as a B+ tree. Leaves hold keys and values in parallel arrays, so an
 * entry costs its string, its value and two array slots. Each entry may also have a note, which is
 * a number that the caller attaches to it. Only leaves that have notes allocate memory for them.
 *
 * Every entry has a weight of 0 or 1, and every change of a weight has a stamp; stamps never
 * decrease. (In the key index, an existing key has weight 1, and the stamps are revisions.) Each
 * node stores the total weight and the latest stamp of its subtree. {@link weightAt} can therefore
 * compute the total weight at an earlier stamp by visiting only the two ends of the range and the
 * subtrees that changed since.
 *
 * {@link clearSome} sets the weights of entries in one leaf to 0. If the whole leaf is in the
 * range, the method only marks the leaf, and the values are updated at the next visit to the leaf.
 *
 * Single entries are changed through a cursor: {@link seek} positions it, and the `...AtCursor`
 * methods act on its entry. After an insertion or removal the position is undefined until the next
 * `seek`.
 */
export class KeyTree<V> {
  #root: Node<V> = new Leaf<V>([], []);
  #size = 0;
  #cursorLeaf: Leaf<V> = this.#root as Leaf<V>;
  #cursorPosition = 0;
  /** The key of the last {@link seek}; undefined if the cursor or the tree has changed since. */
  #sought: KeyText | undefined;
  readonly #weights: Weights<V>;

  constructor(weights: Weights<V>) {
    this.#weights = weights;
  }

  /** Number of entries. */
  get size(): number {
    return this.#size;
  }

  /** The sum of all weights. */
  get weight(): number {
    return this.#root.weight;
  }

  /**
   * Moves the cursor to `key`, or to where it would be inserted. Returns the value if the key
   * exists.
   */
  seek(key: KeyText): V | undefined {
    // Skip the search if the key is the same as last time. Most transactions compare a key and then
    // write it.
    if (key !== this.#sought) {
      const leaf = this.#findLeaf(key);
      this.#settle(leaf);
      this.#cursorLeaf = leaf;
      this.#cursorPosition = leaf.positionOf(key);
      this.#sought = key;
    }
    const { keys, values } = this.#cursorLeaf;
    const position = this.#cursorPosition;
    return keys[position] === key ? values[position] : undefined;
  }

  /** Speeds up the next {@link seek} if it is for the entry after the cursor. */
  expect(key: KeyText): void {
    if (this.#sought === undefined || this.#cursorLeaf.keys[this.#cursorPosition + 1] !== key)
      return;
    this.#cursorPosition++;
    this.#sought = key;
  }

  /** See {@link packIdleLeaves}. The position of the cursor is undefined afterwards. */
  packIdle(start: KeyText, pack: Pack<V>): KeyText | undefined {
    this.#sought = undefined;
    return packIdleLeaves(this.#root, start, pack);
  }

  replaceAtCursor(value: V): void {
    this.#cursorLeaf.values[this.#cursorPosition] = value;
  }

  /** The note of the entry at the cursor, or 0. A note is kept until it is changed. */
  get noteAtCursor(): number {
    return this.#cursorLeaf.notes?.[this.#cursorPosition] ?? 0;
  }

  set noteAtCursor(note: number) {
    this.#cursorLeaf.setNote(this.#cursorPosition, note);
  }

  /** Adds `delta` to the weight of the entry at the cursor. */
  addWeightAtCursor(delta: number, stamp: number): void {
    changeWeight(this.#cursorLeaf, delta, stamp);
  }

  /** Inserts an entry at the cursor, after `seek(key)` found no entry. */
  insertAtCursor(key: KeyText, value: V, weight: number, stamp: number): void {
    const leaf = this.#cursorLeaf;
    this.#sought = undefined;
    leaf.insert(this.#cursorPosition, key, value);
    this.#size++;
    if (weight !== 0) {
      changeWeight(leaf, weight, stamp);
    }
    if (leaf.keys.length > NODE_CAPACITY) {
      this.#splitLeaf(leaf);
    }
  }

  /** Appends a leaf. Its keys must sort after all existing keys. */
  appendLeaf(deferred: DeferredLeaf<V>): void {
    this.#sought = undefined;
    let last = this.#root;
    while (last instanceof Inner) last = last.children.at(-1) as Node<V>;
    const { length, firstKey, weight, stamp } = deferred;
    const leaf = this.#size === 0 ? last : new Leaf<V>([], []);
    leaf.deferred = deferred;
    this.#size += length;
    changeWeight(last, weight, stamp);
    if (leaf === last) return;
    leaf.previous = last;
    last.next = leaf;
    this.#attachRight(last, firstKey, leaf, weight);
  }

  /** Removes the entry at the cursor, whose weight must be 0. */
  removeAtCursor(): void {
    const leaf = this.#cursorLeaf;
    this.#sought = undefined;
    leaf.remove(this.#cursorPosition);
    this.#size--;
    if (leaf.keys.length === 0) {
      this.#dropLeaf(leaf);
    } else {
      this.#mergeWithNext(leaf);
    }
  }

  /**
   * Calls `visit` in order for each entry with start <= key < end, until `visit` returns false. An
   * undefined `end` means no upper bound. During the call the cursor is at that entry. `visit` must
   * not insert, remove or seek entries.
   */
  scan(start: KeyText, end: KeyText | undefined, visit: (key: KeyText, value: V) => boolean): void {
    let leaf: Leaf<V> | undefined = this.#leafOf(start);
    let position = lowerBound(leaf.keys, start);
    this.#sought = undefined;
    while (leaf !== undefined) {
      this.#settle(leaf);
      const { keys, values } = leaf;
      this.#cursorLeaf = leaf;
      for (; position < keys.length; position++) {
        // The position is within the arrays, so an undefined check would only cost time.
        const key = keys[position] as KeyText;
        if (end !== undefined && key >= end) return;
        this.#cursorPosition = position;
        if (!visit(key, values[position] as V)) return;
      }
      leaf = leaf.next;
      position = 0;
    }
  }

  /**
   * Like {@link scan}, but calls `visit` once for each leaf, with the positions `[from, to)` of the
   * leaf's entries that are in the range. Does not move the cursor.
   */
  scanLeaves(
    start: KeyText,
    end: KeyText | undefined,
    visit: (leaf: TreeLeaf<V>, from: number, to: number) => boolean,
  ): void {
    let leaf: Leaf<V> | undefined = this.#leafOf(start);
    let from = lowerBound(leaf.keys, start);
    while (leaf !== undefined) {
      this.#settle(leaf);
      const { keys } = leaf;
      const isLast = end !== undefined && keys.length > 0 && (keys.at(-1) as KeyText) >= end;
      const to = isLast ? lowerBound(keys, end) : keys.length;
      if ((from < to && !visit(leaf, from, to)) || isLast) return;
      leaf = leaf.next;
      from = 0;
    }
  }

  /**
   * Clears the entries with start <= key < end by setting their weights to 0, but only in the leaf
   * where the range starts. Entries that had weight 1 are numbered from `position` on.
   */
  clearSome(
    start: KeyText,
    end: KeyText | undefined,
    stamp: number,
    position: number,
  ): ClearedKeys {
    const leaf = this.#findLeaf(start);
    this.#sought = undefined;
    const from = leaf.keys[0] === start ? 0 : lowerBound(leaf.keys, start);
    const isInside = end === undefined || (leaf.keys.at(-1) ?? '') < end;
    const to = isInside ? leaf.keys.length : lowerBound(leaf.keys, end);
    const keys =
      leaf.weight === 0 || from >= to ? [] : this.#clearLeaf(leaf, from, to, stamp, position);
    if (keys.length > 0) changeWeight(leaf, -keys.length, stamp);
    const next = leaf.next?.firstKey;
    const isLast = next === undefined || (end !== undefined && next >= end);
    return { keys, next: isLast ? undefined : next };
  }

  /** Clears the entries `from` to `to` of a leaf and returns the keys that had weight 1. */
  #clearLeaf(
    leaf: Leaf<V>,
    from: number,
    to: number,
    stamp: number,
    position: number,
  ): readonly KeyText[] {
    const { keys, values, weight } = leaf;
    const { weightOf, clear, dropNote } = this.#weights;
    leaf.clearNotes(from, to, dropNote);
    if (to - from === keys.length) {
      // This cannot overwrite an earlier mark: a marked leaf has weight 0, so `clearSome` skips it.
      leaf.clearing = { stamp, position };
      return weight === keys.length
        ? keys.slice()
        : keys.filter((_, index) => weightOf(values[index] as V) === 1);
    }
    const cleared: KeyText[] = [];
    for (let index = from; index < to; index++) {
      const value = values[index] as V;
      if (weightOf(value) === 0) continue;
      values[index] = clear(value, stamp, position + cleared.length);
      cleared.push(keys[index] as KeyText);
    }
    return cleared;
  }

  /** Loads a deferred leaf, and updates the leaf's values if {@link clearSome} has marked it. */
  #settle(leaf: Leaf<V>): void {
    leaf.load();
    if (leaf.clearing === undefined) return;
    const { values } = leaf;
    const { weightOf, clear } = this.#weights;
    const { stamp } = leaf.clearing;
    let { position } = leaf.clearing;
    leaf.clearing = undefined;
    for (let index = 0; index < values.length; index++) {
      const value = values[index] as V;
      if (weightOf(value) === 1) values[index] = clear(value, stamp, position++);
    }
  }

  /**
   * Returns the total weight that the entries with start <= key < end had at `stamp`. An undefined
   * `start` or `end` means no bound.
   *
   * @param weightOf returns the weight that a value had at `stamp`
   */
  weightAt(
    start: KeyText | undefined,
    end: KeyText | undefined,
    stamp: number,
    weightOf: (value: V) => number,
  ): number {
    return this.#weightAt(this.#root, start, end, stamp, weightOf);
  }

  #weightAt(
    node: Node<V>,
    start: KeyText | undefined,
    end: KeyText | undefined,
    stamp: number,
    weightOf: (value: V) => number,
  ): number {
    const isUnchanged = node.stamp <= stamp;
    if (isUnchanged && (node.weight === 0 || (start === undefined && end === undefined))) {
      return node.weight;
    }
    let sum = 0;
    if (node instanceof Leaf) {
      node.load();
      const from = start === undefined ? 0 : lowerBound(node.keys, start);
      const to = end === undefined ? node.keys.length : lowerBound(node.keys, end);
      if (isUnchanged && node.weight === node.keys.length) return Math.max(0, to - from);
      this.#settle(node);
      for (let i = from; i < to; i++) {
        sum += weightOf(node.values[i] as V);
      }
      return sum;
    }
    const first = start === undefined ? 0 : upperBound(node.bounds, start);
    const last = end === undefined ? node.bounds.length : upperBound(node.bounds, end);
    for (let i = first; i <= last; i++) {
      const child = node.children[i] as Node<V>;
      const childStart = i === first ? start : undefined;
      const childEnd = i === last ? end : undefined;
      sum += this.#weightAt(child, childStart, childEnd, stamp, weightOf);
    }
    return sum;
  }

  #leafOf(key: KeyText): Leaf<V> {
    const leaf = this.#findLeaf(key);
    this.#settle(leaf);
    return leaf;
  }

  /** Like {@link #leafOf}, but the leaf may still be marked by {@link clearSome}. */
  #findLeaf(key: KeyText): Leaf<V> {
    let node = this.#root;
    while (node instanceof Inner) node = node.childOf(key);
    node.load();
    return node;
  }

  #splitLeaf(leaf: Leaf<V>): void {
    // Split at the end if keys arrive in ascending order. Splitting in the middle would leave every
    // leaf half full.
    const last = leaf.keys.length - 1;
    const isAppend = leaf.next === undefined && this.#cursorPosition === last;
    const middle = isAppend ? last : leaf.keys.length >>> 1;
    const right = leaf.splitAt(middle);
    right.next = leaf.next;
    right.previous = leaf;
    if (leaf.next !== undefined) {
      leaf.next.previous = right;
    }
    leaf.next = right;
    this.#attachRight(leaf, right.keys[0] as KeyText, right, this.#weightOfLeaf(right));
  }

  #weightOfLeaf(leaf: Leaf<V>): number {
    let sum = 0;
    for (const value of leaf.values) {
      sum += this.#weights.weightOf(value);
    }
    return sum;
  }

  /**
   * Inserts the new node `right` after `left`, and moves `weight` from `left` to `right`.
   */
  #attachRight(left: Node<V>, bound: KeyText, right: Node<V>, weight: number): void {
    left.weight -= weight;
    right.weight = weight;
    right.stamp = left.stamp;
    const parent = left.parent;
    if (parent === undefined) {
      const root = new Inner<V>([bound], [left, right]);
      root.weight = left.weight + right.weight;
      root.stamp = left.stamp;
      left.parent = root;
      right.parent = root;
      this.#root = root;
      return;
    }
    parent.insertAfter(left, bound, right);
    if (parent.children.length > NODE_CAPACITY) {
      this.#splitInner(parent);
    }
  }

  #splitInner(node: Inner<V>): void {
    const last = node.children.length - 1;
    const isRightmost = node.parent === undefined || node.parent.children.at(-1) === node;
    const middle = isRightmost ? last - 1 : node.children.length >>> 1;
    const bound = node.bounds[middle - 1] as KeyText;
    const right = node.splitAt(middle);
    let weight = 0;
    for (const child of right.children) {
      child.parent = right;
      weight += child.weight;
    }
    this.#attachRight(node, bound, right, weight);
  }

  #dropLeaf(leaf: Leaf<V>): void {
    if (leaf.parent === undefined) return;
    if (leaf.previous !== undefined) {
      leaf.previous.next = leaf.next;
    }
    if (leaf.next !== undefined) {
      leaf.next.previous = leaf.previous;
    }
    this.#detach(leaf);
  }

  /** Removes an empty node from its parent, and the parent too if it becomes empty. */
  #detach(node: Node<V>): void {
    const parent = node.parent;
    if (parent === undefined) return;
    parent.remove(node);
    if (parent.children.length === 0) {
      this.#detach(parent);
      if (parent === this.#root) {
        this.#root = new Leaf<V>([], []);
      }
      return;
    }
    while (this.#root instanceof Inner && this.#root.children.length === 1) {
      this.#root = this.#root.children[0] as Node<V>;
      this.#root.parent = undefined;
    }
  }

  #mergeWithNext(leaf: Leaf<V>): void {
    const next = leaf.next;
    next?.load();
    if (
      next === undefined ||
      next.parent !== leaf.parent ||
      leaf.keys.length + next.keys.length > MERGE_BELOW
    ) {
      return;
    }
    this.#settle(next);
    leaf.append(next);
    leaf.weight += next.weight;
    leaf.stamp = Math.max(leaf.stamp, next.stamp);
    next.weight = 0;
    this.#dropLeaf(next);
  }
}
