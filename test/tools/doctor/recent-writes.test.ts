import { expect, it } from 'vitest';
import { recentWrites } from '../../../src/tools/doctor/collect/recent-writes.js';
import type { ChangesRequest } from '../../../src/tools/sources/source.js';

it.each([
  [30_000, [10]],
  [10, [10, 100, 1000]],
])('after a deletion of %i keys, the sample reads %j revisions', async (length, expected) => {
  const asked: number[] = [];
  const source = {
    revisions: async () => ({ current: 5000, compacted: 0 }),
    async *changes({ from = 0, to = 0 }: ChangesRequest) {
      asked.push(to - from + 1);
      const rest = { value: Buffer.alloc(0), createRevision: 0, version: 0, lease: 0n };
      yield Array.from({ length }, (_, at) => ({
        isDelete: true,
        keyValue: { ...rest, key: Buffer.from(`/a/${at}`), modRevision: to },
      }));
    },
  };
  await recentWrites(source, undefined);
  expect(asked).toEqual(expected);
});
