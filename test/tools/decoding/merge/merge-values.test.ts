import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { mergeText } from '../../../../src/tools/decoding/merge/merge-text.js';
import { mapVersions, mergeValues } from '../../../../src/tools/decoding/merge/merge-values.js';
import { SEED } from '../../../support/scale.js';

it('never moves a later change of a slot to another slot', async () => {
  const slot = fc.option(fc.nat(9));
  const [table, place] = [fc.array(slot, { minLength: 6, maxLength: 6 }), fc.nat(5)];
  // Renumbering the slots looks like a removal in one place and an insertion in another.
  const renumbering = fc.tuple(place, place, slot);
  await fc.assert(
    fc.property(table, renumbering, place, slot, (before, [from, to, added], at, value) => {
      const after = before.toSpliced(from, 1).toSpliced(to, 0, added);
      const now = after.with(at, value);
      const merged = mergeValues([before, after, now]);
      if (merged.conflicts.length > 0) return;
      const isKept = value !== after[at];
      expect(merged.value).toEqual(isKept ? before.with(at, value) : before);
      if (isKept) expect([after[at], value]).toContain(before[at]);
    }),
    { seed: SEED, numRuns: 2000 },
  );
});

it.each([
  ['[0,1,2,3,4,5,null,null]', '[0,null,1,2,3,4,null,null]', '[0,null,1,9,3,4,null,null]'],
  ['[0,1,2,3,4,5]', '[0,null,1,2,3,4]', '[0,null,1,9,3,4]'],
  ['["a","b","c","a","b"]', '["b","c","a","b","d"]', '["b","x","a","b","d"]'],
])('finds a conflict in a slot that was renumbered and then changed: %s', (...texts) => {
  expect(mergeValues(mapVersions(texts, JSON.parse)).conflicts).toEqual(['']);
  expect(mergeText(texts)?.conflicts).toEqual(['']);
});

it.each([
  ['another slot', [0, 1, 2, null, null], [0, null, 1, null, 7], [0, 1, 2, null, 7]],
  [
    'an appended number',
    [0, 1, 2, null, null],
    [0, null, 1, null, null, 7],
    [0, 1, 2, null, null, 7],
  ],
])('takes a renumbering back, and keeps %s', (_, before, now, value) => {
  expect(mergeValues([before, [0, null, 1, null, null], now])).toEqual({ value, conflicts: [] });
});

it('names a conflict in an item that has moved by both of its indexes', () => {
  const merged = mergeValues([
    ['y', 'x', { v: 1 }],
    ['y', 'x', { v: 2 }],
    ['x', { v: 3 }],
  ]);
  expect(merged.conflicts).toEqual(['[2->1].v']);
});
