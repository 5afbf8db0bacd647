/**
 * Removes and adds bash's quotes for tab completion. Bash passes the unfinished line as it was
 * typed, and inserts the answer literally. A key may contain spaces, quotes and any other byte, so
 * the answer must be quoted in a way that fits the quotes that are open at the cursor.
 */

import { argumentBytes, argumentText } from '../../../base/argument-bytes.js';
import { isPrintable } from '../../../base/go-format.js';

/** The quotes that are open at the end of a line. */
type Quote = '' | "'" | '"' | "$'";

/** The words of an unfinished bash command line. */
export interface BashLine {
  /** The words without their quotes. The last word is empty if the line ends with a space. */
  readonly words: readonly string[];
  readonly quote: Quote;
}

/** Maps the letter after a backslash in `$'...'` to the byte that the escape stands for. */
const LETTERS: Readonly<Record<string, number>> = {
  a: 0x07,
  b: 0x08,
  e: 0x1b,
  E: 0x1b,
  f: 0x0c,
  n: 0x0a,
  r: 0x0d,
  t: 0x09,
  v: 0x0b,
};

const BLANK = /[ \t\n]/;
/** Characters that are escaped by a backslash in double quotes. */
const ESCAPED_IN_DOUBLE_QUOTES = /["$`\\]/;
/** ASCII characters that have no special meaning to bash anywhere in a word. */
const PLAIN = /[\w@%+=:,./-]/;

/**
 * Splits a line into words and removes their quotes, like bash, but expands nothing: variables,
 * commands and globs remain as they are written.
 */
export function splitBashLine(line: string): BashLine {
  const words: string[] = [];
  let quote: Quote = '';
  let word: Buffer[] = [];
  let isStarted = false;
  const add = (content: Buffer | string): void => {
    word.push(typeof content === 'string' ? argumentBytes(content) : content);
    isStarted = true;
  };
  const end = (): void => {
    words.push(argumentText(Buffer.concat(word)));
    word = [];
    isStarted = false;
  };
  const runes = [...line];
  for (let at = 0; at < runes.length; at++) {
    const rune = runes[at] ?? '';
    const next = runes[at + 1];
    // The branches are, in this order: a space between words, an opening `$'` or `$"`, an opening
    // plain quote, a closing quote, an ordinary character, and the two kinds of backslash escape.
    if (quote === '' && BLANK.test(rune)) {
      if (isStarted) end();
    } else if (quote === '' && rune === '$' && (next === "'" || next === '"')) {
      quote = next === "'" ? "$'" : '"';
      isStarted = true;
      at++;
    } else if (quote === '' && (rune === "'" || rune === '"')) {
      quote = rune;
      isStarted = true;
    } else if (quote !== '' && rune === quote.at(-1)) {
      quote = '';
    } else if (rune !== '\\' || quote === "'") {
      add(rune);
    } else if (quote === "$'") {
      const [, length = 0, bytes = ''] = escapeSequence(runes.slice(at + 1, at + 10).join(''));
      add(bytes);
      at += length;
    } else if (next !== undefined) {
      const isEscape = quote === '' || ESCAPED_IN_DOUBLE_QUOTES.test(next) || next === '\n';
      if (!isEscape) add('\\');
      add(next === '\n' && isEscape ? '' : next);
      at++;
    }
  }
  end();
  return { words, quote };
}

/** Decodes what follows a backslash in `$'...'`. Returns the escape, its length and its bytes. */
function escapeSequence(text: string): [escape: string, length: number, bytes: Buffer | string] {
  const [whole = '', octal, hex, unicode] =
    /^(?:([0-7]{1,3})|x([\da-fA-F]{1,2})|(?:u([\da-fA-F]{1,4})))/.exec(text) ?? [];
  if (octal !== undefined) return [whole, whole.length, Buffer.of(Number.parseInt(octal, 8))];
  if (hex !== undefined) return [whole, whole.length, Buffer.of(Number.parseInt(hex, 16))];
  if (unicode !== undefined) {
    return [whole, whole.length, String.fromCodePoint(Number.parseInt(unicode, 16))];
  }
  const [letter = ''] = text;
  const code = LETTERS[letter];
  return [letter, letter === '' ? 0 : 1, code === undefined ? letter : Buffer.of(code)];
}

/**
 * Returns the text that must replace the end of a line so that its last word becomes `word`.
 * Returns undefined if the part of the last word that bash keeps is not a prefix of `word`.
 * @param replaced the end of the line that bash replaces: only what follows the last `:`, `=` or
 *   quotation mark
 * @param isOnly whether `word` is the only candidate, in which case open quotes are closed after it
 */
export function continueBashLine(
  line: string,
  replaced: string,
  word: string,
  isOnly: boolean,
): string | undefined {
  if (!line.endsWith(replaced)) return undefined;
  const { words, quote } = splitBashLine(line.slice(0, line.length - replaced.length));
  const kept = argumentBytes(words.at(-1) ?? '');
  const whole = argumentBytes(word);
  if (!whole.subarray(0, kept.length).equals(kept)) return undefined;
  const rest = argumentText(whole.subarray(kept.length));
  const quoted = [...rest].map((rune) => quoteRune(rune, quote)).join('');
  // If the replacement starts with the same quotation mark that the user has opened, bash's line
  // editor removes the user's mark. So write that mark once more.
  const isDoubled = (quote === "'" || quote === '"') && quoted.startsWith(quote);
  return `${isDoubled ? quote : ''}${quoted}${isOnly ? quote.slice(-1) : ''}`;
}

/** Writes a character so that bash takes it literally within the open quotes. */
function quoteRune(rune: string, quote: Quote): string {
  const isText = isPrintable(rune);
  if (quote === "$'") {
    if (rune === "'" || rune === '\\') return `\\${rune}`;
    return isText && rune !== '!' ? rune : escaped(rune);
  }
  // Control characters can only be written in `$'...'`, so close any other open quote first.
  if (!isText) return `${quote}$'${escaped(rune)}'${quote}`;
  if (quote === "'") return rune === "'" ? "'\\''" : rune;
  // An interactive shell expands `!` in double quotes.
  if (quote === '"') return rune === '!' ? `"'!'"` : escapeIf(ESCAPED_IN_DOUBLE_QUOTES, rune);
  return rune.length === 1 && rune < '\x80' && !PLAIN.test(rune) ? `\\${rune}` : rune;
}

function escapeIf(special: RegExp, rune: string): string {
  return special.test(rune) ? `\\${rune}` : rune;
}

function escaped(rune: string): string {
  const letter = Object.keys(LETTERS).find((each) => LETTERS[each] === rune.charCodeAt(0));
  if (letter !== undefined) return `\\${letter}`;
  return [...argumentBytes(rune)]
    .map((byte) => `\\x${byte.toString(16).padStart(2, '0')}`)
    .join('');
}
