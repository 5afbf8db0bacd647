/**
 * The lines of text from which the pages of `top` are made, and functions that fit text into a
 * width. Widths are in terminal columns, of which a character may take two.
 */

import { characterWidth, clipped, textWidth } from '../../output/text-width.js';

export { clipped, textWidth };

export type Style = 'title' | 'dim' | 'selected' | 'bad';

/** A part of a line in one style. */
export interface Span {
  readonly text: string;
  readonly style?: Style | undefined;
}

/** A line of the screen. A plain string is drawn in the default style. */
export type Line = string | readonly Span[];

/** The size of the area in which a view is drawn. */
export interface Size {
  readonly columns: number;
  readonly rows: number;
}

/**
 * Pads or shortens a text to a width of exactly `columns`. If `columns` is negative, the text is
 * right-aligned.
 */
export function padded(text: string, columns: number): string {
  const width = Math.abs(columns);
  const shown = clipped(text, width);
  const space = ' '.repeat(width - textWidth(shown));
  return columns < 0 ? space + shown : shown + space;
}

/** Breaks a text into lines that fit into `columns`. */
export function wrapped(text: string, columns: number): string[] {
  if (textWidth(text) <= columns) return [text];
  const lines: string[] = [];
  let start = 0;
  let end = 0;
  let width = 0;
  for (const character of text) {
    const more = characterWidth(character);
    if (width + more > columns && end > start) {
      lines.push(text.slice(start, end));
      start = end;
      width = 0;
    }
    width += more;
    end += character.length;
  }
  return [...lines, text.slice(start)];
}

/** Returns a line without its styles. */
export function lineText(line: Line): string {
  return typeof line === 'string' ? line : line.map(({ text }) => text).join('');
}

/** Puts one text at each end of a line. The left text is shortened if both do not fit. */
export function spread(left: string, right: string, columns: number): string {
  // A line of unlimited width has no right edge to align to.
  if (!Number.isFinite(columns)) return `${left}   ${right}`;
  return `${padded(left, columns - textWidth(right) - 1)} ${right}`;
}
