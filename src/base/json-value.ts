import { type PlainValue, plainObject } from './plain-value.js';

/** Maximum nesting depth. Kubernetes' own objects have fewer than 100 levels. */
const MAX_DEPTH = 1_000;
/** Matches a number that may exceed 2^53, which JSON.parse would round. */
const LONG_NUMBER = /\d{16}/;
const TOKEN =
  /[\s,:]*(?:([{}[\]])|"([^"\\]*(?:\\.[^"\\]*)*)("?)|(-?\d+(?:\.\d*)?(?:[eE][-+]?\d*)?)|(true|false|null))/sy;

/** The character index at which parsing failed, and the reason. */
interface JsonFault {
  readonly end: number;
  readonly reason: string;
}

/** The parsed JSON. If there is a fault, the value contains what was parsed before the fault. */
export interface JsonValue {
  readonly value: PlainValue;
  readonly fault: JsonFault | undefined;
}

/**
 * Parses JSON without losing digits of large integers. JSON that is damaged or nested too deeply is
 * parsed as far as possible. Returns undefined if there is no value.
 */
export function readJson(text: string): JsonValue | undefined {
  if (!LONG_NUMBER.test(text)) {
    try {
      const value: PlainValue = JSON.parse(text);
      if (!isDeeper(value, MAX_DEPTH)) return { value, fault: undefined };
    } catch {
      // The JSON is damaged, so parse as much of it as possible.
    }
  }
  return new Reader(text).read();
}

function isDeeper(value: PlainValue, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return false;
  if (depth === 0) return true;
  return Object.values(value).some((member) => isDeeper(member, depth - 1));
}

class Reader {
  readonly #text: string;
  #position = 0;
  #fault: JsonFault | undefined;

  constructor(text: string) {
    this.#text = text;
  }

  read(): JsonValue | undefined {
    const value = this.#value(MAX_DEPTH);
    if (value === undefined) return undefined;
    const rest = this.#text.slice(this.#position);
    if (this.#fault === undefined && rest.trim() !== '') this.#stop('text after the JSON value');
    return { value, fault: this.#fault };
  }

  #stop(reason: string, end: number = this.#position): void {
    this.#fault ??= { end, reason };
  }

  /**
   * Reads a value. Returns undefined at the end of an object or array, or if the JSON is damaged.
   */
  #value(depth: number): PlainValue | undefined {
    TOKEN.lastIndex = this.#position;
    const match = TOKEN.exec(this.#text);
    if (match === null || depth === 0) {
      this.#stop(depth === 0 ? `more than ${MAX_DEPTH} levels` : 'damaged JSON');
      return undefined;
    }
    this.#position = TOKEN.lastIndex;
    const [, bracket, content, quote, number, word] = match;
    if (bracket === '{') return this.#object(depth);
    if (bracket === '[') return this.#array(depth);
    if (bracket !== undefined) return undefined;
    if (content !== undefined) {
      if (quote === '') this.#stop('damaged JSON', this.#text.length);
      return unescaped(content);
    }
    if (number !== undefined) return numberOf(number);
    return word === 'null' ? null : word === 'true';
  }

  #object(depth: number): PlainValue {
    const members: [string, PlainValue][] = [];
    for (;;) {
      const name = this.#value(depth - 1);
      if (typeof name !== 'string' || this.#fault !== undefined) break;
      const value = this.#value(depth - 1);
      if (value === undefined) break;
      members.push([name, value]);
      if (this.#fault !== undefined) break;
    }
    return plainObject(members);
  }

  #array(depth: number): PlainValue {
    const items: PlainValue[] = [];
    for (;;) {
      const item = this.#value(depth - 1);
      if (item === undefined) return items;
      items.push(item);
      if (this.#fault !== undefined) return items;
    }
  }
}

function unescaped(content: string): string {
  try {
    return JSON.parse(`"${content}"`);
  } catch {
    // The string has an invalid escape or a control character, so return it undecoded.
    return content;
  }
}

function numberOf(text: string): number | bigint {
  const number = Number(text);
  return /^-?\d+$/.test(text) && !Number.isSafeInteger(number) ? BigInt(text) : number;
}
