import type { KeyText } from './bytes.js';

/* Binary search in arrays of unique keys in ascending order. */

/**
 * Returns the first position whose key is >= `key`, or the length of the array if there is none.
 */
export function lowerBound(keys: readonly KeyText[], key: KeyText): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((keys[middle] as KeyText) < key) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return low;
}

/**
 * Returns the first position whose key is > `key`, or the length of the array if there is none.
 */
export function upperBound(keys: readonly KeyText[], key: KeyText): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((keys[middle] as KeyText) <= key) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return low;
}

/** Returns where a test begins to hold, or the length. */
export function firstIndex<Item>(items: readonly Item[], holds: (item: Item) => boolean): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (holds(items[middle] as Item)) high = middle;
    else low = middle + 1;
  }
  return low;
}
