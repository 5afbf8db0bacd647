import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { bulkWrite, type ConditionalWrite, type WriteResult } from '../../src/client/bulk-write.js';
import { etcdError } from '../../src/protocol/proto/errors.js';
import type { TxnRequest } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { anyHistory, anyKey, World } from '../tools/sources/world.js';

const latin1 = (text: string): Buffer => Buffer.from(text, 'latin1');

const anyWrite = fc.record({
  key: anyKey.map(latin1),
  content: fc.option(
    fc.record({
      value: fc.constantFrom('', '1', '3').map(latin1),
      lease: fc.constantFrom(0n, 7n, 8n),
    }),
    { nil: undefined },
  ),
  notAfter: fc.option(fc.nat({ max: 40 }), { nil: undefined }),
});

async function outcomesOf(
  world: World,
  writes: readonly ConditionalWrite[],
  options: { dropsLostLeases?: boolean; kv?: Pick<World['kv'], 'txn'> } = {},
): Promise<WriteResult[]> {
  const results: WriteResult[] = [];
  for await (const outcomes of bulkWrite([writes], {
    kv: world.kv,
    lease: world.lease,
    ...options,
  })) {
    for (const { write, result } of outcomes) {
      expect(write).toBe(writes[results.length]);
      results.push(result);
    }
  }
  return results;
}

it('writes the keys that differ, except keys that were changed after the given revision', async () => {
  await fc.assert(
    fc.property(
      anyHistory,
      fc.uniqueArray(anyWrite, { selector: ({ key }) => key.toString('latin1') }),
      fc.boolean(),
      async (steps, writes, dropsLostLeases) => {
        const world = await World.play(steps);
        const state = new Map(
          [...world.model.live].map(([key, { value, lease, modRevision }]) => [
            key,
            { text: `${value} ${lease}`, modRevision },
          ]),
        );
        const expected = writes.map(({ key, content, notAfter }): WriteResult => {
          const name = key.toString('latin1');
          const isLost = content?.lease === 8n;
          if (isLost && !dropsLostLeases) return 'no-lease';
          const text = content && `${content.value} ${isLost ? 0n : content.lease}`;
          const now = state.get(name);
          if (text === now?.text) return 'unchanged';
          if (notAfter !== undefined && (now?.modRevision ?? 0) > notAfter) return 'newer';
          if (text === undefined) state.delete(name);
          else state.set(name, { text, modRevision: world.revision + 1 });
          return 'written';
        });
        expect(await outcomesOf(world, writes, { dropsLostLeases })).toEqual(expected);
        const texts = [...(await world.live())].map(
          ([key, { value, lease }]) => [key, `${value} ${lease}`] as const,
        );
        expect(new Map(texts)).toEqual(new Map([...state].map(([key, { text }]) => [key, text])));
        await world.close();
      },
    ),
    { seed: 7, numRuns: 100 },
  );
});

it('writes a key twice, in the given order, if it is given twice', async () => {
  const world = await World.play([]);
  const write = (text: string) => ({
    key: latin1('a'),
    content: { value: latin1(text), lease: 0n },
    notAfter: undefined,
  });
  expect(await outcomesOf(world, [write('1'), write('2')])).toEqual(['written', 'written']);
  expect((await world.live()).get('a')).toMatchObject({ value: latin1('2'), version: 2 });
  await world.close();
});

it('fits its transactions to the limits of the server', async () => {
  const world = await World.play([]);
  const sizes: number[] = [];
  const txn = async (request: Partial<TxnRequest>) => {
    const writes = request.success?.length ?? 0;
    if (writes > 20) throw etcdError('TooManyOps');
    sizes.push(writes);
    return world.kv.txn(request);
  };
  const writes = Array.from({ length: 200 }, (_, index) => ({
    key: latin1(`key ${index}`),
    content: { value: latin1('x'), lease: 0n },
    notAfter: 0,
  }));
  const results = await outcomesOf(world, writes, { kv: { txn } });
  expect(results).toEqual(writes.map(() => 'written'));
  expect((await world.live()).size).toBe(200);
  expect(Math.max(...sizes)).toBeLessThanOrEqual(20);
  await world.close();
});

it('writes large values one at a time, and finds them unchanged on a second run', async () => {
  const world = await World.play([]);
  const sizes: number[] = [];
  const txn = (request: Partial<TxnRequest>) => {
    sizes.push(request.success?.length ?? 0);
    return world.kv.txn(request);
  };
  const writes = ['a', 'b'].map((name) => ({
    key: latin1(name),
    content: { value: Buffer.alloc(1_000_000, name), lease: 0n },
    notAfter: 1,
  }));
  expect(await outcomesOf(world, writes, { kv: { txn } })).toEqual(['written', 'written']);
  expect(sizes).toEqual([1, 1]);
  expect(await outcomesOf(world, writes)).toEqual(['unchanged', 'unchanged']);
  await world.close();
});

it('shows a put to a server that checks its quota only for puts that are not nested', async () => {
  const world = await World.play([]);
  const txn = async (request: Partial<TxnRequest>) => {
    const operations = [...(request.success ?? []), ...(request.failure ?? [])];
    if (operations.some((each) => each.request?.$case === 'requestPut')) throw etcdError('NoSpace');
    return world.kv.txn(request);
  };
  const deletion = { key: latin1('a'), content: undefined, notAfter: undefined };
  const put = { ...deletion, content: { value: latin1('x'), lease: 0n } };
  await expect(outcomesOf(world, [put], { kv: { txn } })).rejects.toThrow('space exceeded');
  expect(await outcomesOf(world, [deletion], { kv: { txn } })).toEqual(['unchanged']);
  await world.close();
});
