/**
 * Compares two JSON or YAML values field by field, so that `history` and `revert` can show a change
 * as `spec.replicas: 2 -> 5` instead of two whole values.
 */
import { isDeepStrictEqual } from 'node:util';
import { diffArrays } from 'diff';
import { parseYaml } from '../../base/bounded-yaml.js';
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
 * by content.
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

/**
 * Returns the members of two mappings or of two lists, each under the step that leads to it in a
 * path: `.name`, `[0]` or `[web]`. Returns undefined if the values must be compared as wholes.
 */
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
 * Pairs the items of two lists by their content, and returns those that only one of the lists has.
 * Inserting `x` into `[a, b]` thus shows as one new item, and not as a change of every later one.
 */
function differingItems(
  before: readonly PlainValue[],
  after: readonly PlainValue[],
): [Members, Members] {
  const [old, current] = [before.map(canonicalText), after.map(canonicalText)];
  const runs = diffArrays(old, current, { maxEditLength: MAX_EDITS });
  if (runs === undefined || isShorterByPosition(old, current, runs))
    return [byIndex(before), byIndex(after)];
  return removedAndAdded(before, after, runs);
}

/** Consecutive items that both lists have, or that only one of them has. */
interface ItemRun {
  readonly count: number;
  readonly added: boolean;
  readonly removed: boolean;
}

/**
 * Whether comparing two lists position by position finds no more edits than pairing their items.
 * From `[0, 0, 1]` to `[0, 1, 1]`, the second item has changed; nobody has removed a 0 and added a
 * 1.
 */
function isShorterByPosition(
  old: readonly string[],
  current: readonly string[],
  runs: readonly ItemRun[],
): boolean {
  if (old.length !== current.length) return false;
  const edits = runs.reduce((sum, run) => sum + (run.added || run.removed ? run.count : 0), 0);
  const replaced = old.filter((text, index) => text !== current[index]).length;
  // Replacing an item counts as two edits: a removal and an addition.
  return 2 * replaced <= edits;
}

/**
 * Returns the removed items by their old positions, and the added ones by their new positions. An
 * item that is added where another was removed gets the position of that one, so that the caller
 * compares the fields of the two.
 */
function removedAndAdded(
  before: readonly PlainValue[],
  after: readonly PlainValue[],
  runs: readonly ItemRun[],
): [Members, Members] {
  const removed: Members = new Map();
  const added: Members = new Map();
  let oldIndex = 0;
  let newIndex = 0;
  /** The positions of the items that were removed since the last item that both lists have. */
  let vacant: number[] = [];
  for (const run of runs) {
    if (run.removed) {
      for (const end = oldIndex + run.count; oldIndex < end; oldIndex++) {
        vacant.push(oldIndex);
        removed.set(`[${oldIndex}]`, before[oldIndex] ?? null);
      }
    } else if (run.added) {
      for (const end = newIndex + run.count; newIndex < end; newIndex++) {
        const step = `[${vacant.shift() ?? newIndex}]`;
        // This step is either the old position of a removed item or the item's new position, so two
        // added items can get the same number. The second is then written as `[+3]`, by its new
        // position.
        added.set(added.has(step) ? `[+${newIndex}]` : step, after[newIndex] ?? null);
      }
    } else {
      vacant = [];
      oldIndex += run.count;
      newIndex += run.count;
    }
  }
  return [removed, added];
}

function byIndex(items: readonly PlainValue[]): Members {
  return new Map(items.map((item, index) => [`[${index}]`, item]));
}
