import type { KeyText } from '../../base/bytes.js';
import { Inner, type Leaf, type Node, type Pack } from './key-tree-nodes.js';

/**
 * A leaf is packed once it has been unused for this many passes. With a lower number, leaves that
 * are used occasionally would be packed and unpacked all the time.
 */
export const IDLE_PASSES = 3;
/**
 * A leaf is also packed once it has wasted memory for this many passes. At the first of them, the
 * scan that has used the other leaves is often about to reach it.
 */
const WASTEFUL_PASSES = 2;
/** A step of a pass ends after it has visited this many leaves, or packed this many bytes. */
const STEP_VISITED = 8192;
const STEP_BYTES = 512 * 1024;

/**
 * Runs one step of a pass over the leaves of a tree, beginning at the leaf that contains `start`.
 * Packs a leaf if it has not been used for {@link IDLE_PASSES} passes, or if its deferred form
 * wastes memory.
 *
 * @returns where the next step starts, or undefined after the last leaf
 */
export function packIdleLeaves<V>(
  root: Node<V>,
  start: KeyText,
  pack: Pack<V>,
): KeyText | undefined {
  let node = root;
  while (node instanceof Inner) node = node.childOf(start);
  let leaf: Leaf<V> | undefined = node;
  let bytes = 0;
  for (let visited = 0; visited < STEP_VISITED && bytes < STEP_BYTES; visited++) {
    if (leaf.deferred?.wastesMemory !== false) leaf.idlePasses++;
    if (isDue(leaf)) bytes += packLeaf(leaf, pack);
    leaf = leaf.next;
    if (leaf === undefined) return undefined;
  }
  return leaf.firstKey;
}

function isDue<V>(leaf: Leaf<V>): boolean {
  if (leaf.deferred !== undefined)
    return leaf.deferred.wastesMemory && leaf.idlePasses >= WASTEFUL_PASSES;
  // Test for equality, so that a leaf that cannot be packed is tried again only after its next use.
  return leaf.idlePasses === IDLE_PASSES && leaf.keys.length > 0;
}

/** Packs a leaf if that is possible. Returns the number of bytes that count towards the step. */
function packLeaf<V>(leaf: Leaf<V>, pack: Pack<V>): number {
  if (leaf.deferred !== undefined) leaf.load();
  const packed = pack(leaf);
  // End the step after a failed attempt, because the leaf is probably very large.
  if (packed === undefined) return STEP_BYTES;
  leaf.unload(packed);
  return packed.bytes;
}
