import { isDeepStrictEqual } from 'node:util';
import { diffArrays } from 'diff';
import { parseDocument } from 'yaml';
import { readJson } from '../../base/json-value.js';
import {
  isPlainList,
  isPlainObject,
  type PlainValue,
  plainJson,
  safeJsonString,
} from '../../base/plain-value.js';
import { canonicalText } from '../decoding/merge/merge-values.js';
import { textAt } from '../decoding/object-fields.js';

/** A longer text is not tried as YAML, whose parser is slow. */
const MAX_YAML_CHARACTERS = 64 * 1024;
/** Deeper differences are reported at this level. */
const MAX_DEPTH = 40;
/** Lists that differ in more items than this are compared by position. */
const MAX_EDITS = 200;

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

/** Yields the fields that differ. The items of a list are matched by name if all have one, and else by content. */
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
    return keepsOrder ? [old, current] : differingItems(before, after);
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

/**
 * Returns the items that only one list has, by their positions there. An item that takes the place of
 * another gets the position of that one, so that their fields are compared.
 */
function differingItems(
  before: readonly PlainValue[],
  after: readonly PlainValue[],
): [Members, Members] {
  const [old, current] = [before.map(canonicalText), after.map(canonicalText)];
  const parts = diffArrays(old, current, { maxEditLength: MAX_EDITS });
  const edits = parts?.reduce(
    (sum, part) => sum + (part.added || part.removed ? part.count : 0),
    0,
  );
  const moved = old.filter((text, index) => text !== current[index]).length;
  // In a list such as [0, 0, 1], the position tells more than the value.
  if (parts === undefined || (old.length === current.length && 2 * moved <= (edits ?? 0)))
    return [byIndex(before), byIndex(after)];
  const [removed, added]: [Members, Members] = [new Map(), new Map()];
  let [from, to] = [0, 0];
  /** The positions of the items that were removed at this place. */
  let vacant: number[] = [];
  for (const part of parts) {
    if (!part.added && !part.removed) vacant = [];
    for (let left = part.count; left > 0; left--) {
      if (part.removed) {
        vacant.push(from);
        removed.set(`[${from}]`, before[from] ?? null);
      } else if (part.added) {
        let step = `[${vacant.shift() ?? to}]`;
        // Positions in two lists may coincide.
        if (added.has(step)) step = `[+${to}]`;
        added.set(step, after[to] ?? null);
      }
      if (!part.added) from++;
      if (!part.removed) to++;
    }
  }
  return [removed, added];
}

function byIndex(items: readonly PlainValue[]): Members {
  return new Map(items.map((item, index) => [`[${index}]`, item]));
}
