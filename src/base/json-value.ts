import { type JSONVisitor, type ParseErrorCode, printParseErrorCode, visit } from 'jsonc-parser';
import { type PlainValue, plainObject } from './plain-value.js';

/** Maximum nesting depth. Kubernetes' own objects have fewer than 100 levels. */
const MAX_DEPTH = 1_000;
/** Matches a number that may exceed 2^53, which JSON.parse would round. */
const LONG_NUMBER = /\d{16}/;
/** The library's errors within a string. They leave no doubt about the structure around it. */
const STRING_ERRORS = ['InvalidCharacter', 'InvalidEscapeCharacter', 'InvalidUnicode'];
/** Thrown to end a visit. The library would go on after an error, and guess the structure. */
const STOP = new Error('the JSON is not read any further');

/** The character index at which parsing failed, and the reason. */
interface JsonFault {
  readonly end: number;
  readonly reason: string;
}

/** The parsed JSON. If there is a fault, the value contains what could be parsed. */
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
  return readExactly(text);
}

function isDeeper(value: PlainValue, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return false;
  if (depth === 0) return true;
  return Object.values(value).some((member) => isDeeper(member, depth - 1));
}

function readExactly(text: string): JsonValue | undefined {
  const outermost: PlainValue[] = [];
  /** The lists and objects that are open, the innermost last. */
  const open: object[] = [];
  let name = '';
  let fault: JsonFault | undefined;

  const stop = (end: number, reason: string): never => {
    fault ??= { end, reason };
    throw STOP;
  };
  const add = (value: PlainValue): void => {
    const parent = open.at(-1) ?? outermost;
    if (Array.isArray(parent)) parent.push(value);
    else (parent as Record<string, PlainValue>)[name] = value;
  };
  const begin = (container: PlainValue & object, offset: number): void => {
    // This also keeps the library, which is recursive, from overflowing the stack.
    if (open.length === MAX_DEPTH) stop(offset, `more than ${MAX_DEPTH} levels`);
    add(container);
    open.push(container);
  };
  const onError = (code: ParseErrorCode, offset: number, length: number): void => {
    const error = printParseErrorCode(code);
    const reason = 'damaged JSON';
    if (error === 'UnexpectedEndOfString') fault ??= { end: offset + length, reason };
    else if (STRING_ERRORS.includes(error)) fault ??= { end: offset, reason };
    else if (open.length > 0 || offset === text.length) stop(offset, reason);
    else stop(offset, 'text after the JSON value');
  };
  const visitor: JSONVisitor = {
    onObjectBegin: (offset) => begin(plainObject([]), offset),
    onArrayBegin: (offset) => begin([], offset),
    onObjectEnd: () => open.pop(),
    onArrayEnd: () => open.pop(),
    onObjectProperty: (property) => {
      name = property;
    },
    onLiteralValue: (value, offset, length) =>
      add(typeof value === 'number' ? numberOf(text.slice(offset, offset + length)) : value),
    onError,
  };

  try {
    visit(text, visitor, { disallowComments: true });
  } catch (error) {
    if (error !== STOP) throw error;
  }
  const [value] = outermost;
  return value === undefined ? undefined : { value, fault };
}

function numberOf(text: string): number | bigint {
  const number = Number(text);
  return !Number.isSafeInteger(number) && /^-?\d+$/.test(text) ? BigInt(text) : number;
}
