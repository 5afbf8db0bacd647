import { expect, it, onTestFinished, vi } from 'vitest';
import { keyHistory } from '../../../src/tools/sources/key-history.js';
import { ALL_KEYS, PAGE_BYTES } from '../../../src/tools/sources/source.js';
import type { ModelChange } from '../../support/keyspace-model.js';
import { World } from './world.js';

const keysUpTo = (count: number): string[] => Array.from({ length: count }, (_, at) => `k${at}`);
const put = (key: string, value: string): ModelChange => ({ kind: 'put', key, value, lease: 0n });

/** Reads the history of some transactions from a revision on, and counts the source's reads. */
async function historyOf(transactions: readonly ModelChange[][], from: number) {
  const world = await World.play(transactions.map((changes) => ({ changes })));
  const source = await world.source();
  onTestFinished(async () => {
    await source.close();
    await world.close();
  });
  const reads = [vi.spyOn(source, 'page'), vi.spyOn(source, 'lookUp')];
  const batches = [];
  for await (const batch of keyHistory(source, { range: ALL_KEYS, from }, await source.revisions()))
    batches.push(batch);
  return { batches, reads: reads.reduce((sum, { mock }) => sum + mock.calls.length, 0) };
}

it('looks up the earlier values of many changes at once, beside those that it has just seen', async () => {
  const keys = keysUpTo(900);
  const round = (name: string) => keys.map((key) => put(key, `${name} ${key}`));
  const mixed = keys.flatMap((key) => [put(key, `3 ${key}`), put(`new ${key}`, '')]);
  const { batches, reads } = await historyOf(
    [round('1'), round('2').filter((_, at) => at % 2 === 0), mixed],
    3,
  );
  expect(batches.flat().map(({ previous }) => previous?.value.toString())).toEqual([
    ...keys.filter((_, at) => at % 2 === 0).map((key) => `1 ${key}`),
    ...keys.flatMap((key, at) => [`${at % 2 === 0 ? 2 : 1} ${key}`, undefined]),
  ]);
  expect(reads).toBeLessThan(10);
});

it('needs no lookup for the versions of a key that is written again and again', async () => {
  const versions = keysUpTo(50).map((value) => [put('hot', value)]);
  const { batches, reads } = await historyOf(versions, 2);
  expect(batches.flat().at(-1)?.previous?.value.toString()).toBe('k48');
  expect(reads).toBe(0);
});

it('divides one deletion of many large values into batches of a few megabytes', async () => {
  const [keys, value] = [keysUpTo(64), 'x'.repeat(PAGE_BYTES / 16)];
  const deletion = keys.map((key): ModelChange => ({ kind: 'delete', key }));
  const { batches } = await historyOf([keys.map((key) => put(key, value)), deletion], 3);
  expect(batches.flat().map(({ previous }) => previous?.key.toString())).toEqual(keys);
  expect(Math.max(...batches.map(({ length }) => length))).toBeLessThanOrEqual(32);
});
