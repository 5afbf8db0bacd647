import { describe, expect, it } from 'vitest';
import { RowClass } from '../../../src/tools/files/keys/row-classes.js';
import { UsageTree } from '../../../src/tools/read/usage/usage-tree.js';
import { scaledSeeds } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';

type Row = readonly [key: string, rowClass: RowClass, bytes: number];

function treeOf(rows: readonly Row[], prefix: string, separator: string, maxLeaves?: number) {
  const tree = new UsageTree(prefix, separator, maxLeaves);
  for (const row of rows) if (row[0].startsWith(prefix)) tree.add(...row);
  return tree;
}

function sizesOf(rows: readonly Row[], isCounted: (key: string) => boolean) {
  const sizes = { keys: 0, live: 0, history: 0 };
  for (const [, rowClass, bytes] of rows.filter(([key]) => isCounted(key))) {
    sizes[rowClass === RowClass.live ? 'live' : 'history'] += bytes;
    if (rowClass === RowClass.live) sizes.keys++;
  }
  return sizes;
}

describe('a tree of sizes', () => {
  it.each(scaledSeeds(15))('gives a level exactly or not at all, with seed %i', (seed) => {
    const random = seededRandom(seed);
    const separator = seed % 3 === 0 ? '::' : '/';
    const pieces = ['a', 'b', separator, separator, ':'];
    const textOf = (length: number) =>
      Array.from({ length }, () => pieces[random.integer(pieces.length)]).join('');
    const rows = Array.from({ length: 300 }, (): Row => {
      const rowClass = (1 + random.integer(3)) as RowClass;
      return [textOf(1 + random.integer(9)), rowClass, 1 + random.integer(1000)];
    });
    const root = textOf(random.integer(2));
    for (const maxLeaves of [undefined, 150, 60, 4]) {
      const tree = treeOf(rows, root, separator, maxLeaves);
      if (maxLeaves === undefined) expect(tree.isComplete).toBe(true);
      for (const prefix of [root, ...rows.slice(0, 20).map((_, at) => root + textOf(at % 6))]) {
        const level = tree.level(prefix);
        if (prefix === root || tree.isComplete) expect(level).toBeDefined();
        if (level === undefined) continue;
        expect(level.total).toEqual(sizesOf(rows, (key) => key.startsWith(prefix)));
        for (const { name, isDirectory, ...sizes } of level.entries) {
          const exact = sizesOf(rows, (key) => (isDirectory ? key.startsWith(name) : key === name));
          const lacking = exact.live + exact.history - sizes.live - sizes.history;
          expect(lacking).toBeGreaterThanOrEqual(0);
          expect(lacking).toBeLessThanOrEqual(level.uncountedBytes);
        }
      }
    }
  });

  it('keeps the directories when it has too many keys, and the largest key of too many', () => {
    const rows = Array.from({ length: 100 }, (_, at): Row => [`/a/b/${at}`, RowClass.live, 1]);
    rows.unshift(['/a/b/large', RowClass.live, 500]);
    const tree = treeOf(rows, '', '/', 10);
    expect(tree.level('/a/')?.entries).toMatchObject([{ name: '/a/b/', keys: 101, live: 600 }]);
    expect(tree.level('/a/b/')).toBeUndefined();
    const level = treeOf(rows, '/a/b/', '/', 10).level('/a/b/');
    expect(level?.entries[0]).toMatchObject({ name: '/a/b/large', live: 500 });
    expect(level?.total).toEqual({ keys: 101, live: 600, history: 0 });
  });
});
