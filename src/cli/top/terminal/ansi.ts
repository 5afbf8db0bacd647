/**
 * Turns the styled lines of `top` into text for a terminal or a pipe. Keys and values come from the
 * cluster, so control characters in them are replaced here, before a terminal could act on them.
 */

import { BASIC_COLOURS } from '../../../base/platform/colours.js';
import { clipped, type Line, lineText, type Style, textWidth } from '../view/line.js';

/**
 * The escape sequences of each style. `selected` swaps the colours of text and background, which is
 * visible with every colour scheme.
 */
const STYLES: Readonly<Record<Style, (text: string) => string>> = {
  title: BASIC_COLOURS.bold,
  dim: BASIC_COLOURS.dim,
  selected: BASIC_COLOURS.inverse,
  bad: BASIC_COLOURS.red,
};

/** Matches control characters and other invisible characters, which a terminal could interpret. */
const UNPRINTABLE = /[^\p{L}\p{M}\p{N}\p{P}\p{S} ]/gu;

/**
 * Returns a line as it is written to the terminal, truncated to `columns`. Control characters are
 * always replaced.
 * @param hasColour whether styles are used
 */
export function ansiLine(line: Line, columns: number, hasColour: boolean): string {
  const spans = typeof line === 'string' ? [{ text: line, style: undefined }] : line;
  let left = columns;
  let shown = '';
  for (const { text, style } of spans) {
    const safe = clipped(text.replace(UNPRINTABLE, '\ufffd'), left);
    left -= textWidth(safe);
    shown += style === undefined || !hasColour ? safe : STYLES[style](safe);
  }
  return shown;
}

/** Returns a line as plain text, for output that does not go to a terminal. */
export function plainLine(line: Line): string {
  return lineText(line).replace(UNPRINTABLE, '\ufffd').trimEnd();
}
