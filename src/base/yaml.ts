import { isPlainList, isPlainObject, type PlainObject, type PlainValue } from './plain-value.js';
import { yamlNumber, yamlText } from './yaml-scalar.js';

/** Maximum length in bytes of a mapping key that is written in the simple form `key: value`. */
const MAX_SIMPLE_KEY = 128;
const LINE_BREAK = /[\n\r\x85\u2028\u2029]/;
const INDENT = '  ';

export interface YamlOptions {
  /**
   * Whether to keep the order of the top-level keys. All other keys are sorted the way Kubernetes'
   * tools sort them.
   */
  readonly keepOrder?: boolean;
}

/**
 * Writes a value as a YAML document exactly as Kubernetes' tools do (sigs.k8s.io/yaml): the same
 * order, quotes and indentation, so that the output can be compared with theirs. Characters that a
 * terminal could interpret are always escaped.
 */
export function toYaml(value: PlainValue, options: YamlOptions = {}): string {
  return `${node(value, '', 'start', 0, options.keepOrder)}\n`;
}

/** What precedes a value on its line: nothing, a key with a colon, or an indicator such as `-`. */
type Place = 'start' | 'name' | 'indicator';

/** @param column the number of characters before the value in its line */
function node(
  value: PlainValue,
  indent: string,
  place: Place,
  column: number,
  keepOrder = false,
): string {
  const space = place === 'start' ? '' : ' ';
  if (isPlainList(value)) {
    if (value.length === 0) return `${space}[]`;
    // If the list is the value of a mapping key, its dashes are not indented.
    const own = place === 'indicator' ? indent + INDENT : indent;
    const items = value.map((item) => `-${node(item, own, 'indicator', own.length + 1)}`);
    return lead(place, own) + items.join(`\n${own}`);
  }
  if (isPlainObject(value)) {
    const names = Object.keys(value);
    if (names.length === 0) return `${space}{}`;
    const own = place === 'start' ? indent : indent + INDENT;
    if (!keepOrder) names.sort(compareNames);
    return lead(place, own) + members(value, names, own).join(`\n${own}`);
  }
  if (typeof value === 'string') {
    return space + yamlText(value, { column: column + space.length, indent: indent + INDENT });
  }
  const isNumber = typeof value === 'number' || typeof value === 'bigint';
  return space + (isNumber ? yamlNumber(value) : String(value));
}

function members(value: PlainObject, names: readonly string[], indent: string): string[] {
  return names.map((name) => {
    const member = value[name] ?? null;
    if (!LINE_BREAK.test(name) && Buffer.byteLength(name) <= MAX_SIMPLE_KEY) {
      const key = `${yamlText(name)}:`;
      return key + node(member, indent, 'name', indent.length + key.length);
    }
    const key = yamlText(name, { column: indent.length + 2, indent: indent + INDENT });
    const content = node(member, indent, 'indicator', indent.length + 1);
    return `? ${key}\n${indent}:${content}`;
  });
}

function lead(place: Place, indent: string): string {
  if (place === 'start') return '';
  return place === 'name' ? `\n${indent}` : ' ';
}

const LETTER = /^\p{L}/u;
const DIGITS = /\d*/y;

/**
 * Compares mapping keys as go-yaml does: embedded numbers are compared by value, and letters sort
 * after other characters.
 */
function compareNames(left: string, right: string): number {
  let at = 0;
  while (at < left.length && left[at] === right[at]) at++;
  // Do not start between the halves of a surrogate pair.
  if (at > 0 && /[\udc00-\udfff]/.test(left.charAt(at) + right.charAt(at))) at--;
  if (at >= left.length || at >= right.length) return left.length - right.length;
  const a = left.codePointAt(at) ?? 0;
  const b = right.codePointAt(at) ?? 0;
  const aIsLetter = LETTER.test(String.fromCodePoint(a));
  const bIsLetter = LETTER.test(String.fromCodePoint(b));
  if (aIsLetter && bIsLetter) return a - b;
  if (aIsLetter || bIsLetter) return aIsLetter ? 1 : -1;
  // If the keys differ at a zero inside a number (`100` and `12`), prepend a 1 to the remaining
  // digits of both, so that the zero is not dropped as a leading zero.
  const hasZero = left[at] === '0' || right[at] === '0';
  const isInside = hasZero && /[1-9]\d*$/.test(left.slice(0, at)) ? '1' : '';
  const aDigits = digitsAt(left, at);
  const bDigits = digitsAt(right, at);
  const aNumber = int64(isInside + aDigits);
  const bNumber = int64(isInside + bDigits);
  if (aNumber !== bNumber) return aNumber < bNumber ? -1 : 1;
  return aDigits.length - bDigits.length || a - b;
}

function digitsAt(text: string, at: number): string {
  DIGITS.lastIndex = at;
  return DIGITS.exec(text)?.[0] ?? '';
}

/** Parses digits as a signed 64-bit integer that wraps around on overflow, as go-yaml does. */
function int64(digits: string): bigint {
  return BigInt.asIntN(64, BigInt(digits));
}
