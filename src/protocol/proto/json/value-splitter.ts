import { EMPTY_BYTES } from '../../../base/bytes.js';
import { quoteGo } from '../../../base/go-format.js';
import { JsonError } from './json-error.js';

/** Maximum nesting depth of objects and arrays. */
const MAX_DEPTH = 10_000;

/** The parser state: the part of the JSON syntax that the next byte belongs to. */
type State =
  | 'value'
  | 'first element'
  | 'key'
  | 'first key'
  | 'colon'
  | 'next member'
  | 'string'
  | 'escape'
  | 'hex'
  | 'word'
  | 'minus'
  | 'zero'
  | 'digits'
  | 'point'
  | 'fraction'
  | 'exponent'
  | 'exponent sign'
  | 'exponent digits';

/** The states in which a number may end. */
const NUMBER_ENDS: ReadonlySet<State> = new Set(['zero', 'digits', 'fraction', 'exponent digits']);

const WORDS: ReadonlyMap<number, string> = new Map(
  ['true', 'false', 'null'].map((word) => [word.charCodeAt(0), word]),
);

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OBJECT = 0x7b;
const OBJECT_END = 0x7d;
const ARRAY = 0x5b;
const ARRAY_END = 0x5d;
const COMMA = 0x2c;
const COLON = 0x3a;
const MINUS = 0x2d;
const PLUS = 0x2b;
const POINT = 0x2e;
const ZERO = 0x30;

const isSpace = (byte: number): boolean =>
  byte === 0x20 || byte === 0x0a || byte === 0x0d || byte === 0x09;
const isDigit = (byte: number): boolean => byte >= ZERO && byte <= 0x39;
const isExponent = (byte: number): boolean => (byte | 0x20) === 0x65;
const isHex = (byte: number): boolean =>
  isDigit(byte) || ((byte | 0x20) >= 0x61 && (byte | 0x20) <= 0x66);

/**
 * Splits a stream of bytes into JSON values and checks their syntax. The errors have the texts of
 * Go's JSON library.
 */
export class JsonValueSplitter {
  /** The most recent chunk. `#position` is the read position in it. */
  #bytes: Buffer = EMPTY_BYTES;
  #position = 0;
  /** Start of the current value in the chunk; undefined before its first byte. */
  #start: number | undefined;
  /** The parts of the current value in earlier chunks. */
  #parts: Buffer[] = [];
  #heldBytes = 0;
  #state: State = 'value';
  /** Stack of the objects and arrays that enclose the current position. */
  readonly #open: number[] = [];
  #isKey = false;
  #word = '';
  /** How many bytes of `#word`, or how many hexadecimal digits of an escape, have been read. */
  #read = 0;

  /** Number of buffered bytes. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  /**
   * Adds data. Call this only before the first call of `next`, or after `next` has returned
   * undefined.
   */
  push(chunk: Buffer): void {
    this.#bytes = chunk;
    this.#position = 0;
  }

