import type { KeyText } from '../../base/bytes.js';
import { lowerBound, upperBound } from '../../base/sorted-keys.js';

/** Maximum number of entries in a leaf and of children in an inner node. */
export const NODE_CAPACITY = 64;

/** Marks a leaf whose entries were all cleared, but whose values have not been updated yet. */
export interface Clearing {
  readonly stamp: number;
  /** Number given to the first cleared entry; see {@link KeyTree.clearSome}. */
  readonly position: number;
}

/** Callbacks with which the tree computes the weights of values and clears entries. */
export interface Weights<V> {
  /** Returns the weight of a value, 0 or 1. */
  readonly weightOf: (value: V) => number;
  /**
   * Returns the new value for an entry that {@link KeyTree.clearSome} has cleared. The new value
   * has weight 0. The function may change and return `value` itself.
   */
  readonly clear: (value: V, stamp: number, position: number) => V;
  /** Called with the note of an entry that {@link KeyTree.clearSome} has cleared. */
  readonly dropNote: (note: number) => void;
}

/** The result of {@link KeyTree.clearSome}. */
export interface ClearedKeys {
  /** The keys of the cleared entries in order. The caller may keep the array. */
  readonly keys: readonly KeyText[];
  /** Where to continue, or undefined at the end of the range. */
  readonly next: KeyText | undefined;
}

/** Keys and their values, in the order of the keys. */
export interface Entries<V> {
  readonly keys: KeyText[];
  readonly values: V[];
}

/** The entries of a leaf in a compact form. They are created from it when first needed. */
export interface DeferredEntries<V> {
  readonly firstKey: KeyText;
  /** Whether this form keeps much more memory in use than a packed one would. */
  readonly wastesMemory: boolean;
  createEntries(): Entries<V>;
}

export interface PackedLeaf<V> extends DeferredEntries<V> {
  /** Size of the keys and values, in bytes. The time to pack them is proportional to it. */
  readonly bytes: number;
}

/** Converts the entries of a leaf into a compact form. Returns undefined if that is impossible. */
export type Pack<V> = (entries: Entries<V>) => PackedLeaf<V> | undefined;

/** The contents of a new leaf whose entries are created when first needed. */
export interface DeferredLeaf<V> extends DeferredEntries<V> {
  /** Number of entries, from 1 to {@link NODE_CAPACITY}. */
  readonly length: number;
  /** The sum of the weights, and their latest stamp. */
  readonly weight: number;
  readonly stamp: number;
}

/** A leaf of a {@link KeyTree}: consecutive entries. */
export interface TreeLeaf<V> {
  readonly keys: readonly KeyText[];
  readonly values: readonly V[];
  /** The notes of the entries; undefined if all are 0. See {@link KeyTree.noteAtCursor}. */
  readonly notes: Float64Array | undefined;
  /** Set by the caller of {@link KeyTree.scanLeaves}. */
  wasRead: boolean;
  setNote(position: number, note: number): void;
}

/** A leaf, with links to its neighbours. */
export class Leaf<V> implements TreeLeaf<V> {
  /** If this is set, `keys` and `values` are empty; see {@link load}. */
  deferred: DeferredEntries<V> | undefined = undefined;
  /** Number of passes of `packIdleLeaves` since the last call of {@link load}. */
  idlePasses = 0;
  keys: KeyText[];
  values: V[];
  notes: Float64Array | undefined = undefined;
  wasRead = false;
  weight = 0;
  stamp = 0;
  clearing: Clearing | undefined = undefined;
  parent: Inner<V> | undefined = undefined;
  next: Leaf<V> | undefined = undefined;
  previous: Leaf<V> | undefined = undefined;

  constructor(keys: KeyText[], values: V[]) {
    this.keys = keys;
    this.values = values;
  }

  get firstKey(): KeyText | undefined {
    return this.deferred === undefined ? this.keys[0] : this.deferred.firstKey;
  }

  /** Returns the position of `key`, or the position at which it would be inserted. */
  positionOf(key: KeyText): number {
    return lowerBound(this.keys, key);
  }

  /** Creates the entries if that was deferred. Call it before each use of the entries. */
  load(): void {
    this.idlePasses = 0;
    if (this.deferred === undefined) return;
    const { keys, values } = this.deferred.createEntries();
    this.keys = keys;
    this.values = values;
    this.deferred = undefined;
  }

