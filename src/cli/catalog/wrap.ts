/** Wraps the text of help pages and advice to the width of the terminal. */

import type { Terminal } from '../terminal/terminal.js';

const DEFAULT_WIDTH = 80;
const MIN_WIDTH = 40;
/** Longer lines are hard to read. */
const MAX_WIDTH = 120;

/** Returns the number of columns for text that people read. */
export function textWidth(terminal: Terminal): number {
  const columns = terminal.columns || Number(terminal.environment.COLUMNS);
  return Math.min(Math.max(columns || DEFAULT_WIDTH, MIN_WIDTH), MAX_WIDTH);
}

/**
 * Breaks a line at spaces. Each line of the result ends with a newline.
 * @param head text before the first line, such as the name of a flag. The other lines are indented
 *   by its length.
 */
export function wrap(text: string, width: number, head = ''): string {
  const lines = fillLines(text.split(' '), width - head.length);
  const indent = ' '.repeat(head.length);
  return lines.map((line, at) => `${`${at === 0 ? head : indent}${line}`.trimEnd()}\n`).join('');
}

/** Joins words by spaces into lines of at most `width` characters. A longer word stays whole. */
export function fillLines(words: readonly string[], width: number): string[] {
  const lines: string[] = [];
  for (const word of words) {
    const last = lines.at(-1);
    if (last === undefined || last.length + 1 + word.length > width) lines.push(word);
    else lines[lines.length - 1] = `${last} ${word}`;
  }
  return lines;
}
