import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { KeyIndex } from '../../../src/storage/mvcc/key-index.js';

/** A key with the generations {2,4,6t} {8,10,12t} {14,15.1,16t}, where t marks a deletion. */
function threeLives(): KeyIndex {
  const index = new KeyIndex();
  index.put('k', 2, 0);
  index.put('k', 4, 0);
  index.tombstone('k', 6, 0);
  index.put('k', 8, 0);
  index.put('k', 10, 0);
  index.tombstone('k', 12, 0);
  index.put('k', 14, 0);
  index.put('k', 15, 1);
  index.tombstone('k', 16, 0);
  return index;
}

/**
 * Compacts the whole index, `chunk` keys in each step. Returns whether any revision up to
 * `atRevision` was kept.
 */
function compact(index: KeyIndex, atRevision: number, chunk = 3): boolean {
  let anyRetained = false;
  for (let next: string | undefined = ''; next !== undefined;) {
    const step = index.compactChunk(next, atRevision, chunk);
    anyRetained ||= step.anyRetained;
    next = step.next;
  }
  return anyRetained;
}

function revisionsOf(index: KeyIndex, key: string): string[] {
  const generations = index.historyOf(key)?.generations ?? [];
  return generations.flatMap(({ revisions }) =>
    revisions.flatMap((main, i) => (i % 2 === 0 ? [`${main}.${revisions[i + 1]}`] : [])),
  );
}

describe('get', () => {
  it('returns the last change of a key at or before the given revision', () => {
    const index = threeLives();
    compact(index, 4);
    for (const at of [17, 16, 13, 12, 7, 6, 3, 2, 1, 0]) {
      expect(index.get('k', at), `at ${at}`).toBeUndefined();
    }
    const visible = (at: number): unknown => ({ ...index.get('k', at) });
    expect(visible(15)).toEqual({ main: 15, sub: 1, created: 14, version: 2 });
    expect(visible(14)).toEqual({ main: 14, sub: 0, created: 14, version: 1 });
    expect(visible(11)).toEqual({ main: 10, sub: 0, created: 8, version: 2 });
    expect(visible(10)).toEqual({ main: 10, sub: 0, created: 8, version: 2 });
    expect(visible(9)).toEqual({ main: 8, sub: 0, created: 8, version: 1 });
    expect(visible(8)).toEqual({ main: 8, sub: 0, created: 8, version: 1 });
    expect(visible(5)).toEqual({ main: 4, sub: 0, created: 2, version: 2 });
    expect(visible(4)).toEqual({ main: 4, sub: 0, created: 2, version: 2 });
  });

  it('returns undefined for a missing key', () => {
    expect(new KeyIndex().get('k', 9)).toBeUndefined();
    expect(new KeyIndex().tombstone('k', 9, 0)).toBe(false);
  });
});

