import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { parse, stringify } from 'yaml';
import { mergeText } from '../../../../src/tools/decoding/merge/merge-text.js';
import { mapVersions } from '../../../../src/tools/decoding/merge/merge-values.js';
import { SEED } from '../../../support/scale.js';

const RUNS = { seed: SEED, numRuns: 40 };

it.each([
  [
    'numbers as written',
    '{"a":9007199254740993,"b":1}',
    '{"a":9007199254740992,"b":1}',
    '{ "a": 9007199254740992, "b": 1.10, "c": 1e400 }\n',
    '{ "a": 9007199254740993, "b": 1.10, "c": 1e400 }\n',
  ],
  [
    'comments',
    'a: 1.10\nb: 1\n',
    'a: 1.1\nb: 1\n',
    '# top\na:   1.1 # why\n\n# on b\nb: 2\n',
    '# top\na:   1.10 # why\n\n# on b\nb: 2\n',
  ],
  [
    'a removed field with its comments',
    'a: 1\n# on b\nb: 1 # b\nc: 1',
    'a: 1\nc: 1',
    'a: 1\nc: 2',
    'a: 1\n# on b\nb: 1 # b\nc: 2',
  ],
  [
    'a comment that stayed',
    'a: 1\n# on b\nb: 1\nc: 1',
    'a: 1\n# on b\nc: 1',
    'a: 1\n# on b\nc: 2',
    'a: 1\n# on b\nb: 1\nc: 2',
  ],
  ['a comment above an added field', 'a: 1', 'a: 1\nb: 1', 'a: 2\n# later\nb: 1', 'a: 2\n# later'],
  [
    'another indentation',
    'a:\n  t: |\n    x\n\n    y\n  b: 1\n',
    'a:\n  b: 1\n',
    '\ufeffa:\r\n    b: 2\r\n',
    '\ufeffa:\r\n    t: |\r\n      x\r\n\r\n      y\r\n    b: 2\r\n',
  ],
  [
    'anchors and tags',
    'a: &x 1\nb: *x\nc: !env A',
    'a: &x 2\nb: *x\nc: A',
    'a: &x 2\nb: *x\nc: A\nd:',
    'a: &x 1\nb: *x\nc: !env A\nd:',
  ],
  ['an empty value', 'a:\nb: 1\nc: 1', 'a: 1\nb:\nc: 1', 'a: 1\nb:\nc: 2', 'a:\nb: 1\nc: 2'],
  ['quotes that change the type', 'a: "no"', 'a: no', 'a: no\nb: 1', 'a: "no"\nb: 1'],
  [
    'several documents',
    'a: 1\n---\na: 1\n',
    'a: 1\n---\na: 2\n',
    'a: 3\n---\na: 2\n',
    'a: 3\n---\na: 1\n',
  ],
  ['YAML that became JSON', 'a: {b: x}', 'a: {}', '{"a": {}, "c": 1}', '{"a": {"b": "x"}, "c": 1}'],
  [
    'named items that moved',
    '[{name: a, v: 1}, {name: b}]',
    '[{name: a, v: 2}, {name: b}]',
    '[{name: b}, {name: a, v: 2, w: 1}]',
    '[{name: b}, {name: a, v: 1, w: 1}]',
  ],
  ['an added item', '[a]', '[a, b]', '[z, a, b, c]', '[z, a, c]'],
  ['a removed item', '[a, b]', '[a]', '[a, c]', '[a, b, c]'],
  ['repeated items', '[0, 0, 0]', '[1, 0, 0]', '[1, 0, 5]', '[0, 0, 5]'],
  ['shifted items', '[a,x,b,y,c,d]', '[a,x,b,x,c,d]', '[z,a,x,b,x,c]', '[z,a,x,b,y,c]'],
  [
    'one item without a name',
    '[{a: 1, b: 1}]',
    '[{a: 2, b: 1}]',
    '[{a: 2, b: 2}]',
    '[{a: 1, b: 2}]',
  ],
  ['a field named __proto__', '{"__proto__":1}', '{}', '{"a":1}', '{"__proto__":1,"a":1}'],
])('takes back only the change: %s', (_, before, after, now, value) => {
  expect(mergeText([before, after, now])).toEqual({ value, conflicts: [] });
});

it.each([
  ['a.b', 'a: {b: 1}', 'a: {b: 2}', 'a: {b: 3}'],
  ['a', 'a: 1', 'a: 2', 'b: 2'],
  ['a', 'b: 1', 'a: {x: 1}', 'a: {x: 1, y: 2}'],
  ['[id=7].v', '[{id: 7, v: 1}]', '[{id: 7, v: 2}]', '[{id: 7, v: 3}]'],
  ['a', 'a: [{name: x}]', 'a: [{name: y}]', 'a: [{name: z}]'],
  ['a', 'a: [x, y]', 'a: [y]', 'a: [y, x]'],
  ['a', 'a: [x, y, z]', 'a: [y, z, x]', 'a: [y, z]'],
])('finds the conflict in %s: %s, %s, %s', (path, before, after, now) => {
  expect(mergeText([before, after, now])?.conflicts).toEqual([path]);
});

it.each([
  ['one', 'two', 'three'],
  ['{"a":1}', '{"a":2}', '{"a":2'],
  ['{"a":1}', '{"a":2}', '{"a":2,"a":3}'],
  ['a: 1 # one', 'a: 1 # two', 'a: 2 # two'],
  ['b: 1', 'a: &x 1\nb: 1', 'a: &x 1\nb: *x'],
  ['[1]', '[2]', `${'['.repeat(300)}${']'.repeat(300)}`],
])('does not merge %j and %j', (before, after, now) => {
  expect(mergeText([before, after, now])).toBeUndefined();
});

describe.each<[string, (value: unknown) => string]>([
  ['compact JSON', (value) => JSON.stringify(value)],
  ['JSON with tabs', (value) => JSON.stringify(value, null, '\t')],
  ['YAML', (value) => stringify(value, { aliasDuplicateObjects: false })],
  [
    'YAML as Kubernetes writes it',
    (value) => stringify(value, { aliasDuplicateObjects: false, indentSeq: false }),
  ],
])('in %s', (_, write) => {
  const leaf = fc.oneof(
    fc.jsonValue({ maxDepth: 2 }),
    fc.constantFrom(undefined, 'a\nb\n', [], {}, [1, 1, 2], [2, 1]),
  );
  const field = fc.record({
    old: leaf,
    changed: leaf,
    by: fc.constantFrom('bad', 'good', 'nobody'),
  });

  it('the result is what the later changes alone would have made', async () => {
    await fc.assert(
      fc.property(fc.array(fc.array(field, { maxLength: 3 }), { maxLength: 3 }), (groups) => {
        const textOf = (writers: readonly string[]): string => {
          const items = groups.map((fields, index) => ({
            ...Object.fromEntries(
              fields.map(({ old, changed, by }, at) => [
                `f${at}`,
                writers.includes(by) ? changed : old,
              ]),
            ),
            name: `item${index}`,
          }));
          return write({ isBad: writers.includes('bad'), nested: { items } });
        };
        const merged = mergeText(mapVersions([[], ['bad'], ['bad', 'good']], textOf));
        expect(merged?.conflicts).toEqual([]);
        expect(parse(merged?.value ?? '')).toEqual(parse(textOf(['good'])));
        expect(merged?.value.length).toBe(textOf(['good']).length);
      }),
      RUNS,
    );
  });
});
