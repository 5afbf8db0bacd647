/**
 * The syntax of systemd's unit files, as in systemd.syntax(7). It resembles that of a shell, but has
 * no comments at the end of a line, no pipes, and C's escapes within both kinds of quotes.
 */

import type { Place, Word } from '../written.js';

export interface Directive extends Place {
  /** For a line without `=`, the whole line. */
  readonly name: string;
  /** A continued value keeps its line breaks, so that the line of each word can be counted. */
  readonly value: string;
}

/** Returns the lines of the section `[Service]`, with continued lines joined. */
export function serviceDirectives(file: string, text: string): Directive[] {
  const directives: Directive[] = [];
  let section = '';
  for (const { line, content } of logicalLines(text)) {
    const [name = '', ...value] = content.trimEnd().split('=');
    if (content.trimStart().startsWith('[')) section = content.trim();
    else if (section === '[Service]' && content.trim() !== '') {
      directives.push({ name: name.trim(), value: value.join('='), file, line });
    }
  }
  return directives;
}

function* logicalLines(text: string): Generator<{ line: number; content: string }> {
  let open: { line: number; content: string } | undefined;
  for (const [at, physical] of [...text.split('\n'), ''].entries()) {
    if (/^\s*[#;]/.test(physical)) {
      if (open !== undefined) open.content += '\n';
      continue;
    }
    open ??= { line: at + 1, content: '' };
    // Only an unescaped backslash at the very end continues a line, not one before a space.
    const isContinued = physical.replace(/\\./g, '_').endsWith('\\');
    open.content += isContinued ? `${physical.slice(0, -1)} \n` : physical;
    if (isContinued) continue;
    yield open;
    open = undefined;
  }
}

interface UnitWord extends Word {
  readonly fault: 'open-quote' | 'unknown-escape' | undefined;
}

const CHARACTER = /\\x[\da-fA-F]{2}|\\[0-3][0-7]{2}|\\u[\da-fA-F]{4}|\\.|./gs;
const ESCAPES: Readonly<Record<string, string>> = {
  ...{ a: '\x07', b: '\b', f: '\f', n: '\n', r: '\r', t: '\t', v: '\v', s: ' ' },
  ...{ '\\': '\\', '"': '"', "'": "'" },
};

/** Splits a value into words, and removes their quotes and escapes. */
export function unitWords({ value, file, line: first }: Omit<Directive, 'name'>): UnitWord[] {
  const words: UnitWord[] = [];
  let word: { -readonly [Field in keyof UnitWord]: UnitWord[Field] } | undefined;
  let [line, quote] = [first, ''];
  for (const [character] of value.matchAll(CHARACTER)) {
    if (character === '\n') line++;
    if (quote === '' && ' \t\n'.includes(character)) {
      word = undefined;
      continue;
    }
    if (word === undefined) {
      word = { text: '', file, line, fault: undefined };
      words.push(word);
    }
    if (quote === '' ? `"'`.includes(character) : character === quote) {
      quote = quote === '' ? character : '';
      continue;
    }
    const meaning = meaningOf(character);
    if (meaning === undefined) word.fault = 'unknown-escape';
    word.text += meaning ?? character;
  }
  if (word !== undefined && quote !== '') word.fault = 'open-quote';
  return words;
}

/** Returns undefined for an escape that systemd does not know. */
function meaningOf(character: string): string | undefined {
  if (!character.startsWith('\\')) return character === '\n' ? '' : character;
  const code = character.slice(1);
  if (code.length <= 1) return ESCAPES[code];
  const isOctal = /^\d/.test(code);
  return String.fromCharCode(
    isOctal ? Number.parseInt(code, 8) : Number.parseInt(code.slice(1), 16),
  );
}
