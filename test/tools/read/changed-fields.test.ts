import { isDeepStrictEqual } from 'node:util';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { PlainValue } from '../../../src/base/plain-value.js';
import { changedFields, type FieldDifference } from '../../../src/tools/read/changed-fields.js';
import { SEED } from '../../support/scale.js';

type List = readonly PlainValue[];

const RUNS = { seed: SEED, numRuns: 1000 };
const word = fc.constantFrom(...'abcdefgh');
const slot = fc.option(fc.nat(6));
const rule = fc.record({ verb: word, uses: fc.array(word, { maxLength: 3 }) });

/** Makes a list, and a second one from it by some insertions, removals, replacements and moves. */
function editedLists(item: fc.Arbitrary<PlainValue>): fc.Arbitrary<[List, List]> {
  const kind = fc.constantFrom('insert', 'remove', 'replace', 'move');
  const edits = fc.array(fc.tuple(kind, fc.nat(8), fc.nat(8), item), { maxLength: 4 });
  return fc.tuple(fc.array(item, { maxLength: 8 }), edits).map(([before, all]) => {
    const after = [...before];
    for (const [how, at, to, value] of all) {
      if (how === 'move') after.splice(to, 0, ...after.splice(at, 1));
      else after.splice(at, how === 'insert' ? 0 : 1, ...(how === 'remove' ? [] : [value]));
    }
    return [before, after];
  });
}

const anyLists = fc.oneof(...[word, slot, rule, fc.oneof(word, slot, rule)].map(editedLists));

/** Splits a path into its steps, each as its name or index before the change and after it. */
function stepsOf(path: string): [string, string][] {
  return [...path.matchAll(/\[(\d+)(?:->(\d+))?\]|\.([a-z]+)|(.)/g)].map(
    ([, index, moved, name = '', unknown]) => {
      expect(unknown, path).toBeUndefined();
      return [index ?? name, moved ?? index ?? name];
    },
  );
}

function lookUp(value: unknown, steps: readonly string[]): unknown {
  return steps.reduce((inner, step) => (inner as Record<string, unknown>)?.[step], value);
}

/** Does what the lines say: replaces values, removes items, and then inserts items. */
function applied(before: List, fields: readonly FieldDifference[]): List {
  const result: List = JSON.parse(JSON.stringify(before));
  const edits = fields.map(({ path, ...values }) => {
    const steps = stepsOf(path).map(([old]) => old);
    const parent = lookUp(result, steps.slice(0, -1)) as unknown[];
    return { ...values, parent, at: steps.at(-1) as unknown as number };
  });
  const ascending = edits.toSorted((a, b) => (Number(a.at) || 0) - (Number(b.at) || 0));
  for (const { parent, at, before, after } of edits)
    if (before !== undefined && after !== undefined) parent[at] = after;
  for (const { parent, at, after } of ascending.toReversed())
    if (after === undefined) parent.splice(at, 1);
  for (const { parent, at, before, after } of ascending)
    if (before === undefined) parent.splice(at, 0, after);
  return result;
}

it('reports changes that turn the old list into the new one', async () => {
  await fc.assert(
    fc.property(anyLists, ([before, after]) => {
      expect(applied(before, [...changedFields(before, after)])).toEqual(after);
    }),
    RUNS,
  );
});

it('names each value where it is, and calls an item removed only if it or its place is gone', async () => {
  await fc.assert(
    fc.property(anyLists, (lists) => {
      for (const { path, before, after } of changedFields(...lists)) {
        const [old, current] = [0, 1].map((side) =>
          stepsOf(path).map((step) => step[side] as string),
        ) as [string[], string[]];
        if (before !== undefined) expect(lookUp(lists[0], old), path).toEqual(before);
        if (after !== undefined) expect(lookUp(lists[1], current), path).toEqual(after);
        if (after !== undefined || lookUp(lists[1], current) === undefined) continue;
        const copies = (list: unknown): number =>
          (list as List).filter((item) => isDeepStrictEqual(item, before)).length;
        expect(copies(lookUp(lists[1], current.slice(0, -1))), path).toBeLessThan(
          copies(lookUp(lists[0], old.slice(0, -1))),
        );
      }
    }),
    RUNS,
  );
});

it('compares a table of slots slot by slot', async () => {
  const tables = editedLists(slot).filter(([before, after]) => before.length === after.length);
  await fc.assert(
    fc.property(tables, ([before, after]) => {
      const slots = before.map((old, at) => ({ path: `[${at}]`, before: old, after: after[at] }));
      expect([...changedFields(before, after)]).toEqual(
        slots.filter((each) => each.before !== each.after),
      );
    }),
    RUNS,
  );
});

it('reports one inserted or removed item as one change', async () => {
  const lists = fc.array(fc.oneof(word, slot, rule), { minLength: 1 });
  await fc.assert(
    fc.property(lists, fc.nat(), (longer, at) => {
      const shorter = longer.toSpliced(at % longer.length, 1);
      expect([...changedFields(longer, shorter)]).toMatchObject([{ after: undefined }]);
      expect([...changedFields(shorter, longer)]).toMatchObject([{ before: undefined }]);
    }),
    RUNS,
  );
});
