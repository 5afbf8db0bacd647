import { clipped, type Line, lineText, type Style, textWidth } from '../view/line.js';

/** Codes that select a style. `selected` is inverted, so it is visible on every background. */
const CODES: Readonly<Record<Style, string>> = {
  title: '\x1b[1m',
  dim: '\x1b[2m',
  selected: '\x1b[7m',
  bad: '\x1b[31m',
};
const USUAL = '\x1b[m';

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
    shown += style === undefined || !hasColour ? safe : `${CODES[style]}${safe}${USUAL}`;
  }
  return shown;
}

/** Returns a line as plain text, for output that does not go to a terminal. */
export function plainLine(line: Line): string {
  return lineText(line).replace(UNPRINTABLE, '\ufffd').trimEnd();
}
