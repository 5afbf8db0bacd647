/**
 * Lays out the list of keys in `top`: the headings, and one line for each key or directory.
 */

import { type KeyText, keyBytes } from '../../../base/bytes.js';
import type { LevelEntry } from '../../../tools/read/list-level.js';
import { shownKey } from '../../output/shown-value.js';
import { padded } from './line.js';
import { countText, rateText } from './numbers.js';

/** Maps an entry's name to its changes per second; undefined if the rate column is not shown. */
export type ChangeRates = ReadonlyMap<KeyText, number> | undefined;

export function listingHeadings(rates?: ChangeRates): string {
  return entryLine(['REVISION', 'VERSION', ...(rates === undefined ? [] : ['CHANGES/S'])], 'KEY');
}

/**
 * Returns the line that describes a key or directory.
 * @param directory the prefix that is omitted from the entry's name
 */
export function entryText(
  { name, keyValue }: LevelEntry,
  directory: KeyText,
  rates?: ChangeRates,
): string {
  const relative = keyBytes(name.slice(directory.length));
  const rate = rates?.get(name);
  const numbers = [
    keyValue === undefined ? '' : countText(keyValue.modRevision),
    keyValue === undefined ? '' : countText(keyValue.version),
    ...(rates === undefined ? [] : [rate === undefined ? '' : rateText(rate)]),
  ];
  return entryLine(numbers, relative.length === 0 ? '(the key itself)' : shownKey(relative));
}

/** The widths of the columns for the revision, the version and the changes per second. */
const WIDTHS = [11, 8, 9];

/** The name is the last column, because it may have any length. */
function entryLine(numbers: readonly string[], name: string): string {
  const cells = numbers.map((text, column) => padded(text, -(WIDTHS[column] ?? 0)));
  return [...cells, name].join('  ');
}