describe('compact', () => {
  const cases: [at: number, kept: string | undefined, left: string[]][] = [
    [1, undefined, ['2.0', '4.0', '6.0', '8.0', '10.0', '12.0', '14.0', '15.1', '16.0']],
    [2, '2.0', ['2.0', '4.0', '6.0', '8.0', '10.0', '12.0', '14.0', '15.1', '16.0']],
    [3, '2.0', ['2.0', '4.0', '6.0', '8.0', '10.0', '12.0', '14.0', '15.1', '16.0']],
    [4, '4.0', ['4.0', '6.0', '8.0', '10.0', '12.0', '14.0', '15.1', '16.0']],
    [5, '4.0', ['4.0', '6.0', '8.0', '10.0', '12.0', '14.0', '15.1', '16.0']],
    [6, '6.0', ['6.0', '8.0', '10.0', '12.0', '14.0', '15.1', '16.0']],
    [7, undefined, ['8.0', '10.0', '12.0', '14.0', '15.1', '16.0']],
    [8, '8.0', ['8.0', '10.0', '12.0', '14.0', '15.1', '16.0']],
    [9, '8.0', ['8.0', '10.0', '12.0', '14.0', '15.1', '16.0']],
    [10, '10.0', ['10.0', '12.0', '14.0', '15.1', '16.0']],
    [11, '10.0', ['10.0', '12.0', '14.0', '15.1', '16.0']],
    [12, '12.0', ['12.0', '14.0', '15.1', '16.0']],
    [13, undefined, ['14.0', '15.1', '16.0']],
    [14, '14.0', ['14.0', '15.1', '16.0']],
    [15, '15.1', ['15.1', '16.0']],
    [16, '16.0', ['16.0']],
    [17, undefined, []],
  ];

  it.each(cases)('at %i removes only revisions that are no longer visible', (at, kept, left) => {
    const index = threeLives();
    expect(compact(index, at)).toBe(kept !== undefined);
    expect(revisionsOf(index, 'k')).toEqual(left);
    expect(index.size).toBe(left.length === 0 ? 0 : 1);
  });

  it.each(cases)(
    'at %i leaves the same revisions after any earlier compaction',
    (at, _kept, left) => {
      for (let earlier = 1; earlier < at; earlier++) {
        const index = threeLives();
        compact(index, earlier);
        compact(index, at);
        expect(revisionsOf(index, 'k')).toEqual(left);
      }
    },
  );

  it('keeps the version of a key whose older revisions were removed', () => {
    const index = new KeyIndex();
    index.put('k', 2, 0);
    index.put('k', 3, 0);
    compact(index, 3);
    expect({ ...index.get('k', 3) }).toEqual({ main: 3, sub: 0, created: 2, version: 2 });
    expect({ ...index.put('k', 4, 0) }).toEqual({ main: 4, sub: 0, created: 2, version: 3 });
  });

  it('keeps a key that was deleted and created again in the compacted revision', () => {
    const index = new KeyIndex();
    index.put('k', 2, 0);
    index.tombstone('k', 5, 0);
    index.put('k', 5, 1);
    compact(index, 5);
    expect(index.contains('k', 5, 1)).toBe(true);
    expect(index.get('k', 5)?.sub).toBe(1);
  });
});

describe('restore', () => {
  it('accepts a key with only a tombstone', () => {
    const index = new KeyIndex();
    index.restore('k', { main: 16, sub: 0, isTombstone: true, created: 0, version: 0 });
    for (let at = 16; at <= 20; at++) {
      expect(index.get('k', at)).toBeUndefined();
    }
    index.put('k', 17, 0);
    index.put('k', 18, 0);
    expect(revisionsOf(index, 'k')).toEqual(['16.0', '17.0', '18.0']);
    compact(index, 17);
    expect(revisionsOf(index, 'k')).toEqual(['17.0', '18.0']);
    expect({ ...index.get('k', 18) }).toEqual({ main: 18, sub: 0, created: 17, version: 2 });
  });

  it('takes create_revision and version from the first row of a key', () => {
    const index = new KeyIndex();
    index.restore('k', { main: 9, sub: 0, isTombstone: false, created: 4, version: 6 });
    index.restore('k', { main: 10, sub: 0, isTombstone: false, created: 4, version: 7 });
    expect({ ...index.get('k', 9) }).toEqual({ main: 9, sub: 0, created: 4, version: 6 });
    expect({ ...index.get('k', 10) }).toEqual({ main: 10, sub: 0, created: 4, version: 7 });
  });

  it('ignores a second tombstone', () => {
    const index = new KeyIndex();
    index.restore('k', { main: 9, sub: 0, isTombstone: true, created: 0, version: 0 });
    expect(
      index.restore('k', { main: 10, sub: 0, isTombstone: true, created: 0, version: 0 }),
    ).toBe(false);
    expect(revisionsOf(index, 'k')).toEqual(['9.0']);
  });
});

