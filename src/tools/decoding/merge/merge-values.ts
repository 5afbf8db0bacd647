import { diffArrays } from 'diff';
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

/** The fields by which the items of a list are matched, if each item has a value of its own. */
const ITEM_KEYS = ['name', 'id', 'key', 'mountPath', 'uid'];
/** Lists that differ in more items than this count as replaced as a whole. */
const MAX_EDITS = 2000;

/** Undefined for a field that is not there. */
type Value = PlainValue | undefined;
type List = readonly PlainValue[];

/** Something as it was before and after a change, and as it is now. */
export type Versions<T> = readonly [before: T, after: T, now: T];

export interface Merged<T> {
  /** A field with a conflict has its value from before the change. */
  readonly value: T;
  /** The paths of the fields that were changed again; '' for the whole. They are not escaped. */
  readonly conflicts: readonly string[];
}

export interface MergeRules {
  /** The names of the mappings that are left out when empty. If it is set, so are all lists. */
  readonly omitted?: ReadonlySet<string>;
  /** Merges a string that was changed again, if it has fields of its own. */
  readonly mergeText?: (texts: Versions<string>) => Merged<string> | undefined;
  /** Is told what each new list and mapping was made of. */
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

/** Replaces the items from `start` to before `end`. */
interface Hunk {
  readonly start: number;
  end: number;
  items: List;
}

class Merge {
  readonly conflicts: string[] = [];
  readonly #rules: MergeRules;

  constructor(rules: MergeRules) {
    this.#rules = rules;
  }

  value(versions: Versions<Value>, path: string, name?: string): Value {
    const [before, after, now] = versions;
    if (isSameValue(before, after) || isSameValue(before, now)) return now;
    const isUntouched = isSameValue(after, now);
    const empty = isUntouched ? undefined : this.#emptyValue(versions, name);
    const filled = mapVersions(versions, (one) => one ?? empty ?? null);
    const merged = this.#collection(filled, path);
    if (merged !== undefined) {
      this.#rules.onMerged?.(merged, filled);
      return empty && Object.keys(merged).length === 0 && !(before && now) ? undefined : merged;
    }
    if (isUntouched) return before;
    const text = areAll(versions, (one) => typeof one === 'string')
      ? this.#rules.mergeText?.(versions)
      : undefined;
    for (const inner of text?.conflicts ?? [''])
      this.conflicts.push(inner === '' ? path : `${path}: ${inner}`);
    return text?.value ?? before;
  }

  #emptyValue(versions: Versions<Value>, name: string | undefined): Value {
    const { omitted } = this.#rules;
    if (omitted === undefined || name === undefined) return undefined;
    return versions.some(isPlainList) ? [] : omitted.has(name) ? {} : undefined;
  }

  /** Returns undefined if the members cannot be matched. */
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
      if (areAll(keyed, (one) => one !== undefined)) return this.#keyed(keyed, path);
    }
    return this.#sequence(versions, path);
  }

  #keyed(versions: Versions<Map<string, PlainValue>>, path: string): List | undefined {
    const [before, after, now] = mapVersions(versions, (items) => [...items.keys()]);
    const countOf = (id: string): number => versions.filter((items) => items.has(id)).length;
    const hasOwnItem = (ids: readonly string[]): boolean => ids.some((id) => countOf(id) === 1);
    // It may be one item that was renamed twice.
    if ([before, after, now].every(hasOwnItem)) return undefined;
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
          `${path}[${id}]`,
        ),
      )
      .filter((item) => item !== undefined);
  }

  /** Merges items as `diff3` merges lines, except that neighbours are no conflict. */
  #sequence([before, after, now]: Versions<List>, path: string): List | undefined {
    const [undoing, later] = [hunksOf(after, before), hunksOf(after, now)];
    if (sharesMovedItem(after, undoing, later) || sharesMovedItem(after, later, undoing))
      return undefined;
    const hunks = new Set(later);
    for (const hunk of undoing) {
      const { start, end, items } = hunk;
      if (later.some((other) => isSameHunk(hunk, other))) continue;
      const rival = later.find((other) => other.start < end && start < other.end);
      if (rival !== undefined && !(isOneForOne(hunk) && isOneForOne(rival))) return undefined;
      if (rival !== undefined) hunks.delete(rival);
      const versions = [items[0], after[start], rival ? rival.items[0] : after[start]] as const;
      hunks.add(
        isOneForOne(hunk)
          ? { start, end, items: [this.value(versions, `${path}[${start}]`) ?? null] }
          : hunk,
      );
    }
    const parts: List[] = [];
    let at = 0;
    // At one place, what comes back precedes what was added later.
    for (const { start, end, items } of [...hunks]
      .reverse()
      .sort((a, b) => a.start - b.start || a.end - b.end)) {
      parts.push(after.slice(at, start), items);
      at = end;
    }
    return [...parts.flat(), ...after.slice(at)];
  }
}

export function areAll<T, U extends T>(
  versions: Versions<T>,
  is: (one: T) => one is U,
): versions is Versions<U> {
  return versions.every(is);
}

/** Returns `main` with the further names of `other`, each after its predecessor there. */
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

function hunksOf(from: List, to: List): Hunk[] {
  const [old, current] = [from.map(canonicalText), to.map(canonicalText)];
  const parts = diffArrays(old, current, { maxEditLength: MAX_EDITS });
  const whole = { start: 0, end: from.length, items: to };
  if (parts === undefined) return [whole];
  let hunks: Hunk[] = [];
  let [at, target] = [0, 0];
  for (const { added, removed, count } of parts) {
    if ((added || removed) && hunks.at(-1)?.end !== at)
      hunks.push({ start: at, end: at, items: [] });
    const hunk = hunks.at(-1);
    if (hunk && removed) hunk.end += count;
    if (hunk && added) hunk.items = [...hunk.items, ...to.slice(target, target + count)];
    if (!added) at += count;
    if (!removed) target += count;
  }
  // In a list such as [0, 0, 1], the position tells more than the value.
  const repeats = [old, current].some((texts) => new Set(texts).size < texts.length);
  const edits = hunks.reduce((sum, { start, end, items }) => sum + end - start + items.length, 0);
  const isInPlace =
    old.length === current.length &&
    old.filter((text, index) => text !== current[index]).length <= edits;
  if (repeats && isInPlace) hunks = [whole];
  return hunks.flatMap(({ start, end, items }): Hunk[] => {
    if (items.length !== end - start) return [{ start, end, items }];
    return items
      .map((item, index) => ({ start: start + index, end: start + index + 1, items: [item] }))
      .filter((one) => !isSameValue(one.items[0], from[one.start]));
  });
}

function isOneForOne({ start, end, items }: Hunk): boolean {
  return end - start === 1 && items.length === 1;
}

function isSameHunk(a: Hunk, b: Hunk): boolean {
  return a.start === b.start && a.end === b.end && isSameValue(a.items, b.items);
}

/** Whether one side inserts an item that the other inserts elsewhere, or removes. */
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
