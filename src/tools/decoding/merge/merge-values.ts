import {
  isPlainList,
  isPlainObject,
  isSameValue,
  type PlainObject,
  type PlainValue,
  plainJson,
  plainObject,
  safeJsonString,
} from '../../../base/plain-value.js';
import { valueAt } from '../object-fields.js';
import { growthOf, type Hunk, shortestHunks } from './hunks.js';
import { hasRepeats, idStep, indexStep, isAnonymous } from './list-items.js';

/*
 * The three-way merge with which `revert` takes one change back and keeps the later ones. Suppose a
 * change turned `{a: 1, b: 1}` into `{a: 2, b: 1}`, and the value is now `{a: 2, b: 5}`. The result
 * is `{a: 1, b: 5}`. If `a` had been changed again since, that would be a conflict.
 */

/**
 * The fields by which the items of a list may be matched, tried in this order. A field is used if
 * every item has it, and no two have the same value in it.
 */
const ITEM_KEYS = ['name', 'id', 'key', 'mountPath', 'uid'];

/** Undefined for a field that is not there. */
type Value = PlainValue | undefined;
type List = readonly PlainValue[];
/**
 * Two edits of the list that a change has left: `undoing` turns it back into the one before, and
 * `later` into the present one.
 */
type Edits = readonly [undoing: readonly Hunk[], later: readonly Hunk[]];

/** Something as it was before and after a change, and as it is now. */
export type Versions<T> = readonly [before: T, after: T, now: T];

export interface Merged<T> {
  /** A field with a conflict has its value from before the change. */
  readonly value: T;
  /**
   * The paths of the fields that were changed again after the change, or '' for the whole value.
   * They are not escaped for a terminal.
   */
  readonly conflicts: readonly string[];
}

export interface MergeRules {
  /**
   * For formats that leave out empty collections, as Kubernetes does with `labels`: the names of
   * the maps that count as empty when they are missing. If this is set, any missing list counts as
   * empty too.
   */
  readonly omitted?: ReadonlySet<string>;
  /**
   * Is called for a string that was changed again after the change, such as a file in a ConfigMap.
   * It merges the text by its fields or lines, or returns undefined if it cannot.
   */
  readonly mergeText?: (texts: Versions<string>) => Merged<string> | undefined;
  /** Is called with each merged list or map, and the three versions that it was made from. */
  readonly onMerged?: (merged: PlainValue, versions: Versions<PlainValue>) => void;
}

/** Takes a change back in the present value, by a three-way merge of its fields. */
export function mergeValues(versions: Versions<Value>, rules: MergeRules = {}): Merged<Value> {
  const merge = new Merge(rules);
  return { value: merge.value(versions, ''), conflicts: merge.conflicts };
}

export function mapVersions<T, U>(
  [before, after, now]: Versions<T>,
  map: (one: T) => U,
): Versions<U> {
  return [map(before), map(after), map(now)];
}

/** Returns a text that is the same for equal values. */
export function canonicalText(value: PlainValue): string {
  if (isPlainList(value)) return `[${value.map(canonicalText).join()}]`;
  if (!isPlainObject(value)) return plainJson(value);
  const members = Object.entries(value).map(([name, one]) => plainJson(name) + canonicalText(one));
  return `{${members.sort().join()}}`;
}

class Merge {
  readonly conflicts: string[] = [];
  readonly #rules: MergeRules;

  constructor(rules: MergeRules) {
    this.#rules = rules;
  }

  /**
   * Merges the versions of one field, and records its conflicts.
   * @param name the field's name, unless it is an item of a list or the whole value
   */
  value(versions: Versions<Value>, path: string, name?: string): Value {
    const [before, after, now] = versions;
    // There is nothing to do if the change has not touched this field, or is taken back already.
    if (isSameValue(before, after) || isSameValue(before, now)) return now;
    const isUntouched = isSameValue(after, now);
    const empty = isUntouched ? undefined : this.#emptyValue(versions, name);
    const filled = mapVersions(versions, (one) => one ?? empty ?? null);
    const merged = this.#collection(filled, path);
    if (merged === undefined) return isUntouched ? before : this.#changedAgain(versions, path);
    this.#rules.onMerged?.(merged, filled);
    // If the format leaves out empty collections (`rules.omitted`), an empty result is left out
    // too, unless both the earlier and the present version have the field.
    const isOmitted = empty && Object.keys(merged).length === 0 && !(before && now);
    return isOmitted ? undefined : merged;
  }