describe('many keys', () => {
  const keyOf = (i: number): string => String(i).padStart(6, '0');

  it('contains the same keys as a Set after random changes', () => {
    const index = new KeyIndex();
    const live = new Set<string>();
    let seed = 7;
    const random = (bound: number): number => {
      seed = (Math.imul(seed, 1103515245) + 12345) & 0x7fffffff;
      return (seed >>> 8) % bound;
    };
    let main = 1;
    for (let step = 0; step < 40_000; step++) {
      const key = keyOf(random(5000));
      main++;
      if (random(3) === 0) {
        expect(index.tombstone(key, main, 0)).toBe(live.delete(key));
      } else {
        index.put(key, main, 0);
        live.add(key);
      }
      if (step % 4000 === 3999) {
        compact(index, main - 100, 37);
        expect(index.liveKeys).toBe(live.size);
        const sorted = [...live].sort();
        expect(index.range('', undefined, main, 0).map((entry) => entry.key)).toEqual(sorted);
        for (let i = 0; i < 50; i++) {
          const [a, b] = [keyOf(random(5200)), keyOf(random(5200))];
          const expected = sorted.filter((k) => k >= a && k < b).length;
          expect(index.count(a, b, main)).toBe(expected);
          const past = main - random(100);
          expect(index.count(a, b, past)).toBe(a < b ? index.range(a, b, past, 0).length : 0);
        }
      }
    }
    for (const key of live) {
      index.tombstone(key, ++main, 0);
    }
    compact(index, main + 1, 1000);
    expect([index.size, index.liveKeys]).toEqual([0, 0]);
    index.put('again', main + 2, 0);
    expect(index.range('', undefined, main + 2, 0)).toHaveLength(1);
  });

  it('stays sorted if keys arrive in ascending or descending order', () => {
    for (const direction of [1, -1]) {
      const index = new KeyIndex();
      for (let i = 0; i < 10_000; i++) {
        index.put(keyOf(5000 + direction * (i - 5000)), i + 2, 0);
      }
      expect(index.liveKeys).toBe(10_000);
      const keys = index.range('', undefined, 20_000, 0).map((entry) => entry.key);
      expect(keys).toEqual([...keys].sort());
      expect(new Set(keys).size).toBe(10_000);
    }
  });
});

describe('tombstoneSome', () => {
  it('has the same result as deleting the keys one by one', async () => {
    const key = (n: number): string => String(n).padStart(4, '0');
    const command = fc.record({
      kind: fc.constantFrom('put', 'put', 'deleteOne', 'deleteRange', 'compact'),
      from: fc.integer({ min: 0, max: 600 }),
      count: fc.integer({ min: 1, max: 500 }),
      limit: fc.integer({ min: 1, max: 4 }),
    });
    await fc.assert(
      fc.property(fc.array(command, { maxLength: 20 }), (commands) => {
        const index = new KeyIndex();
        const single = new KeyIndex();
        let compacted = 1;
        for (const [position, { kind, from, count, limit }] of commands.entries()) {
          const main = position + 2;
          const end = key(from + count);
          if (kind === 'put') {
            for (let n = from, sub = 0; n < from + count; n += limit, sub++) {
              expect(index.put(key(n), main, sub)).toEqual(single.put(key(n), main, sub));
            }
          } else if (kind === 'deleteOne') {
            expect(index.tombstone(key(from), main, 0)).toBe(single.tombstone(key(from), main, 0));
          } else if (kind === 'compact') {
            compacted = Math.max(compacted, main - limit);
            expect(compact(index, compacted, 50)).toBe(compact(single, compacted, 50));
          } else {
            const deleted: string[] = [];
            for (let next: string | undefined = key(from); next !== undefined;) {
              const step = index.tombstoneSome(next, end, main, deleted.length);
              deleted.push(...step.keys);
              next = step.next;
            }
            const live = single.range(key(from), end, main, 0).map((entry) => entry.key);
            expect(deleted).toEqual(live);
            for (const [sub, name] of live.entries()) single.tombstone(name, main, sub);
          }
          expect(index.liveKeys).toBe(single.liveKeys);
          const at = Math.max(compacted, main - limit);
          expect(index.count(key(from), end, at)).toBe(single.count(key(from), end, at));
        }
        for (let at = compacted; at < commands.length + 2; at++) {
          expect(index.range('', undefined, at, 0)).toEqual(single.range('', undefined, at, 0));
        }
      }),
      { numRuns: 60 },
    );
  });
});
