import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { mergeFile } from '../../../../src/tools/decoding/merge/merge-text.js';
import { SEED } from '../../../support/scale.js';

const RUNS = { seed: SEED, numRuns: 200 };
const corefile = (cache: number, forward: string): string =>
  `.:53 {\n    forward . ${forward}\n    errors\n    health\n    ready\n    cache ${cache}\n}\n`;

it('merges two edits of a Corefile that are four lines apart', () => {
  expect(mergeFile([corefile(30, 'a'), corefile(30, 'b'), corefile(5, 'b')])).toEqual({
    value: corefile(5, 'a'),
    conflicts: [],
  });
});

it.each([
  ['the same line', 'a\nb\nc\nd\n', 'a\nb\nc\nD\n', 'new\na\nb\nc\nX\n', 'new\na\nb\nc\nd\n', 5],
  ['neighbours', 'a\nb\n', 'A\nb\n', 'A\nB\n', 'a\nb\n', 1],
  ['a line after the last, unended one', 'a\nb', 'a\nB', 'a\nB\nc', 'a\nb', 2],
])('names the line of a conflict: %s', (_, before, after, now, value, line) => {
  expect(mergeFile([before, after, now])).toEqual({ value, conflicts: [`line ${line}`] });
});

it('merges the comments of YAML, but never into a text that is no longer YAML', () => {
  const yaml = (comment: string, c: number) => `a: 1 # ${comment}\nb: 1\nc: ${c}\n`;
  expect(mergeFile([yaml('one', 1), yaml('two', 1), yaml('two', 2)])?.value).toBe(yaml('one', 2));
  expect(mergeFile(['b: 1\nc: 1\n', 'a: &x 1\nb: 1\nc: 1\n', 'a: &x 1\nb: 1\nc: *x\n'])).toBe(
    undefined,
  );
});

it('keeps every later edit that an unchanged line separates from the change', async () => {
  const place = fc.record({
    owner: fc.constantFrom('change', 'later', 'nobody'),
    counts: fc.tuple(fc.nat(2), fc.nat(2)),
  });
  await fc.assert(
    fc.property(fc.array(place, { minLength: 2, maxLength: 8 }), (places) => {
      const text = (...applied: string[]): string =>
        places
          .map(({ owner, counts }, at) => {
            const side = Number(applied.includes(owner));
            const lines = Array.from(
              { length: counts[side] ?? 0 },
              (_, n) => `${at} ${side} ${n}\r\n`,
            );
            return `${lines.join('')}end ${at}\r\n`;
          })
          .join('');
      expect(mergeFile([text(), text('change'), text('change', 'later')])).toEqual({
        value: text('later'),
        conflicts: [],
      });
    }),
    RUNS,
  );
});
