import fc from 'fast-check';
import { expect, it } from 'vitest';
import { MemoryFs } from '../../../src/base/platform/files/memory-fs.js';
import type { KeyRow } from '../../../src/tools/files/keys/key-row.js';
import { KeyRowIndex } from '../../../src/tools/files/keys/key-row-index.js';
import { ALL_KEYS, keyPages, prefixRange } from '../../../src/tools/sources/source.js';
import { anyHistory, World } from './world.js';

const latin1 = (bytes: Buffer): string => bytes.toString('latin1');

it('reads the same keys, counts and changes as the model, for any history', async () => {
  await fc.assert(
    fc.asyncProperty(
      anyHistory,
      fc.constantFrom('', 'p', 'p/', 'p/\u00ff', '\u00ff'),
      fc.nat(),
      fc.integer({ min: 1, max: 4 }),
      fc.boolean(),
      async (steps, prefix, pick, firstPage, keysOnly) => {
        const world = await World.play(steps);
        const source = await world.source();
        const { oldest, revision: current } = world;
        expect(await source.revisions()).toEqual({
          current,
          compacted: Math.max(0, world.model.compactRevision),
        });
        const revision = oldest + (pick % (current - oldest + 1));
        const range = prefixRange(Buffer.from(prefix, 'latin1'));
        const found = [];
        for await (const page of keyPages(source, { range, revision, firstPage, keysOnly })) {
          expect(page.revision).toBe(revision);
          found.push(...page.keyValues);
        }
        const expected = [...(world.states.get(revision) ?? [])]
          .filter(([key]) => key.startsWith(prefix))
          .sort(([a], [b]) => (a < b ? -1 : 1))
          .map(([, keyValue]) => (keysOnly ? { ...keyValue, value: Buffer.alloc(0) } : keyValue));
        expect(found).toEqual(expected);
        expect(await source.count(range, revision)).toBe(expected.length);

        const changes = [];
        for await (const batch of source.changes({ range, to: revision })) {
          for (const { isDelete, keyValue } of batch) {
            changes.push([keyValue.modRevision, latin1(keyValue.key), isDelete || keyValue]);
          }
        }
        const first = Math.max(1, world.model.compactRevision + 1);
        const events = [...world.events].filter(([main]) => main >= first && main <= revision);
        expect(changes).toEqual(
          events.flatMap(([main, list]) =>
            list
              .filter(({ key }) => key.startsWith(prefix))
              .map(({ key, keyValue }) => [main, key, keyValue ?? true]),
          ),
        );
        await source.close();
        await world.close();
      },
    ),
    { numRuns: 40 },
  );
});

it('refuses revisions that are compacted or in the future', async () => {
  const put = (key: string) => ({
    changes: [{ kind: 'put', key, value: '', lease: 0n } as const],
  });
  const world = await World.play([put('a'), put('b'), put('c'), { kept: 1 }]);
  const source = await world.source();
  const page = { range: ALL_KEYS, limit: 1 };
  await expect(source.page({ ...page, revision: 2 })).rejects.toMatchObject({
    reason: 'Compacted',
  });
  await expect(source.page({ ...page, revision: 9 })).rejects.toMatchObject({
    reason: 'FutureRev',
  });
  await expect(source.changes({ range: ALL_KEYS, from: 3 }).next()).rejects.toMatchObject({
    reason: 'Compacted',
  });
  await source.close();
  await world.close();
});

it('stores an index in a file if it does not fit into memory', async () => {
  const fs = new MemoryFs();
  await fs.makeDirectory('/temporary');
  const rowOf = (index: number): KeyRow => ({
    key: `key ${String((index * 7919) % 3000).padStart(4, '0')}`,
    createRevision: 2,
    modRevision: index + 2,
    sub: index % 3,
    version: 1,
    lease: BigInt(index),
    valueHash: '\u00ff'.repeat(32),
    valueBytes: index,
    isDeleted: index % 5 === 0,
  });
  const index = new KeyRowIndex(fs, '/temporary', 1000 * 400);
  let early = 0;
  async function* batches() {
    for (let at = 0; at < 9000; at += 500) {
      yield Array.from({ length: 500 }, (_, index) => rowOf(at + index));
    }
    for await (const _row of index.from('')) early++;
  }
  await index.fill(batches());
  // Most rows can be read while the index is still being filled.
  expect(early).toBeGreaterThan(7000);
  expect(await fs.readDirectory('/temporary')).toEqual(['runs']);
  const all = Array.from({ length: 9000 }, (_, at) => rowOf(at)).sort(
    (a, b) => (a.key < b.key ? -1 : Number(a.key > b.key)) || a.modRevision - b.modRevision,
  );
  for (const start of ['', 'key 0000', 'key 1500', 'key 2999', 'z']) {
    const found: KeyRow[] = [];
    for await (const row of index.from(start)) found.push(row);
    expect(found).toEqual(all.filter(({ key }) => key >= start));
  }
  await index.close();
  expect(await fs.readDirectory('/temporary')).toEqual([]);
});
