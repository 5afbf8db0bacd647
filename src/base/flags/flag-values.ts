import { argumentBytes } from '../argument-bytes.js';
import { parseGoDuration, quoteGo } from '../go-format.js';
import { readGoBool, readGoInteger } from '../go-numbers.js';
import type { FlagKind, FlagKindValues } from './declaration.js';
import { parseCsvRecord } from './go-csv.js';

export const NANOS_PER_MILLI = 1e6;
const MAX_INT64 = (1n << 63n) - 1n;
const MAX_UINT64 = (1n << 64n) - 1n;

/** Parsers for the values of flags. They throw an Error with the message of Go's own parser. */
export const parseFlagValue: {
  readonly [Kind in FlagKind]: (text: string) => FlagKindValues[Kind];
} = {
  bool: parseGoBool,
  string: (text) => text,
  int: (text) => clampToSafe(parseGoInt(text, 0)),
  uint: (text) => parseGoUint(text, 0),
  duration: (text) => parseGoDuration(text) / NANOS_PER_MILLI,
  strings: (text) => (text === '' ? [] : parseCsvRecord(text)),
};

/** Parses like Go's `strconv.ParseBool`. */
function parseGoBool(text: string): boolean {
  const value = readGoBool(text);
  if (value === undefined) throw numberError('ParseBool', text, 'invalid syntax');
  return value;
}

/**
 * Parses like Go's `strconv.ParseInt(text, base, 64)`. Base 0 accepts `0x`, `0o`, `0b`, a leading
 * `0` (octal) and underscores between digits.
 */
export function parseGoInt(text: string, base: 0 | 10 | 16): bigint {
  const value = readGoInteger(text, true, base);
  if (value === undefined) throw numberError('ParseInt', text, 'invalid syntax');
  if (value > MAX_INT64 || value < -MAX_INT64 - 1n) {
    throw numberError('ParseInt', text, 'value out of range');
  }
  return value;
}

/** Parses like Go's `strconv.ParseUint(text, base, 64)`. */
export function parseGoUint(text: string, base: 0 | 10 | 16): bigint {
  const value = readGoInteger(text, false, base);
  if (value === undefined) throw numberError('ParseUint', text, 'invalid syntax');
  if (value > MAX_UINT64) throw numberError('ParseUint', text, 'value out of range');
  return value;
}

/**
 * Clamps a number to the range of safe integers. No store has a revision or a number of keys beyond
 * 2^53, so a larger revision or limit has the same effect as the nearest safe integer.
 */
export function clampToSafe(value: bigint): number {
  if (value > BigInt(Number.MAX_SAFE_INTEGER)) return Number.MAX_SAFE_INTEGER;
  if (value < BigInt(Number.MIN_SAFE_INTEGER)) return Number.MIN_SAFE_INTEGER;
  return Number(value);
}

function numberError(parser: string, text: string, cause: string): Error {
  return new Error(`strconv.${parser}: parsing ${quoteGo(argumentBytes(text))}: ${cause}`);
}
