import { unquoteGo } from '../../base/go-unquote.js';
import { CommandFailure, ExitCode } from '../exit.js';

const TOKEN = /"(?:[^"\\]|\\.)*"|'[^']*'|[^'"\t\n\f\r ][^\t\n\f\r ]*/g;

/**
 * Splits a line of `txn` or `watch -i` into words. Double-quoted words may contain Go's escapes,
 * single-quoted words may not, and any other word ends at the next space. Quotes inside an unquoted
 * word are kept: `--lease="5"` keeps them.
 * @throws CommandFailure if a double-quoted word has an invalid escape
 */
export function splitWords(line: string): string[] {
  return [...line.matchAll(TOKEN)].map(([word]) => {
    if (word.startsWith("'")) return word.slice(1, -1);
    if (!word.startsWith('"')) return word;
    const content = unquoteGo(word.slice(1, -1));
    if (content === undefined) throw new CommandFailure(ExitCode.InvalidInput, 'invalid syntax');
    return content;
  });
}
