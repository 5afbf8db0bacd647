import { scaled } from '../../../support/scale.js';

/** Total number of damaged files across all damage tests. */
const FILES = 400;

/** Returns the number of files for a suite, given its share of the total. */
export function filesFor(share: number): number {
  return scaled(FILES * share);
}
