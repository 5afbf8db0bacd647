import fc from 'fast-check';
import { expect, it } from 'vitest';
import { KeyIndex } from '../../../src/storage/mvcc/key-index.js';
import { KeyPrefetch } from '../../../src/storage/mvcc/key-prefetch.js';
import { Inner, Leaf } from '../../../src/storage/mvcc/key-tree-nodes.js';

const keyOf = (number: number) => `key/${String(number).padStart(4, '0')}`;

/** Returns a leaf that was searched often enough to build its abbreviated keys (see KeySearch). */
function searchedLeaf(keys: string[]): Leaf<number> {
  const leaf = new Leaf(keys, [...keys.keys()]);
  for (let count = 0; count < 100; count++) leaf.positionOf('');
  return leaf;
}

it('finds the leaf and the position of each existing key', () => {
  const keys = Array.from({ length: 90 }, (_, number) => keyOf(7 * number));
  const leaves = [searchedLeaf(keys.slice(0, 37)), searchedLeaf(keys.slice(37))];
  const prefetch = new KeyPrefetch<number>();
  prefetch.load(new Inner([keys[37] as string], leaves), [...keys, keyOf(1)], (value) => value);
  for (const [number, key] of keys.entries()) {
    expect(prefetch.take('another key')).toBe(false);
    expect(prefetch.take(key)).toBe(true);
    expect(prefetch.leaf).toBe(leaves[number < 37 ? 0 : 1]);
    expect(prefetch.position).toBe(number < 37 ? number : number - 37);
  }
  expect(prefetch.take(keyOf(1))).toBe(false);
});

it('changes no result, even if the tree changes between the prefetch and the puts', () => {
  const number = fc.nat(399);
  const round = fc.record({
    puts: fc.array(number, { maxLength: 32, size: 'max' }),
    deletions: fc.array(fc.tuple(number, fc.nat(70)), { maxLength: 4 }),
    compacts: fc.boolean(),
  });
  const property = fc.property(fc.array(round, { maxLength: 8 }), (rounds) => {
    const [plain, prefetched] = [false, true].map((prefetches) => {
      const index = new KeyIndex();
      const versions: number[] = [];
      let revision = 1;
      for (let key = 0; key < 400; key++) index.put(keyOf(key), ++revision, 0);
      for (const { puts, deletions, compacts } of rounds) {
        // These reads make the leaves build their abbreviations.
        for (let read = 0; read < 1600; read++) index.get(keyOf(read % 400), revision);
        if (prefetches) index.prefetch(puts.map(keyOf));
        for (const [first, count] of deletions) {
          index.tombstoneSome(keyOf(first), keyOf(first + count), ++revision, 0);
        }
        if (compacts) index.compactChunk('', ++revision, 1000);
        for (const key of puts) versions.push(index.put(keyOf(key), ++revision, 0).version);
      }
      return { versions, live: index.liveKeys, keys: index.range('', undefined, revision, 0) };
    });
    expect(prefetched).toEqual(plain);
  });
  fc.assert(property, { seed: 1, numRuns: 150 });
});

it('does not use a leaf that a compaction has merged into its neighbour', () => {
  const index = new KeyIndex();
  let revision = 1;
  // The first leaf gets 64 keys, and the second leaf gets the last key.
  for (let key = 0; key <= 64; key++) index.put(keyOf(key), ++revision, 0);
  for (let key = 0; key < 60; key++) index.tombstone(keyOf(key), ++revision, 0);
  index.prefetch([keyOf(64)]);
  index.compactChunk('', ++revision, 1000);
  index.put(keyOf(64), ++revision, 0);
  expect(index.range(keyOf(64), undefined, revision, 0)).toMatchObject([{ version: 2 }]);
});
