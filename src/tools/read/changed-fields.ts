import { isDeepStrictEqual } from 'node:util';
import { parseDocument } from 'yaml';
import { readJson } from '../../base/json-value.js';
import {
  isPlainList,
  isPlainObject,
  type PlainValue,
  plainJson,
  safeJsonString,
} from '../../base/plain-value.js';
import { textAt } from '../decoding/object-fields.js';

/** A longer text is not tried as YAML, whose parser is slow. */
const MAX_YAML_CHARACTERS = 64 * 1024;
/** Deeper differences are reported at this level. */
const MAX_DEPTH = 40;

/** A field that differs. An undefined side lacks the field. */
export interface FieldDifference {
  readonly path: string;
  readonly before: PlainValue | undefined;
  readonly after: PlainValue | undefined;
}

/** Returns the mapping or list that a text has as JSON or YAML, if it has one. */
export function structureOf(text: string): PlainValue | undefined {
  if (/^\s*[[{]/.test(text)) {
    const json = readJson(text);
    if (json !== undefined && json.fault === undefined) return json.value;
  }
  if (text.length > MAX_YAML_CHARACTERS || !/:\s/.test(text)) return undefined;
  try {
    const document = parseDocument(text, { logLevel: 'silent', intAsBigInt: true });
    // Without aliases, the result has no cycles and is no larger than the text.
    const value: PlainValue =
      document.errors.length > 0 ? null : document.toJS({ maxAliasCount: 0 });
    return isPlainObject(value) || isPlainList(value) ? value : undefined;
  } catch (error) {
    // It has an alias, or is nested too deeply.
    if (error instanceof ReferenceError || error instanceof RangeError) return undefined;
    throw error;
  }
}

/** Yields the fields that differ. The items of a list are matched by name if all have one. */
export function* changedFields(
  before: PlainValue | undefined,
  after: PlainValue | undefined,
  path = '',
  depth = 0,
): Generator<FieldDifference> {
  const members = depth < MAX_DEPTH ? membersOfBoth(before, after) : undefined;
  if (members === undefined) {
    if (!isDeepStrictEqual(before, after)) yield { path, before, after };
    return;
  }
  const [old, current] = members;
  for (const step of new Set([...old.keys(), ...current.keys()])) {
    const inner = path === '' ? step.replace(/^\./, '') : path + step;
    yield* changedFields(old.get(step), current.get(step), inner, depth + 1);
  }
}

/** Returns a value as one text: a string as it is, and anything else as JSON. */
export function fieldText(value: PlainValue | undefined): string | undefined {
  return value === undefined || typeof value === 'string' ? value : plainJson(value);
}

type Members = Map<string, PlainValue>;

/** Returns the members of two values by their steps in a path, if both are of one structure. */
function membersOfBoth(
  before: PlainValue | undefined,
  after: PlainValue | undefined,
): [Members, Members] | undefined {
  if (isPlainList(before) && isPlainList(after)) {
    const [old, current] = [byName(before), byName(after)];
    const order = (some: Members, other: Members) => [...some.keys()].filter((at) => other.has(at));
    const keepsOrder =
      old && current && isDeepStrictEqual(order(old, current), order(current, old));
    return keepsOrder ? [old, current] : [byIndex(before), byIndex(after)];
  }
  const sides = [before, after].filter((side) => side !== undefined);
  if (!sides.every(isPlainObject) || sides.every((side) => Object.keys(side).length === 0))
    return undefined;
  const fieldsOf = (side: PlainValue | undefined): Members =>
    new Map(
      Object.entries(isPlainObject(side) ? side : {}).map(([name, value]) => [
        /^[\w-]+$/.test(name) ? `.${name}` : `[${safeJsonString(name)}]`,
        value,
      ]),
    );
  return [fieldsOf(before), fieldsOf(after)];
}

function byName(items: readonly PlainValue[]): Members | undefined {
  const named: Members = new Map();
  for (const item of items) {
    const name = textAt(item, 'name');
    if (name !== undefined) named.set(`[${name}]`, item);
  }
  return named.size === items.length ? named : undefined;
}

function byIndex(items: readonly PlainValue[]): Members {
  return new Map(items.map((item, index) => [`[${index}]`, item]));
}
