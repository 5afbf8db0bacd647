/**
 * Measures and shortens text by the columns that it takes on a terminal. That is not its length: a
 * Chinese character takes two columns, and a combining accent none.
 */

import { eastAsianWidth } from 'get-east-asian-width';

const ASCII = /^[ -~]*$/;
/** Combining characters, which are drawn over the preceding character. */
const COMBINING = /[\p{Mn}\p{Me}\u1160-\u11ff]/u;
const ELLIPSIS = '…';

/** Returns the number of columns that a terminal needs for a character. */
export function characterWidth(character: string): number {
  if (character < '\u0300') return 1;
  return COMBINING.test(character) ? 0 : eastAsianWidth(character.codePointAt(0) ?? 0);
}

/** Returns the number of columns that a terminal needs for a text of printable characters. */
export function textWidth(text: string): number {
  if (ASCII.test(text)) return text.length;
  let width = 0;
  for (const character of text) width += characterWidth(character);
  return width;
}

/** Returns the longest prefix of a text that fits into `columns`. */
function beginning(text: string, columns: number): string {
  if (ASCII.test(text)) return text.slice(0, Math.max(0, columns));
  let width = 0;
  let end = 0;
  for (const character of text) {
    width += characterWidth(character);
    if (width > columns) break;
    end += character.length;
  }
  return text.slice(0, end);
}

/** Shortens a text to `columns`, with an ellipsis at its end. */
export function clipped(text: string, columns: number): string {
  if (textWidth(text) <= columns) return text;
  return columns < 1 ? '' : `${beginning(text, columns - 1)}${ELLIPSIS}`;
}

/** Shortens a text to `columns` in its middle. Long keys mostly differ at their ends. */
export function clippedInMiddle(text: string, columns: number): string {
  if (textWidth(text) <= columns) return text;
  const reversed = (part: string): string => [...part].reverse().join('');
  const end = reversed(beginning(reversed(text), Math.floor(columns / 2)));
  return clipped(text, columns - textWidth(end)) + end;
}
