import { isPlainList, isPlainObject, type PlainValue } from './plain-value.js';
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
  return yamlParts(value, options).join('');
}

/** Returns the text of {@link toYaml} in short parts. */
export function yamlParts(value: PlainValue, options: YamlOptions = {}): string[] {
  const parts: string[] = [];
  addNode(parts, value, '', 'start', 0, options.keepOrder);
  parts.push('\n');
  return parts;
}

/** What precedes a value on its line: nothing, a key with a colon, or an indicator such as `-`. */
type Place = 'start' | 'name' | 'indicator';

/** @param column the number of characters before the value in its line */
function addNode(
  parts: string[],
  value: PlainValue,
  indent: string,
  place: Place,
  column: number,
  keepOrder = false,
): void {
  const space = place === 'start' ? '' : ' ';
  if (isPlainList(value)) {
    if (value.length === 0) parts.push(`${space}[]`);
    // If the list is the value of a mapping key, its dashes are not indented.
    const own = place === 'indicator' ? indent + INDENT : indent;
    for (const [index, item] of value.entries()) {
      parts.push(`${index === 0 ? lead(place, own) : `\n${own}`}-`);
      addNode(parts, item, own, 'indicator', own.length + 1);
    }
  } else if (isPlainObject(value)) {
    const names = Object.keys(value);
    if (names.length === 0) parts.push(`${space}{}`);
    const own = place === 'start' ? indent : indent + INDENT;
    if (!keepOrder) names.sort(compareNames);
    for (const [index, name] of names.entries()) {
      parts.push(index === 0 ? lead(place, own) : `\n${own}`);
      addMember(parts, name, value[name] ?? null, own);
    }
  } else if (typeof value === 'string') {
    parts.push(space + yamlText(value, { column: column + space.length, indent: indent + INDENT }));
  } else {
    const isNumber = typeof value === 'number' || typeof value === 'bigint';
    parts.push(space + (isNumber ? yamlNumber(value) : String(value)));
  }
}

function addMember(parts: string[], name: string, member: PlainValue, indent: string): void {
  if (!LINE_BREAK.test(name) && Buffer.byteLength(name) <= MAX_SIMPLE_KEY) {
    const key = `${yamlText(name)}:`;
    parts.push(key);
    addNode(parts, member, indent, 'name', indent.length + key.length);
    return;
  }
  const key = yamlText(name, { column: indent.length + 2, indent: indent + INDENT });
  parts.push(`? ${key}\n${indent}:`);
  addNode(parts, member, indent, 'indicator', indent.length + 1);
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
