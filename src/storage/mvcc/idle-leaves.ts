import type { KeyText } from '../../base/bytes.js';
import { Inner, type Leaf, type Node, type Pack } from './key-tree-nodes.js';

/**
 * A leaf is packed by the pass that finds it unused for this many passes. With a lower number,
 * leaves that are used now and then would be packed and unpacked all the time.
 */
export const IDLE_PASSES = 3;
/** A step of a pass ends after it has visited or packed this many leaves. */
const STEP_VISITED = 8192;
const STEP_PACKED = 256;

/**
 * Runs one step of a pass over the leaves of a tree, from the leaf of `start` on, and packs those
 * that have not been used for {@link IDLE_PASSES} passes.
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
  let packed = 0;
  for (let visited = 0; visited < STEP_VISITED && packed < STEP_PACKED; visited++) {
    // Keep counting after a leaf could not be packed, so that it is not tried again until it has
    // been used.
    if (leaf.deferred === undefined && ++leaf.idlePasses === IDLE_PASSES) {
      leaf.unload(pack);
      packed++;
    }
    leaf = leaf.next;
    if (leaf === undefined) return undefined;
  }
  return leaf.firstKey;
}
