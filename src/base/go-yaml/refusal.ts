/*
 * Finds what YAML 1.2 allows, but Go's YAML (go-yaml v2) refuses. etcd, Kubernetes and k3s do not
 * start with such a file. The rules are those of its scanner, and `test/interop/node-settings` compares
 * them with the real programs.
 */

import { CST } from 'yaml';
import { YamlError } from './document.js';
import { GoLexer } from './lexer.js';

const NOT_PRINTABLE = /[^\t\n\x20-\x7e\u{a0}-\u{d7ff}\u{e000}-\u{fffd}\u{10000}-\u{10ffff}]/u;
const TAB = 'a tab is not allowed there';
/** Go has no escape for a slash, and none for half of a character. */
const UNKNOWN_ESCAPE = /^\\(\/|(u|U0000)[dD][89a-fA-F])/;

type Fault = readonly [offset: number, reason: string];

/**
 * Says why Go does not read the first document of a text that `parseYamlDocument` reads. The error
 * quotes nothing.
 * @param text with newlines as its only line breaks
 */
export function goRefusalOf(text: string): YamlError | undefined {
  const unprintable = text.search(NOT_PRINTABLE);
  const fault: Fault | undefined =
    unprintable < 0
      ? new Scan(text).firstFault()
      : [unprintable, 'control characters are not allowed'];
  return fault && new YamlError(text.slice(0, fault[0]).split('\n').length, fault[1]);
}

/** Follows the state of Go's scanner through the library's tokens. */
class Scan {
  readonly #text: string;
  #offset = 0;
  #lineStart = 0;
  #openBrackets = 0;
  /** The column of the list or map to which the next value belongs. */
  #indent = -1;
  /** The column of what may turn out to be a key. While it is undefined, a key may yet begin. */
  #keyColumn: number | undefined;
  /** Where the last token began that is not blank. */
  #lastStart = 0;
  /** A plain scalar takes the blanks and line breaks after it, by a rule of its own. */
  #blanksEnd = 0;
  /** The header of the block scalar that comes next, such as `|-`. */
  #header: string | undefined;

  constructor(text: string) {
    this.#text = text;
  }

  firstFault(): Fault | undefined {
    let [isScalar, hasBegun] = [false, false];
    for (const source of new GoLexer().lex(this.#text)) {
      const type: CST.TokenType | null = isScalar ? 'scalar' : CST.tokenType(source);
      isScalar = !isScalar && type === 'scalar';
      // These are the lexer's own marks, which the text does not have.
      if (isScalar || type === 'doc-mode' || type === 'flow-error-end') continue;
      if (hasBegun && (type === 'doc-start' || type === 'doc-end')) return undefined;
      hasBegun ||= type !== 'space' && type !== 'newline' && type !== 'directive-line';
      const fault = this.#faultIn(type, source);
      if (fault !== undefined) return [this.#offset + fault[0], fault[1]];
      this.#pass(type, source);
    }
    return undefined;
  }

  /** The offset of the result is within the token. */
  #faultIn(type: CST.TokenType | null, source: string): Fault | undefined {
    switch (type) {
      case 'space': {
        const isIndentation = this.#openBrackets === 0 && this.#keyColumn === undefined;
        const isRefused = isIndentation && this.#offset >= this.#blanksEnd && source.includes('\t');
        return isRefused ? [0, TAB] : undefined;
      }
      case 'scalar':
        return this.#header === undefined
          ? this.#faultInPlain(source)
          : this.#faultInBlock(source, this.#header);
      case 'map-value-ind':
        return this.#openBrackets > 0 ? this.#faultOfFlowKey() : undefined;
      case 'double-quoted-scalar':
        return source.match(/\\.[0-9a-f]*/gis)?.some((each) => UNKNOWN_ESCAPE.test(each))
          ? [0, 'that escape is allowed only in JSON']
          : undefined;
      case 'anchor':
      case 'alias':
        return /^.[\w-]+$/.test(source)
          ? undefined
          : [0, 'an anchor may have only letters, digits, _ and -'];
      case 'directive-line':
        return /^%(YAML\s+1\.1$|TAG\s)/.test(source)
          ? undefined
          : [0, 'the only directives are %YAML 1.1 and %TAG'];
      default:
        return undefined;
    }
  }

  #faultOfFlowKey(): Fault | undefined {
    if (this.#lastStart < this.#lineStart) return [0, 'a key must be on one line with its colon'];
    const isPlain = this.#blanksEnd === this.#offset;
    const isJoined = isPlain && /[[{]/.test(this.#text[this.#offset + 1] ?? '');
    return isJoined ? [0, 'a space must follow the colon'] : undefined;
  }

  #faultInPlain(source: string): Fault | undefined {
    if (this.#openBrackets > 0 && /^:|.\?/s.test(source))
      return [0, 'between brackets, that ? or : needs quotes'];
    const blanks = /[ \t\n]*/y;
    blanks.lastIndex = this.#offset + source.length;
    blanks.test(this.#text);
    this.#blanksEnd = blanks.lastIndex;
    return tabBefore(this.#indent + 1, this.#text.slice(this.#offset, this.#blanksEnd));
  }

  #faultInBlock(source: string, header: string): Fault | undefined {
    const step = /\d/.exec(header)?.[0];
    // Without a number, the first line that has more than spaces shows the indentation.
    const first = source.search(/[^ \n]/);
    if (step === undefined && source[first] === '\t') return [first, TAB];
    const column =
      step === undefined
        ? first - source.lastIndexOf('\n', first) - 1
        : Math.max(this.#indent, 0) + Number(step);
    return tabBefore(column, `\n${source}`, -1);
  }

  #pass(type: CST.TokenType | null, source: string): void {
    const column = this.#offset - this.#lineStart;
    const isInBlock = this.#openBrackets === 0;
    const isBlockScalar = type === 'scalar' && this.#header !== undefined;
    if (type === 'newline' || isBlockScalar) {
      if (isInBlock) this.#keyColumn = undefined;
    } else if (type === 'seq-item-ind' || type === 'explicit-key-ind' || type === 'map-value-ind') {
      if (isInBlock) this.#indent = this.#keyColumn ?? column;
    } else if (type !== 'space') {
      this.#keyColumn ??= column;
    }
    if (type !== 'space' && type !== 'newline') this.#lastStart = this.#offset;
    if (type === 'flow-map-start' || type === 'flow-seq-start') this.#openBrackets++;
    if (type === 'flow-map-end' || type === 'flow-seq-end') this.#openBrackets--;
    if (type === 'block-scalar-header') this.#header = source;
    if (isBlockScalar) this.#header = undefined;
    if (source.includes('\n')) this.#lineStart = this.#offset + source.lastIndexOf('\n') + 1;
    this.#offset += source.length;
  }
}

/** Finds a tab that indents a line after the first, left of a column. */
function tabBefore(column: number, lines: string, shift = 0): Fault | undefined {
  const found = lines.matchAll(/\n( *)\t/g).find(([, spaces = '']) => spaces.length < column);
  return found && [found.index + 1 + shift, TAB];
}
