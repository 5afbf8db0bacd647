import fc from 'fast-check';
import { expect, it } from 'vitest';
import { lowerBound, upperBound } from '../../../src/base/sorted-keys.js';
import { Inner, Leaf } from '../../../src/storage/mvcc/key-tree-nodes.js';

const text = fc.string({ unit: fc.constantFrom('\0', 'a', '\x7f', '\x80', '\xff'), maxLength: 7 });
const prefixes = fc
  .tuple(text, fc.constantFrom(1, 1, 60))
  .map(([part, times]) => part.repeat(times));
/** Enough searches to make a node build the abbreviations of its keys. */
const probes = fc.array(text, { minLength: 40, maxLength: 40 });

it('tree nodes find the same positions as a binary search, even after their keys change', () => {
  const ends = fc.uniqueArray(text, { minLength: 4, maxLength: 30 });
  const property = fc.property(prefixes, ends, probes, (prefix, suffixes, others) => {
    const keys = suffixes.map((suffix) => prefix + suffix).sort();
    const wanted = [
      ...others.flatMap((other, at) => [prefix + other, prefix.slice(0, at) + other]),
      ...keys,
    ];
    const leaf = new Leaf([...keys], [...keys]);
    const children = ['', ...keys].map(() => new Leaf([], []));
    const [first, second] = children as [Leaf<never>, Leaf<never>];
    const inner = new Inner([...keys], children);
    const changes = [
      () => [],
      () => [leaf.remove(0), inner.remove(second)],
      () => [leaf.insert(0, '', ''), inner.insertAfter(first, '', second)],
      () => [leaf.splitAt(2), inner.splitAt(2)],
      () => leaf.append(new Leaf(keys.slice(2), keys.slice(2))),
    ];
    for (const change of changes) {
      change();
      expect(
        wanted.map((key) => [leaf.positionOf(key), inner.children.indexOf(inner.childOf(key))]),
      ).toEqual(wanted.map((key) => [lowerBound(leaf.keys, key), upperBound(inner.bounds, key)]));
    }
  });
  fc.assert(property, { seed: 1, numRuns: 300 });
});