  /**
   * Returns the next value, or undefined if its end has not arrived.
   * @throws JsonError
   */
  next(): Buffer | undefined {
    const bytes = this.#bytes;
    while (this.#position < bytes.length) {
      const byte = bytes[this.#position] as number;
      if (this.#start === undefined) {
        if (isSpace(byte)) {
          this.#position++;
          continue;
        }
        this.#start = this.#position;
      }
      if (this.#state === 'string') {
        this.#skipText();
        if (this.#isDone()) return this.#take();
        continue;
      }
      if (NUMBER_ENDS.has(this.#state) && !this.#continuesNumber(byte)) {
        this.#endValue();
        if (this.#isDone()) return this.#take();
      }
      this.#step(byte);
      this.#position++;
      if (this.#isDone()) return this.#take();
    }
    if (this.#start !== undefined) {
      this.#hold(bytes.subarray(this.#start));
      this.#start = 0;
    }
    this.push(EMPTY_BYTES);
    return undefined;
  }

  /**
   * Returns the number at the end of the data, which `next` holds back because more digits could
   * follow. Returns undefined if nothing is left. Must be called after `next` has returned
   * undefined and no more data will arrive.
   * @throws JsonError
   */
  end(): Buffer | undefined {
    if (this.#start === undefined) return undefined;
    if (!NUMBER_ENDS.has(this.#state) || this.#open.length > 0) {
      throw new JsonError('unexpected EOF');
    }
    return this.#take();
  }

  /** Whether a complete value ends at `#position`. */
  #isDone(): boolean {
    return this.#state === 'next member' && this.#open.length === 0;
  }

  #take(): Buffer {
    this.#hold(this.#bytes.subarray(this.#start, this.#position));
    const parts = this.#parts;
    const [first = EMPTY_BYTES] = parts;
    const value = parts.length === 1 ? first : Buffer.concat(parts, this.#heldBytes);
    this.#parts = [];
    this.#heldBytes = 0;
    this.#start = undefined;
    this.#state = 'value';
    return value;
  }

  /**
   * Buffers a part of the current value. Preceding parts that are not longer than the new part are
   * merged with it, so that a value that arrives byte by byte does not need many buffers.
   */
  #hold(part: Buffer): void {
    if (part.length === 0) return;
    this.#heldBytes += part.length;
    const parts = this.#parts;
    let joined = part;
    for (let last = parts.at(-1); last !== undefined; last = parts.at(-1)) {
      if (last.length > joined.length) break;
      joined = Buffer.concat([last, joined]);
      parts.pop();
    }
    parts.push(joined);
  }

  /**
   * Skips the characters of a string, up to and including the next backslash or the closing quote.
   */
  #skipText(): void {
    const bytes = this.#bytes;
    let position = this.#position;
    let byte = bytes[position];
    while (byte !== undefined && byte !== QUOTE && byte !== BACKSLASH) {
      if (byte < 0x20) throw invalid(byte, 'in string literal');
      byte = bytes[++position];
    }
    this.#position = position;
    if (byte === undefined) return;
    this.#position++;
    if (byte === BACKSLASH) this.#state = 'escape';
    else this.#endValue();
  }

  #endValue(): void {
    this.#state = this.#isKey ? 'colon' : 'next member';
    this.#isKey = false;
  }

  #continuesNumber(byte: number): boolean {
    if (isDigit(byte)) return this.#state !== 'zero';
    if (this.#state === 'exponent digits') return false;
    return isExponent(byte) || (byte === POINT && this.#state !== 'fraction');
  }

  #step(byte: number): void {
    switch (this.#state) {
      case 'escape':
        if (!'bfnrt\\/"u'.includes(String.fromCharCode(byte))) {
          throw invalid(byte, 'in string escape code');
        }
        this.#state = byte === 0x75 ? 'hex' : 'string';
        this.#read = 0;
        return;
      case 'hex':
        if (!isHex(byte)) throw invalid(byte, 'in \\u hexadecimal character escape');
        if (++this.#read === 4) this.#state = 'string';
        return;
      case 'word':
        this.#continueWord(byte);
        return;
      case 'minus':
      case 'zero':
      case 'digits':
      case 'point':
      case 'fraction':
      case 'exponent':
      case 'exponent sign':
      case 'exponent digits':
        this.#state = this.#afterNumberByte(byte);
        return;
      default:
        if (!isSpace(byte)) this.#punctuate(byte);
    }
  }

  /** Handles a byte between the parts of objects and arrays. */
  #punctuate(byte: number): void {
    const container = this.#open.at(-1);
    switch (this.#state) {
      case 'first element':
        if (byte === ARRAY_END) this.#close();
        else this.#begin(byte);
        return;
      case 'first key':
      case 'key':
        if (byte === OBJECT_END && this.#state === 'first key') {
          this.#close();
          return;
        }
        if (byte !== QUOTE) throw invalid(byte, 'looking for beginning of object key string');
        this.#isKey = true;
        this.#state = 'string';
        return;
      case 'colon':
        if (byte !== COLON) throw invalid(byte, 'after object key');
        this.#state = 'value';
        return;
      case 'next member':
        if (byte === COMMA) this.#state = container === OBJECT ? 'key' : 'value';
        else if (byte === (container === OBJECT ? OBJECT_END : ARRAY_END)) this.#close();
        else if (container === OBJECT) throw invalid(byte, 'after object key:value pair');
        else throw invalid(byte, 'after array element');
        return;
      default:
        this.#begin(byte);
    }
  }

  #begin(byte: number): void {
    const word = WORDS.get(byte);
    if (byte === OBJECT || byte === ARRAY) {
      if (this.#open.push(byte) > MAX_DEPTH) throw invalid(byte, 'exceeded max depth');
      this.#state = byte === OBJECT ? 'first key' : 'first element';
    } else if (byte === QUOTE) {
      this.#state = 'string';
    } else if (word !== undefined) {
      this.#word = word;
      this.#read = 1;
      this.#state = 'word';
    } else if (byte === MINUS) {
      this.#state = 'minus';
    } else if (isDigit(byte)) {
      this.#state = byte === ZERO ? 'zero' : 'digits';
    } else {
      throw invalid(byte, 'looking for beginning of value');
    }
  }

  #close(): void {
    this.#open.pop();
    this.#state = 'next member';
  }

  #continueWord(byte: number): void {
    const expected = this.#word.charAt(this.#read);
    if (byte !== expected.charCodeAt(0)) {
      throw invalid(byte, `in literal ${this.#word} (expecting '${expected}')`);
    }
    if (++this.#read === this.#word.length) this.#endValue();
  }

  #afterNumberByte(byte: number): State {
    switch (this.#state) {
      case 'minus':
        if (!isDigit(byte)) throw invalid(byte, 'in numeric literal');
        return byte === ZERO ? 'zero' : 'digits';
      case 'point':
        if (!isDigit(byte)) throw invalid(byte, 'after decimal point in numeric literal');
        return 'fraction';
      case 'exponent':
        if (byte === PLUS || byte === MINUS) return 'exponent sign';
        break;
      case 'exponent sign':
        break;
      default:
        if (isExponent(byte)) return 'exponent';
        return byte === POINT ? 'point' : this.#state;
    }
    if (!isDigit(byte)) throw invalid(byte, 'in exponent of numeric literal');
    return 'exponent digits';
  }
}

function invalid(byte: number, context: string): JsonError {
  const character = String.fromCharCode(byte);
  const quoted =
    character === "'" ? "\\'" : character === '"' ? '"' : quoteGo(character).slice(1, -1);
  return new JsonError(`invalid character '${quoted}' ${context}`);
}
