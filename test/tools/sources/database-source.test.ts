import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { ALL_KEYS, keyPages, prefixRange } from '../../../src/tools/sources/source.js';
import { anyHistory, World } from './world.js';

const latin1 = (bytes: Buffer): string => bytes.toString('latin1');

it('reads the same keys, counts and changes as the model, for any history', async () => {
  await fc.assert(
    fc.property(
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
