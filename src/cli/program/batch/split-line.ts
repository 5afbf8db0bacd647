/**
 * Splits a line of `batch` into words, with the quoting rules of a shell.
 *
 * Users paste lines from shell scripts, so this also recognizes the syntax that a shell would
 * interpret and `batch` does not, and refuses it. Taken literally, such text would become an
 * argument: `del a >/dev/null` would delete all keys from `a` to `>/dev/null`.
 */

import { argumentBytes, argumentText } from '../../../base/argument-bytes.js';

/**
 * The placeholder that stands for each quoted part of a word while the word is searched for shell
 * syntax, because quoted text has no special meaning. It is Unicode's object replacement character.
 */
const QUOTED = '\ufffc';

const EXPANSION = /\$[\w{([@*#?$!-]/;

/** Patterns for the unquoted text of a word, each with its meaning in a shell. */
const SYNTAX: readonly (readonly [RegExp, string])[] = [
  [/\$\(|`/, 'the output of a command'],
  [EXPANSION, 'a variable'],
  [/<</, 'a here-document'],
  [/[<>]/, 'a redirection'],
  [/&&|\|\||;/, 'a list of commands'],
  [/\|/, 'a pipe'],
  [/&/, 'a command in the background'],
  [/[()]/, 'a subshell'],
  [/^~/, 'a home directory'],
];

/**
 * Words in which `*`, `?` and `[` are allowed: flags, URLs and IPv6 addresses. No file has such a
 * name, so a shell would pass these words on unchanged too.
 */
const NO_PATTERN = /^--|^[a-z]+:\/\/|^\[[\da-f:]+\]:\d/i;

/**
 * A shell's keywords and built-in commands. A line that begins with one is refused, because in a
 * shell it may decide whether and how the following lines run.
 */
const SHELL_WORDS: ReadonlySet<string> = new Set(
  `! . : [ [[ { } alias break case cd command continue declare do done echo elif else esac eval exit
  fi for function if local printf read readonly return select set shift source test then time trap
  typeset umask unset until wait while`.split(/\s+/),
);
const ASSIGNMENT = /^[A-Za-z_]\w*\+?=/;

/** A batch line is unfinished, or has shell syntax that `batch` does not implement. */
export class LineError extends Error {
  override readonly name = 'LineError';
}

/** The only characters that a backslash escapes within double quotes. */
const ESCAPED_IN_DOUBLE_QUOTES = /["\\$`]/;
/** The escapes of `$'...'` that have no digits. */
const ESCAPES: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  e: '\x1b',
  E: '\x1b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
  '\\': '\\',
  "'": "'",
  '"': '"',
  '?': '?',
};

/** An escape of `$'...'`. */
const ANSI_ESCAPE = /(\\(?:x[\da-fA-F]{1,2}|[0-7]{1,3}|u[\da-fA-F]{1,4}|U[\da-fA-F]{1,8}|.))/s;
/** A run of characters that neither end a word nor begin a quotation. */
const PLAIN = /[^ \t\r\n\\'"$]+|\$/y;

/**
 * Splits a line into words as a POSIX shell does, with `'...'`, `"..."`, `$'...'`, backslashes and
 * comments. A line to which a shell would do more than this is refused.
 * @throws LineError
 */
export function splitLine(text: string): string[] {
  // A crash or an interrupted copy leaves zeros in place of data.
  if (text.includes('\0'))
    throw new LineError("it has zero bytes, so it seems to be damaged; write one as $'\\x00'");
  const line = text.replace(/\r$/, '');
  const words: string[] = [];
  const bareWords: string[] = [];
  for (let at = 0; at < line.length;) {
    const character = line.charAt(at);
    if (character === '#' || character === '\r') {
      // A file whose lines end with a lone CR would be read as one command, or as one comment.
      if (/\r[^\r]/.test(line.slice(at)))
        throw new LineError('lines must end with LF or CRLF, not CR');
      break;
    }
    if (' \t\n'.includes(character)) {
      at++;
      continue;
    }
    const { word, bare, end } = readWord(line, at);
    words.push(word);
    bareWords.push(bare);
    at = end;
  }
  refuse(syntaxAtStart(bareWords));
  for (const bare of bareWords) refuse(syntaxInWord(bare));
  return words;
}

/** Reads a word. `bare` is its unquoted text, with a placeholder for each quoted part. */
function readWord(line: string, start: number): { word: string; bare: string; end: number } {
  let word = '';
  let bare = '';
  let at = start;
  for (; at < line.length && !' \t\r\n'.includes(line.charAt(at)); at++) {
    const character = line.charAt(at);
    if (character === '\\') {
      if (++at === line.length) throw new LineError('a line cannot end with a backslash');
      word += line.charAt(at);
    } else if (character === "'" || character === '"') {
      const end = closingQuote(line, at, character === '"');
      const content = line.slice(at + 1, end);
      word += character === "'" ? content : unescapeDouble(content);
      at = end;
    } else if (line.startsWith("$'", at)) {
      const end = closingQuote(line, at + 1, true);
      word += unescapeAnsi(line.slice(at + 2, end));
      at = end;
    } else if (line.startsWith('$"', at)) {
      throw new LineError('$"..." is shell syntax for a translation, which batch does not support');
    } else {
      PLAIN.lastIndex = at;
      const plain = PLAIN.exec(line)?.[0] ?? character;
      word += plain;
      bare += plain;
      at += plain.length - 1;
      continue;
    }
    bare += QUOTED;
  }
  return { word, bare, end: at };
}

function refuse(reason: string | undefined): void {
  if (reason !== undefined) throw new LineError(reason);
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
  refuse(syntaxInDoubleQuotes(text.replace(/\\./gs, QUOTED)));
  return text.replace(/\\(.)/gs, (whole, character: string) =>
    ESCAPED_IN_DOUBLE_QUOTES.test(character) ? character : whole,
  );
}

/**
 * Decodes the text of `$'...'`. Each `\x` escape is one byte, and several of them may form a UTF-8
 * character.
 */
function unescapeAnsi(text: string): string {
  const parts = text
    .split(ANSI_ESCAPE)
    .map((part, index) => (index % 2 === 0 ? argumentBytes(part) : escapedBytes(part)));
  return argumentText(Buffer.concat(parts));
}

function escapedBytes(sequence: string): Buffer {
  const letter = sequence.charAt(1);
  if (/[0-7]/.test(letter)) return Buffer.of(Number.parseInt(sequence.slice(1), 8));
  if (letter === 'c') throw new LineError('the escape \\c is not supported; use \\xHH');
  if (sequence.length === 2) return argumentBytes(ESCAPES[letter] ?? sequence);
  const code = Number.parseInt(sequence.slice(2), 16);
  if (letter === 'x') return Buffer.of(code);
  if (code > 0x10ffff || (code >= 0xd800 && code <= 0xdfff)) {
    throw new LineError(`${sequence} is not a character`);
  }
  return Buffer.from(String.fromCodePoint(code));
}

/**
 * Returns why a word is refused, or undefined if a shell takes it literally, too.
 * @param bare the word with {@link QUOTED} for each quoted part
 */
function syntaxInWord(bare: string): string | undefined {
  for (const [pattern, meaning] of SYNTAX) {
    const found = pattern.exec(bare)?.[0];
    if (found !== undefined) return refusal(found.startsWith('$') ? '$' : found, meaning);
  }
  if (/,|\.\./.test(enclosed(bare, '{', '}'))) return refusal('{', 'a list of words');
  const pattern = /[*?]/.exec(bare)?.[0] ?? (enclosed(bare, '[', ']') === '' ? undefined : '[');
  if (pattern === undefined || NO_PATTERN.test(bare)) return undefined;
  return refusal(pattern, 'a pattern for file names');
}

/** Returns why the text between double quotes is refused. Escapes must have been taken out. */
function syntaxInDoubleQuotes(text: string): string | undefined {
  if (text.includes('`')) return refusal('`', 'the output of a command, also in double quotes');
  return EXPANSION.test(text) ? refusal('$', 'an expansion, also in double quotes') : undefined;
}

/** Returns why a line that begins with these words is refused. */
function syntaxAtStart([first = '', second = '']: readonly string[]): string | undefined {
  if (ASSIGNMENT.test(first) || (first === 'export' && ASSIGNMENT.test(second))) {
    return 'batch does not set variables; set them for batch itself, or use flags';
  }
  // `wait` is both a shell's built-in and an etcdkit command. The shell's takes only ids of
  // processes and jobs, so with any other argument the line means ours.
  if (first === 'wait' && !/^%?\d*$/.test(second)) return undefined;
  return SHELL_WORDS.has(first)
    ? `"${first}" is a shell keyword or builtin, and batch is not a shell`
    : undefined;
}

/** Returns the text between the first opening and the last closing character. */
function enclosed(text: string, opening: string, closing: string): string {
  const start = text.indexOf(opening);
  return start < 0 ? '' : text.slice(start + 1, Math.max(start, text.lastIndexOf(closing)));
}

function refusal(text: string, meaning: string): string {
  return `"${text}" is shell syntax for ${meaning}, which batch does not support; if it is text, put it in single quotes`;
}
