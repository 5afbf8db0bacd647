/**
 * What `role grant-permission` prints on a terminal in addition to etcdctl's output, so that the
 * user notices a grant that covers more keys than intended.
 */

import { argumentBytes } from '../../../base/argument-bytes.js';
import { quoteGo } from '../../../base/go-format.js';
import type { KeyRange } from '../../args/key-range.js';
import { rangeText } from '../../output/range-text.js';

/** A letter or a digit. Any other character in a key is taken as a separator. */
const ORDINARY = /[\p{L}\p{N}]/u;
const DEFAULT_SEPARATOR = '/';

/** Describes the keys that a grant covers. The note is printed to stderr for the user. */
export function grantNote(range: KeyRange): string {
  return `Covers ${rangeText(range)}\n`;
}

/**
 * Warns about a prefix that ends in the middle of a name: `--prefix /app` covers `/apple` too.
 * Returns undefined if the prefix ends with a separator, or is empty and so covers every key.
 */
export function prefixWarning(prefix: string): string | undefined {
  const characters = [...prefix];
  const last = characters.at(-1);
  if (last === undefined || !ORDINARY.test(last)) return undefined;
  const separator = characters.findLast((character) => !ORDINARY.test(character));
  const wanted = prefix + (separator ?? DEFAULT_SEPARATOR);
  const quote = (text: string): string => quoteGo(argumentBytes(text));
  return (
    `Warning: the prefix has no separator at its end, so it covers ${quote(`${prefix}2`)} as well ` +
    `as ${quote(`${wanted}2`)}; to cover only the latter, revoke this permission and grant --prefix ${quote(wanted)}\n`
  );
}