  /**
   * Settles a field that was changed again and that has no members to merge. That is a conflict,
   * unless the field is a string whose own fields or lines can be merged.
   */
  #changedAgain(versions: Versions<Value>, path: string): Value {
    const [before] = versions;
    const text = areAll(versions, (one) => typeof one === 'string')
      ? this.#rules.mergeText?.(versions)
      : undefined;
    for (const inner of text?.conflicts ?? ['']) {
      this.conflicts.push(inner === '' ? path : `${path}: ${inner}`);
    }
    return text?.value ?? before;
  }

  /** Returns the empty list or map that stands for a missing field, if the rules give it one. */
  #emptyValue(versions: Versions<Value>, name: string | undefined): Value {
    const { omitted } = this.#rules;
    if (omitted === undefined || name === undefined) return undefined;
    if (versions.some(isPlainList)) return [];
    return omitted.has(name) ? {} : undefined;
  }

  /**
   * Merges three maps or three lists member by member. Returns undefined for other values, and for
   * lists whose items cannot be matched.
   */
  #collection(versions: Versions<PlainValue>, path: string): PlainObject | List | undefined {
    if (areAll(versions, isPlainObject)) {
      const names = new Set([...Object.keys(versions[2]), ...Object.keys(versions[0])]);
      return plainObject(
        [...names].flatMap((name) => {
          const step = /^[\w-]+$/.test(name)
            ? `${path && '.'}${name}`
            : `[${safeJsonString(name)}]`;
          const member = this.value(
            mapVersions(versions, (one) => valueAt(one, name)),
            path + step,
            name,
          );
          return member === undefined ? [] : [[name, member] as const];
        }),
      );
    }
    if (!areAll(versions, isPlainList)) return undefined;
    for (const key of ITEM_KEYS) {
      const keyed = mapVersions(versions, (list) => byKey(list, key));
      if (areAll(keyed, (one) => one !== undefined)) return this.#keyed(keyed, key, path);
    }
    return this.#sequence(versions, path);
  }

  /**
   * Merges lists whose items have ids, such as containers with their names. Returns undefined if
   * the ids or the order are ambiguous.
   */
  #keyed(versions: Versions<Map<string, PlainValue>>, key: string, path: string): List | undefined {
    const [before, after, now] = mapVersions(versions, (items) => [...items.keys()]);
    const countOf = (id: string): number => versions.filter((items) => items.has(id)).length;
    const hasOwnItem = (ids: readonly string[]): boolean => ids.some((id) => countOf(id) === 1);
    // If each version has an id that the others lack, one item may have been renamed twice: from
    // `a` to `b` by the change, and later to `c`. Merging by ids would bring `a` back and keep `c`,
    // which leaves two copies of the item.
    if ([before, after, now].every(hasOwnItem)) return undefined;
    // The order of the common items stays as it is now, unless the change reordered them. If they
    // were reordered once more after that, the two orders cannot be merged.
    const [old, changed, present] = [before, after, now].map((ids) =>
      ids.filter((id) => countOf(id) === 3),
    );
    const keepsOrder = isSameValue(old, changed) || isSameValue(old, present);
    if (!keepsOrder && !isSameValue(changed, present)) return undefined;
    const order = keepsOrder ? interleaved(now, before) : interleaved(before, now);
    return order
      .map((id) =>
        this.value(
          mapVersions(versions, (items) => items.get(id)),
          path + idStep(key, id),
        ),
      )
      .filter((item) => item !== undefined);
  }

  /**
   * Merges lists without ids as `diff3` merges lines, except that edits of neighbouring items are
   * no conflict. Returns undefined if the edits cannot be combined.
   */
  #sequence(versions: Versions<List>, path: string): List | undefined {
    const [before, after, now] = versions;
    const edits: Edits = [hunksOf(after, before), hunksOf(after, now)];
    return this.#dependsOnReading(versions, edits) ? undefined : this.#edited(after, edits, path);
  }

  /**
   * Whether the lists may be tables of slots, and merging them slot by slot has another result than
   * `edits`. Nothing tells which is meant, and the wrong one would move a later change to another
   * slot.
   */
  #dependsOnReading(versions: Versions<List>, edits: Edits): boolean {
    const [before, after, now] = versions;
    const bySlot = (to: List, hunks: readonly Hunk[]): readonly Hunk[] =>
      to.length === after.length && !hunks.every(isOneForOne)
        ? singleHunks(after, { start: 0, end: to.length, items: to })
        : hunks;
    const [undoing, later] = edits;
    if (later.length === 0) return false;
    // Repeated names alone are a weak sign. It counts only for the change that is taken back, so
    // that an edit of one item can be undone in a list that has shifted since.
    const hasAnonymous = versions.some((list) => list.some(isAnonymous));
    if (!hasAnonymous && !versions.some((list) => hasRepeats(list.map(canonicalText))))
      return false;
    const slots: Edits = [bySlot(before, undoing), hasAnonymous ? bySlot(now, later) : later];
    if (slots[0] === undoing && slots[1] === later) return false;
    const { onMerged: _, ...rules } = this.#rules;
    const [asSequence, asSlots] = [edits, slots].map((reading) => {
      const trial = new Merge(rules);
      return [trial.#edited(after, reading, '') ?? null, trial.conflicts];
    });
    return !isSameValue(asSequence, asSlots);
  }

  /** Applies the edits of both sides. Returns undefined if they cannot be combined. */
  #edited(after: List, [undoing, later]: Edits, path: string): List | undefined {
    if (sharesMovedItem(after, undoing, later) || sharesMovedItem(after, later, undoing))
      return undefined;
    const hunks = new Set(later);
    for (const hunk of undoing) {
      const { start, end, items } = hunk;
      if (later.some((other) => isSameHunk(hunk, other))) continue;
      const rival = later.find((other) => other.start < end && start < other.end);
      // Overlapping edits can be merged only if both replace the same single item.
      if (rival !== undefined && !(isOneForOne(hunk) && isOneForOne(rival))) return undefined;
      if (!isOneForOne(hunk)) {
        hunks.add(hunk);
        continue;
      }
      if (rival !== undefined) hunks.delete(rival);
      const versions = [items[0], after[start], rival ? rival.items[0] : after[start]] as const;
      const step = indexStep(start, indexAfter(later, start));
      hunks.add({ start, end, items: [this.value(versions, path + step) ?? null] });
    }
    // Hunks at the same place are applied in the given order, and the undoing ones were added last.
    // Reversing them puts an item that comes back before an item that was inserted there later.
    return withHunks(after, [...hunks].reverse());
  }
}

