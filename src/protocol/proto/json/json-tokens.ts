import { isUtf8 } from 'node:buffer';
import { quoteGo } from '../../../base/go-format.js';
import { JsonError } from './json-error.js';

export type TokenKind =
  '{' | '}' | '[' | ']' | 'string' | 'number' | 'true' | 'false' | 'null' | 'end';

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const NEWLINE = 0x0a;
/** Length of `\uXXXX`. */
const ESCAPE_LENGTH = 6;

const KINDS: ReadonlyMap<number, TokenKind> = new Map<number, TokenKind>([
  [0x7b, '{'],
  [0x7d, '}'],
  [0x5b, '['],
  [0x5d, ']'],
  [QUOTE, 'string'],
  [0x74, 'true'],
  [0x66, 'false'],
  [0x6e, 'null'],
]);

/**
 * Matches white space, commas and colons. They can be skipped, because the syntax was already
 * checked.
 */
const isBetweenTokens = (byte: number): boolean => byte <= 0x20 || byte === 0x2c || byte === 0x3a;
/** Digits, `+`, `-`, `.`, `e` and `E`. */
const isNumberByte = (byte: number): boolean =>
  (byte >= 0x2b && byte <= 0x39 && byte !== 0x2c && byte !== 0x2f) || (byte | 0x20) === 0x65;
const LONE_SURROGATE = /\p{Surrogate}/u;
const isHighSurrogate = (code: number): boolean => code >= 0xd800 && code < 0xdc00;
const isLowSurrogate = (code: number): boolean => code >= 0xdc00 && code < 0xe000;

/**
 * Reads the tokens of one JSON value whose syntax was checked by a {@link JsonValueSplitter}.
 * Errors include the line and column, and use the texts of Go's protobuf library.
 */
export class JsonTokens {
  /** Start of the current token. */
  start = 0;
  #kind: TokenKind = 'end';
  #end = 0;
  readonly #bytes: Buffer;
  readonly #isValidText: boolean;
  /** Position of the next backslash; a string that ends before this position has no escapes. */
  #backslash = -1;

  constructor(value: Buffer) {
    this.#bytes = value;
    this.#isValidText = isUtf8(value);
  }

  /** Moves to the next token. @throws JsonError for a string with invalid characters */
  next(): void {
    const bytes = this.#bytes;
    let start = this.#end;
    while (start < bytes.length && isBetweenTokens(bytes[start] as number)) start++;
    this.start = start;
    const first = bytes[start];
    this.#kind = first === undefined ? 'end' : (KINDS.get(first) ?? 'number');
    this.#end = this.#findEnd();
    if (
      this.#kind === 'string' &&
      !this.#isValidText &&
      !isUtf8(bytes.subarray(start, this.#end))
    ) {
      throw this.syntaxError('invalid UTF-8 in string');
    }
  }

  is(kind: TokenKind): boolean {
    return this.#kind === kind;
  }

  /** The current token as it is written. */
  get raw(): string {
    return this.#bytes.toString('utf8', this.start, this.#end);
  }

  /**
   * Returns the content of the current string.
   * @throws JsonError if an escape is half of a surrogate pair
   */
  get text(): string {
    if (!this.#hasEscapes()) return this.#bytes.toString('utf8', this.start + 1, this.#end - 1);
    const text = JSON.parse(this.raw) as string;
    if (LONE_SURROGATE.test(text)) throw this.#loneSurrogate();
    return text;
  }

  /** Skips the current value. */
  skip(): void {
    for (let depth = 0; ; this.next()) {
      if (this.#kind === '{' || this.#kind === '[') depth++;
      else if (this.#kind === '}' || this.#kind === ']') depth--;
      if (depth === 0) return;
    }
  }

  unexpected(): JsonError {
    return this.syntaxError(`unexpected token ${this.raw}`);
  }

  syntaxError(text: string): JsonError {
    return new JsonError(`proto: syntax error ${this.#place(this.start)}: ${text}`);
  }

  /** @param start the token that the error is about */
  error(text: string, start: number = this.start): JsonError {
    return new JsonError(`proto: ${this.#place(start)}: ${text}`);
  }

  #hasEscapes(): boolean {
    return this.#backslash < this.#end;
  }

  #findEnd(): number {
    switch (this.#kind) {
      case 'end':
        return this.start;
      case 'string':
        return this.#stringEnd();
      case 'number': {
        const bytes = this.#bytes;
        let end = this.start;
        while (end < bytes.length && isNumberByte(bytes[end] as number)) end++;
        return end;
      }
      default:
        return this.start + this.#kind.length;
    }
  }

  #stringEnd(): number {
    const bytes = this.#bytes;
    const from = this.start + 1;
    if (this.#backslash < from) this.#backslash = this.#find(BACKSLASH, from);
    let quote = this.#find(QUOTE, from);
    for (let at = this.#backslash; at < quote;) {
      // Skip the backslash and the character after it, which may be a quotation mark.
      at += 2;
      if (quote < at) quote = this.#find(QUOTE, at);
      while (at < quote && bytes[at] !== BACKSLASH) at++;
    }
    return quote + 1;
  }

  #find(byte: number, from: number): number {
    const found = this.#bytes.indexOf(byte, from);
    return found < 0 ? this.#bytes.length : found;
  }

  /**
   * Creates the error for half of a surrogate pair. Like Go's library, it quotes the characters
   * found where the other half should be.
   */
  #loneSurrogate(): JsonError {
    const bytes = this.#bytes;
    const codeAt = (at: number): number =>
      bytes.toString('latin1', at, at + 2) === '\\u'
        ? Number.parseInt(bytes.toString('latin1', at + 2, at + ESCAPE_LENGTH), 16)
        : -1;
    for (let at = this.start + 1; at < this.#end;) {
      const code = codeAt(at);
      const after = at + ESCAPE_LENGTH;
      if (isHighSurrogate(code) && isLowSurrogate(codeAt(after))) {
        at = after + ESCAPE_LENGTH;
      } else if (isHighSurrogate(code) || isLowSurrogate(code)) {
        const rest = bytes.subarray(after, after + ESCAPE_LENGTH);
        if (rest.length < ESCAPE_LENGTH) break;
        return this.syntaxError(`invalid escape code ${quoteGo(rest)} in string`);
      } else {
        at += bytes[at] === BACKSLASH ? 2 : 1;
      }
    }
    return new JsonError('proto: unexpected EOF');
  }

  #place(position: number): string {
    const before = this.#bytes.subarray(0, position);
    let line = 1;
    for (const byte of before) if (byte === NEWLINE) line++;
    const column = [...before.toString('utf8', before.lastIndexOf(NEWLINE) + 1)].length + 1;
    return `(line ${line}:${column})`;
  }
}
