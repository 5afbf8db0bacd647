import { argumentBytes, argumentText } from '../args/argument-bytes.js';

/** A batch line has an unclosed quote or ends with a backslash. */
export class LineError extends Error {
  override readonly name = 'LineError';
}

/** The only characters that a backslash escapes within double quotes. */
const ESCAPED_IN_DOUBLE_QUOTES = /["\\$`]/;
/** The escapes of `$'...'` other than `\xHH`. */
const ESCAPES: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  e: '\x1b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
};

/**
 * Splits a line into words as a POSIX shell does, with `'...'`, `"..."`, `$'...'`, backslashes and
 * comments. Nothing is expanded: `$HOME`, `*` and `;` are taken literally.
 * @throws LineError
 */
export function splitLine(line: string): string[] {
  const words: string[] = [];
  let word: string | undefined;
  for (let at = 0; at < line.length; at++) {
    const character = line.charAt(at);
    if (' \t\r\n'.includes(character)) {
      if (word !== undefined) words.push(word);
      word = undefined;
      continue;
    }
    if (character === '#' && word === undefined) return words;
    word ??= '';
    if (character === '\\') {
      if (++at === line.length) throw new LineError('a line cannot end with a backslash');
      word += line.charAt(at);
    } else if (character === "'" || character === '"') {
      const end = closingQuote(line, at, character === '"');
      const content = line.slice(at + 1, end);
      word += character === "'" ? content : unescapeDouble(content);
      at = end;
    } else if (character === '$' && line.charAt(at + 1) === "'") {
      const end = closingQuote(line, at + 1, true);
      word += unescapeAnsi(line.slice(at + 2, end));
      at = end;
    } else {
      word += character;
    }
  }
  return word === undefined ? words : [...words, word];
}

/** Returns the position of the closing quote of the quoted text at `start`. */
function closingQuote(line: string, start: number, hasEscapes: boolean): number {
  const quote = line.charAt(start);
  for (let at = start + 1; at < line.length; at++) {
    if (line.charAt(at) === quote) return at;
    if (hasEscapes && line.charAt(at) === '\\') at++;
  }
  throw new LineError(`a quote is not closed: ${quote}`);
}

function unescapeDouble(text: string): string {
  return text.replace(/\\(.)/gs, (whole, character: string) =>
    ESCAPED_IN_DOUBLE_QUOTES.test(character) ? character : whole,
  );
}

/**
 * Decodes the text of `$'...'`. Each `\x` escape is one byte, and several of them may form a UTF-8
 * character.
 */
function unescapeAnsi(text: string): string {
  const parts = text.split(/(\\x[0-9a-fA-F]{1,2}|\\.)/s).map((part) => {
    if (!part.startsWith('\\')) return argumentBytes(part);
    const letter = part.charAt(1);
    if (part.length > 2) return Buffer.of(Number.parseInt(part.slice(2), 16));
    return argumentBytes(ESCAPES[letter] ?? letter);
  });
  return argumentText(Buffer.concat(parts));
}
