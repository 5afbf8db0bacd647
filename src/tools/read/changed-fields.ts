/**
 * Compares two JSON or YAML values field by field, so that `history` and `revert` can show a change
 * as `spec.replicas: 2 -> 5` instead of two whole values.
 */
import { isDeepStrictEqual } from 'node:util';
import { parseYaml } from '../../base/bounded-yaml.js';
import { readJson } from '../../base/json-value.js';
import {
  isPlainList,
  isPlainObject,
  type PlainValue,
  plainJson,
  safeJsonString,
} from '../../base/plain-value.js';
import { growthOf, type Hunk, shortestHunks } from '../decoding/merge/hunks.js';
import { hasRepeats, idStep, indexStep, isAnonymous } from '../decoding/merge/list-items.js';
import { canonicalText } from '../decoding/merge/merge-values.js';
import { textAt } from '../decoding/object-fields.js';

/** A longer text is not tried as YAML, whose parser is slow. */
const MAX_YAML_CHARACTERS = 64 * 1024;
/** Values are compared field by field down to this depth. Below it they are compared as wholes. */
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
    const document = parseYaml(text, { logLevel: 'silent', intAsBigInt: true });
    // Without aliases, the result has no cycles and is no larger than the text.
    const value: PlainValue =
      document.errors.length > 0 ? null : document.toJS({ maxAliasCount: 0 });
    return isPlainObject(value) || isPlainList(value) ? value : undefined;
  } catch (error) {
    // The YAML has an alias. It is then compared as plain text.
    if (error instanceof ReferenceError) return undefined;
    throw error;
  }
}

/**
 * Yields the fields that differ. The items of a list are matched by name if all have one, and else
 * by content or position. The index of a removed item is that in the old list, and the index of an
 * inserted one that in the new list. A changed item that has moved has both, as in `[1->2]`.
 */
export function* changedFields(
  before: PlainValue | undefined,
  after: PlainValue | undefined,
  path = '',
  depth = 0,
): Generator<FieldDifference> {
  // Most of an object is unchanged, and this is far cheaper than naming each of its fields.
  if (isDeepStrictEqual(before, after)) return;
  const members = depth < MAX_DEPTH ? membersOfBoth(before, after) : undefined;
  if (members === undefined) {
    yield { path, before, after };
    return;
  }
  for (const { step, isWhole, ...sides } of members) {
    const inner = path === '' ? step.replace(/^\./, '') : path + step;
    if (isWhole) yield { path: inner, ...sides };
    else yield* changedFields(sides.before, sides.after, inner, depth + 1);
  }
}

/** Returns a value as one text: a string as it is, and anything else as JSON. */
export function fieldText(value: PlainValue | undefined): string | undefined {
  return value === undefined || typeof value === 'string' ? value : plainJson(value);
}

/** A field of two mappings, or an item of two lists. */
interface Member extends Omit<FieldDifference, 'path'> {
  /** What leads to it in a path: `.name`, `[0]` or `[web]`. */
  readonly step: string;
  /**
   * Set for an inserted or removed item without a name. A line about one of its fields would read
   * as a change of the item that the other list has at this index.
   */
  readonly isWhole?: boolean;
}

type List = readonly PlainValue[];
type ByStep = Map<string, PlainValue>;

/** Pairs the members of two mappings or lists. Undefined if they must be compared as wholes. */
function membersOfBoth(
  before: PlainValue | undefined,
  after: PlainValue | undefined,
): Member[] | undefined {
  if (isPlainList(before) && isPlainList(after)) {
    const [old, current] = [byName(before), byName(after)];
    const order = (some: ByStep, other: ByStep) => [...some.keys()].filter((at) => other.has(at));
    const keepsOrder =
      old && current && isDeepStrictEqual(order(old, current), order(current, old));
    return keepsOrder ? pairedByStep(old, current) : differingItems(before, after);
  }
  const sides = [before, after].filter((side) => side !== undefined);
  if (!sides.every(isPlainObject) || sides.every((side) => Object.keys(side).length === 0))
    return undefined;
  const fieldsOf = (side: PlainValue | undefined): ByStep =>
    new Map(
      Object.entries(isPlainObject(side) ? side : {}).map(([name, value]) => [
        /^[\w-]+$/.test(name) ? `.${name}` : `[${safeJsonString(name)}]`,
        value,
      ]),
    );
  return pairedByStep(fieldsOf(before), fieldsOf(after));
}

function pairedByStep(old: ByStep, current: ByStep): Member[] {
  const steps = new Set([...old.keys(), ...current.keys()]);
  return [...steps].map((step) => ({ step, before: old.get(step), after: current.get(step) }));
}

function byName(items: List): ByStep | undefined {
  const named: ByStep = new Map();
  for (const item of items) {
    const name = textAt(item, 'name');
    if (name !== undefined) named.set(idStep('name', name), item);
  }
  return named.size === items.length ? named : undefined;
}

/**
 * Pairs the items of two lists by their content, and returns those that only one of the lists has.
 * Inserting `x` into `[a, b]` thus shows as one new item, and not as a change of every later one.
 * Where that could mislead, the lists are compared by position, which is always true.
 */
function differingItems(before: List, after: List): Member[] {
  const [old, current] = [before.map(canonicalText), after.map(canonicalText)];
  const hunks = shortestHunks(old, current, current, MAX_EDITS);
  const mayBeSlots = [old, current].some(hasRepeats) || [...before, ...after].some(isAnonymous);
  const isByPosition =
    hunks === undefined || hasMovedItem(old, hunks) || (mayBeSlots && shiftsBothWays(hunks));
  const whole = { start: 0, end: old.length, items: current };
  return itemsOf(isByPosition ? [whole] : hunks, before, after);
}

/** Whether a diff calls an item removed that it inserts elsewhere. */
function hasMovedItem(old: readonly string[], hunks: readonly Hunk<string>[]): boolean {
  const removed = new Set(hunks.flatMap(({ start, end }) => old.slice(start, end)));
  return hunks.some(({ items }) => items.some((text) => removed.has(text)));
}

/** Whether a diff has both an insertion and a removal, as it has for renumbered slots. */
function shiftsBothWays(hunks: readonly Hunk<string>[]): boolean {
  return hunks.some((hunk) => growthOf(hunk) > 0) && hunks.some((hunk) => growthOf(hunk) < 0);
}

/**
 * Returns the items of some hunks, the inserted ones last. An item that is added where another was
 * removed is paired with that one, so that the caller compares the fields of the two.
 */
function itemsOf(hunks: readonly Hunk<string>[], before: List, after: List): Member[] {
  const members: Member[] = [];
  const inserted: Member[] = [];
  /** How far the hunks so far have moved the later items. */
  let shift = 0;
  for (const hunk of hunks) {
    const { start, end, items } = hunk;
    for (let offset = 0; offset < Math.max(end - start, items.length); offset++) {
      const [oldIndex, newIndex] = [start + offset, start + shift + offset];
      const sides = { before: before[oldIndex], after: after[newIndex] };
      if (oldIndex >= end)
        inserted.push({ ...sides, step: `[${newIndex}]`, before: undefined, isWhole: true });
      else if (offset >= items.length)
        members.push({ ...sides, step: `[${oldIndex}]`, after: undefined, isWhole: true });
      else members.push({ ...sides, step: indexStep(oldIndex, newIndex) });
    }
    shift += growthOf(hunk);
  }
  return [...members, ...inserted];
}