/** Returns the index that an item has once some hunks are applied to its list. */
function indexAfter(hunks: readonly Hunk[], index: number): number {
  return hunks.filter(({ end }) => end <= index).reduce((at, hunk) => at + growthOf(hunk), index);
}

/** Applies hunks that do not overlap. Those at the same place are applied in the given order. */
function withHunks(list: List, hunks: readonly Hunk[]): List {
  const sorted = hunks.toSorted((a, b) => a.start - b.start || a.end - b.end);
  const parts: List[] = [];
  let at = 0;
  for (const { start, end, items } of sorted) {
    parts.push(list.slice(at, start), items);
    at = end;
  }
  return [...parts.flat(), ...list.slice(at)];
}

export function areAll<T, U extends T>(
  versions: Versions<T>,
  is: (one: T) => one is U,
): versions is Versions<U> {
  return versions.every(is);
}

/**
 * Returns the names of `main` in their order, with the names that only `other` has inserted after
 * the name that precedes them there: `[a, c]` and `[a, b]` give `[a, b, c]`.
 */
export function interleaved(main: readonly string[], other: readonly string[]): string[] {
  const groups = new Map(main.map((name) => [name, [name]]));
  const first: string[] = [];
  let group = first;
  for (const name of other) {
    if (!groups.has(name)) group.push(name);
    group = groups.get(name) ?? group;
  }
  return [first, ...groups.values()].flat();
}

function byKey(list: List, key: string): Map<string, PlainValue> | undefined {
  const items = new Map<string, PlainValue>();
  for (const item of list) {
    const id = valueAt(item, key);
    if (id === undefined || typeof id === 'object' || items.has(String(id))) return undefined;
    items.set(String(id), item);
  }
  return items;
}

/** Returns the edits that turn one list into another. Too many count as one, of the whole list. */
function hunksOf(from: List, to: List): Hunk[] {
  const [old, current] = [from.map(canonicalText), to.map(canonicalText)];
  const whole = { start: 0, end: from.length, items: to };
  const shortest = shortestHunks(old, current, to);
  if (shortest === undefined) return [whole];
  const hunks = isChangedInPlace(old, current, shortest) ? [whole] : shortest;
  return hunks.flatMap((hunk) => singleHunks(from, hunk));
}

/** Splits a hunk that keeps the length into single items, which can be merged field by field. */
function singleHunks(from: List, { start, end, items }: Hunk): Hunk[] {
  if (items.length !== end - start) return [{ start, end, items }];
  return items
    .map((item, index) => ({ start: start + index, end: start + index + 1, items: [item] }))
    .filter((one) => !isSameValue(one.items[0], from[one.start]));
}

/**
 * Whether two lists are better compared position by position. With repeated values the shortest
 * diff is arbitrary: it may read `[0, 0, 1]` to `[0, 1, 1]` as a removal at the front and an
 * insertion at the end, although only the middle item has changed.
 */
function isChangedInPlace(old: string[], current: string[], hunks: readonly Hunk[]): boolean {
  const repeats = [old, current].some(hasRepeats);
  if (!repeats || old.length !== current.length) return false;
  const edits = hunks.reduce((sum, { start, end, items }) => sum + end - start + items.length, 0);
  return old.filter((text, index) => text !== current[index]).length <= edits;
}

function isOneForOne({ start, end, items }: Hunk): boolean {
  return end - start === 1 && items.length === 1;
}

function isSameHunk(a: Hunk, b: Hunk): boolean {
  return a.start === b.start && a.end === b.end && isSameValue(a.items, b.items);
}

/**
 * Whether one side inserts an item that the other side inserts elsewhere, or removes. Applying both
 * would duplicate the item, or bring a removed one back.
 */
function sharesMovedItem(base: List, own: readonly Hunk[], others: readonly Hunk[]): boolean {
  const touched = new Set(
    others
      .flatMap(({ start, end, items }) => [...base.slice(start, end), ...items])
      .map(canonicalText),
  );
  return own
    .filter((hunk) => !isOneForOne(hunk) && !others.some((other) => isSameHunk(hunk, other)))
    .some(({ items }) => items.some((item) => touched.has(canonicalText(item))));
}