  /** Replaces the entries with their packed form. The notes and a {@link Clearing} stay valid. */
  unload(packed: DeferredEntries<V>): void {
    this.deferred = packed;
    this.keys = [];
    this.values = [];
  }

  setNote(position: number, note: number): void {
    // A leaf has one entry more than NODE_CAPACITY before it is split.
    this.notes ??= new Float64Array(NODE_CAPACITY + 1);
    this.notes[position] = note;
  }

  insert(position: number, key: KeyText, value: V): void {
    this.notes?.copyWithin(position + 1, position, this.keys.length);
    this.notes?.fill(0, position, position + 1);
    if (position === this.keys.length) {
      this.keys.push(key);
      this.values.push(value);
      return;
    }
    this.keys.splice(position, 0, key);
    this.values.splice(position, 0, value);
  }

  remove(position: number): void {
    this.notes?.copyWithin(position, position + 1, this.keys.length);
    this.keys.splice(position, 1);
    this.values.splice(position, 1);
    this.notes?.fill(0, this.keys.length);
  }

  /** Removes the entries from `position` on and returns them as a new leaf. */
  splitAt(position: number): Leaf<V> {
    const right = new Leaf<V>(this.keys.slice(position), this.values.slice(position));
    right.#copyNotes(this.notes?.subarray(position), 0);
    this.notes?.fill(0, position);
    this.keys = this.keys.slice(0, position);
    this.values = this.values.slice(0, position);
    return right;
  }

  /** Appends the entries of the next leaf. */
  append(next: Leaf<V>): void {
    this.#copyNotes(next.notes?.subarray(0, next.keys.length), this.keys.length);
    this.keys = this.keys.concat(next.keys);
    this.values = this.values.concat(next.values);
  }

  /**
   * Sets the notes of the entries `from` to `to` to 0. Calls `drop` with each note that was not 0
   * before.
   */
  clearNotes(from: number, to: number, drop: (note: number) => void): void {
    const { notes } = this;
    if (notes === undefined) return;
    for (let position = from; position < to; position++) {
      const note = notes[position] as number;
      if (note !== 0) drop(note);
    }
    notes.fill(0, from, to);
  }

  #copyNotes(notes: Float64Array | undefined, position: number): void {
    if (notes === undefined) return;
    this.notes ??= new Float64Array(NODE_CAPACITY + 1);
    this.notes.set(notes, position);
  }
}

export class Inner<V> {
  /**
   * `bounds[i]` is greater than all keys in `children[i]`, and not greater than any key in the next
   * child.
   */
  bounds: KeyText[];
  children: Node<V>[];
  weight = 0;
  stamp = 0;
  parent: Inner<V> | undefined = undefined;

  constructor(bounds: KeyText[], children: Node<V>[]) {
    this.bounds = bounds;
    this.children = children;
  }

  /** Returns the child that contains `key` or would contain it. */
  childOf(key: KeyText): Node<V> {
    return this.children[upperBound(this.bounds, key)] as Node<V>;
  }

  /** Inserts the child `right` after the child `left`. `bound` separates their keys. */
  insertAfter(left: Node<V>, bound: KeyText, right: Node<V>): void {
    const position = this.children.indexOf(left);
    this.bounds.splice(position, 0, bound);
    this.children.splice(position + 1, 0, right);
    right.parent = this;
  }

  remove(child: Node<V>): void {
    const position = this.children.indexOf(child);
    this.children.splice(position, 1);
    this.bounds.splice(Math.max(0, position - 1), 1);
  }

  /** Removes the children from `position` on and returns them as a new node. */
  splitAt(position: number): Inner<V> {
    const right = new Inner<V>(this.bounds.slice(position), this.children.slice(position));
    this.bounds = this.bounds.slice(0, position - 1);
    this.children = this.children.slice(0, position);
    return right;
  }
}

export type Node<V> = Leaf<V> | Inner<V>;

/**
 * Changes the weight of a leaf and of all nodes above it. While the tree is being built, `stamp`
 * may be lower than earlier stamps.
 */
export function changeWeight<V>(leaf: Leaf<V>, delta: number, stamp: number): void {
  let node: Node<V> | undefined = leaf;
  while (node !== undefined) {
    node.weight += delta;
    if (stamp > node.stamp) node.stamp = stamp;
    node = node.parent;
  }
}
