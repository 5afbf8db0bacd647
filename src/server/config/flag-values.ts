import { parseGoDuration, quoteGo } from '../../base/go-format.js';
import { readGoBool, readGoInteger } from '../../base/go-numbers.js';
import type { MemberUrl } from '../../net/address.js';
import { parseUrlList } from '../../net/urls.js';
import { parseFeatureGates } from './feature-gates.js';
import type { FlagKind, FlagSpec } from './flag-spec.js';

/** The value of a flag. Durations are nanoseconds; feature gates are kept as text. */
export type FlagValue = string | boolean | number | readonly string[] | readonly MemberUrl[];

/** The entry in a list of origins that allows all origins. */
export const ANY_ORIGIN = '*';

/**
 * Parses the text of a flag or variable. For URL lists and origins, an empty text keeps `current`.
 * @throws Error with the text of Go's flag package or of etcd's value types
 */
export function parseFlagValue(spec: FlagSpec, text: string, current: FlagValue): FlagValue {
  switch (spec.kind) {
    case 'string':
      return text;
    case 'bool':
      return flagBool(text);
    case 'duration':
      return flagDuration(text);
    case 'urls':
      return text === '' ? current : parseUrlList(text);
    case 'uniqueList':
      return uniqueList(text);
    case 'list':
      return text === '' ? [] : text.split(',');
    case 'choice':
      if (!spec.choices.includes(text)) throw new Error('invalid value');
      return text;
    case 'choices':
      return choices(spec, text);
    case 'origins':
      return text === '' ? current : parseOrigins(text);
    case 'featureGates':
      parseFeatureGates(text);
      return text;
    case 'ignored':
      return current;
    default:
      return flagInteger(spec.kind, text);
  }
}

export function defaultFlagValue(spec: FlagSpec): FlagValue {
  const isList = spec.kind === 'urls' || spec.kind === 'uniqueList';
  if (isList && spec.defaultText === '') return [];
  return parseFlagValue(spec, spec.defaultText, '');
}

/**
 * Parses a comma-separated list; the result is sorted and has no duplicates. As in etcd, an empty
 * text is a list with one empty entry. An empty `--host-whitelist` therefore refuses all host
 * names; to allow all host names, omit the flag or use `*`.
 */
export function uniqueList(text: string): string[] {
  return [...new Set(text.split(','))].sort();
}

/** Parses `*` or a list of URLs. */
export function parseOrigins(text: string): string[] {
  return text === ANY_ORIGIN ? [ANY_ORIGIN] : parseUrlList(text).map((url) => url.text);
}

function choices(spec: FlagSpec, text: string): string[] {
  if (text === '') return [];
  const values = text.split(',');
  for (const value of values) {
    if (!spec.choices.includes(value)) throw new Error(`invalid value ${quoteGo(value)}`);
  }
  return values;
}

function flagBool(text: string): boolean {
  const value = readGoBool(text);
  if (value === undefined) throw new Error('parse error');
  return value;
}

function flagDuration(text: string): number {
  try {
    return parseGoDuration(text);
  } catch {
    throw new Error('parse error');
  }
}

export type IntegerKind = Extract<FlagKind, 'uint' | 'uint32' | 'uint64' | 'int' | 'int64'>;

export const INTEGER_BOUNDS: Readonly<Record<IntegerKind, readonly [bigint, bigint]>> = {
  uint: [0n, 2n ** 64n - 1n],
  uint64: [0n, 2n ** 64n - 1n],
  uint32: [0n, 2n ** 32n - 1n],
  int: [-(2n ** 63n), 2n ** 63n - 1n],
  int64: [-(2n ** 63n), 2n ** 63n - 1n],
};

/** Parses an integer. Accepts Go's prefixes (`0x`, `0o`, `0b`). */
function flagInteger(kind: IntegerKind, text: string): number {
  const [lowest, highest] = INTEGER_BOUNDS[kind];
  // etcd parses 32-bit flags with a different type, whose errors have the text of Go's strconv
  // package.
  const fault = (why: string): Error =>
    kind === 'uint32'
      ? new Error(`strconv.ParseUint: parsing ${quoteGo(text)}: ${why}`)
      : new Error(why === 'invalid syntax' ? 'parse error' : why);
  const value = readGoInteger(text, lowest < 0n);
  if (value === undefined) throw fault('invalid syntax');
  if (value < lowest || value > highest) throw fault('value out of range');
  return Number(value);
}
