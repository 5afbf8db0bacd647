import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { KeyRangeSet } from '../../src/base/key-range-set.js';
import { scaled } from '../support/scale.js';

/** Number of random permission sets that are compared with a brute-force check. */
const RUNS = scaled(20_000, 20_000);

const OPEN = '\0';
const set = (...ranges: [string, string][]) =>
  new KeyRangeSet(ranges.map(([key, rangeEnd]) => ({ key, rangeEnd })));

describe('KeyRangeSet', () => {
  it('does not cover a gap between two ranges', () => {
    const keys = set(['a', 'c'], ['x', 'z']);
    expect(keys.covers('a', 'z')).toBe(false);
    expect(keys.covers('a', 'c')).toBe(true);
    expect(keys.covers('y', 'z')).toBe(true);
    expect(keys.covers('c', '')).toBe(false);
  });

  it('joins adjacent and overlapping ranges', () => {
    expect(set(['a', 'f'], ['c', 'd'], ['f', 'z']).covers('a', 'z')).toBe(true);
    const keys = set(['a', 'd'], ['a', 'b'], ['c', 'f']);
    expect(keys.covers('a', 'f')).toBe(true);
    expect(keys.covers('a', OPEN)).toBe(false);
    expect(keys.covers('d', '')).toBe(true);
    expect(keys.covers('f', '')).toBe(false);
  });

  it('supports ranges without an end', () => {
    const keys = set([OPEN, OPEN]);
    expect(keys.covers('a', 'z')).toBe(true);
    expect(keys.covers('a', OPEN)).toBe(true);
    expect(keys.covers('ÿÿ', '')).toBe(true);
    expect(set(['b', OPEN]).covers('a', OPEN)).toBe(false);
  });

  it('treats a single key as exactly that key', () => {
    const keys = set(['k', '']);
    expect(keys.covers('k', '')).toBe(true);
    expect(keys.covers('k\0', '')).toBe(false);
    expect(keys.covers('k', 'k\0')).toBe(true);
    expect(keys.covers('k', OPEN)).toBe(false);
    expect(set(['k', ''], ['k\0', 'l']).covers('k', 'l')).toBe(true);
  });

  it('covers nothing if it is empty', () => {
    expect(set().covers('a', '')).toBe(false);
    expect(set().covers(OPEN, OPEN)).toBe(false);
    expect(set(['b', 'a']).covers('b', '')).toBe(false);
  });

  it('treats an empty range in a request as its first key', () => {
    const keys = set(['a', 'c'], ['l', 'n']);
    expect(keys.covers('m', 'a')).toBe(true);
    expect(keys.covers('m', 'm')).toBe(true);
    expect(keys.covers('n', 'm')).toBe(false);
    expect(keys.covers('d', 'b')).toBe(false);
  });

  it(`agrees with a check of every single key (${RUNS} sets)`, async () => {
    // Use all keys of one to three letters from a three-letter alphabet. These are few enough to
    // check each key.
    const letters = ['\0', 'a', 'b'];
    const keys = letters.flatMap((first) => [
      first,
      ...letters.flatMap((second) => [
        first + second,
        ...letters.map((third) => first + second + third),
      ]),
    ]);
    const end = fc.oneof(fc.constantFrom('', OPEN), fc.constantFrom(...keys));
    const range = fc.record({ key: fc.constantFrom(...keys), rangeEnd: end });
    const holds = ({ key, rangeEnd }: { key: string; rangeEnd: string }, candidate: string) =>
      rangeEnd === ''
        ? candidate === key
        : key <= candidate && (rangeEnd === OPEN || candidate < rangeEnd);
    await fc.assert(
      fc.property(fc.array(range, { maxLength: 8 }), range, (ranges, asked) => {
        const isEmpty =
          asked.rangeEnd !== '' && asked.rangeEnd !== OPEN && asked.rangeEnd <= asked.key;
        // A gap can begin only at the requested key, at the end of a range, or directly after a
        // single key. An open-ended request also needs an open-ended range.
        const candidates = [
          ...keys,
          ...keys.map((key) => `${key}\0`),
          ...(asked.rangeEnd === OPEN ? ['ÿ'.repeat(5)] : []),
        ].filter((candidate) => (isEmpty ? candidate === asked.key : holds(asked, candidate)));
        const expected = candidates.every((candidate) =>
          ranges.some((granted) => holds(granted, candidate)),
        );
        expect(new KeyRangeSet(ranges).covers(asked.key, asked.rangeEnd)).toBe(expected);
      }),
      { numRuns: RUNS },
    );
  });
});
