import { describe, expect, it } from 'vitest';
import { keyBytes, keyText } from '../../../src/base/bytes.js';
import { prefixEnd } from '../../../src/base/key-range.js';
import { boundsOf } from '../../../src/base/range-bounds.js';
import { firstIndex } from '../../../src/base/sorted-keys.js';
import { etcdError } from '../../../src/protocol/proto/errors.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { ALL_OBJECTS } from '../../../src/tools/decoding/object-selector.js';
import type { CountingSource } from '../../../src/tools/sources/abilities.js';
import { RangeProbe } from '../../../src/tools/sources/range-probe.js';
import { findRegistryPrefix, selectKeys } from '../../../src/tools/sources/selected-objects.js';
import { keyPages, type PageRequest, prefixRange } from '../../../src/tools/sources/source.js';
import { seededRandom } from '../../support/seeded-random.js';

const KEYS = 60_000;

/** Answers as etcd does, and counts the keys that etcd would visit. */
function clusterOf(names: readonly string[]) {
  const keys = [...new Set(names)].sort();
  const cost = { visits: 0, requests: 0 };
  const countedPage = async ({ range, limit }: PageRequest) => {
    const { start, end } = boundsOf(range);
    const from = firstIndex(keys, (key) => key >= start);
    const count = firstIndex(keys, (key) => end !== undefined && key >= end) - from;
    const found = keys.slice(from, from + Math.min(limit, count));
    cost.visits += count;
    cost.requests++;
    return {
      revision: 1,
      count,
      keyValues: found.map((key) => KeyValue.create({ key: keyBytes(key) })),
      rest: count > limit ? { ...range, key: keyBytes(`${found.at(-1)}\0`) } : undefined,
    };
  };
  return { keys, cost, source: { page: countedPage, countedPage } as unknown as CountingSource };
}

function names(nameOf: (id: string, index: number) => string, alphabet: string): string[] {
  const random = seededRandom(1);
  const letter = () => alphabet[random.integer(alphabet.length)];
  return Array.from({ length: KEYS }, (_, index) =>
    nameOf(Array.from({ length: 8 }, letter).join(''), index),
  );
}

const HEX = '0123456789abcdef';

describe.each([
  ['random names', () => names((id) => `/app/${id}`, HEX)],
  ['a long stem', () => names((id) => `/app/session-of-the-web-shop-${id}`, HEX)],
  ['numbers', () => names((_, index) => `/app/${index}`, HEX)],
  ['many directories', () => names((id, index) => `/app/${index % 150}/${id}`, HEX)],
  ['no directory', () => names((id) => id, HEX)],
  ['the highest and lowest bytes', () => names((id) => `\xff/${id}`, '\0\x01a\xfe\xff')],
])('among %s', (_, make) => {
  it('the search for a registry visits each key a few times, and finds one behind them', async () => {
    const { source, cost, keys } = clusterOf([...make(), '/kube/namespaces/default']);
    const found = await findRegistryPrefix([{ source }], undefined);
    expect(found).toBe('/kube/');
    expect(cost.visits / keys.length).toBeLessThan(12);
    expect(cost.requests).toBeLessThan(800);
  });

  it('a listing ends with its range, also if that is no prefix', async () => {
    const { source, keys } = clusterOf(make());
    const [from, to] = [1234, keys.length - 4321];
    const range = { key: keyBytes(keys[from] ?? ''), rangeEnd: keyBytes(keys[to] ?? '') };
    const listed: string[] = [];
    for await (const { keyValues } of keyPages(new RangeProbe(source, range), { range }))
      listed.push(...keyValues.map(({ key }) => keyText(key)));
    expect(listed).toEqual(keys.slice(from, to));
  });

  it('a probe returns the keys that follow, wherever it goes on', async () => {
    const { source, keys } = clusterOf(make());
    const random = seededRandom(2);
    const prefix = keyBytes(keys[0]?.replace(/[^/]*$/, '').slice(0, 5) ?? '');
    const whole = prefixRange(prefix);
    const probe = new RangeProbe(source, whole);
    for (let range = whole; ;) {
      const limit = 1 + random.integer(300);
      const { keyValues, rest } = await probe.page({ range, limit });
      const from = firstIndex(keys, (key) => key >= keyText(range.key));
      expect(keyValues.map(({ key }) => keyText(key))).toEqual(keys.slice(from, from + limit));
      const last = keyValues.at(-1)?.key;
      if (rest === undefined || last === undefined)
        return expect(from + limit).toBeGreaterThanOrEqual(keys.length);
      expect(keys[firstIndex(keys, (key) => key >= keyText(rest.key))]).toBe(keys[from + limit]);
      const after = prefixEnd(last.subarray(0, last.length - random.integer(3)));
      range = random.integer(2) === 0 && after.compare(last) > 0 ? { ...whole, key: after } : rest;
    }
  });
});

it('the directories of a registry are found without a visit of the later ones for each', async () => {
  const kinds = names((id) => id, 'abcdefghijklmnop').slice(0, 60);
  const objects = names((id, index) => `/registry/${kinds[index % kinds.length]}/shop/${id}`, HEX);
  const { source, cost } = clusterOf(objects);
  const { ranges } = await selectKeys([{ source }], { ...ALL_OBJECTS, namespaces: ['shop'] });
  expect(ranges.map(({ key }) => keyText(key))).toEqual(
    kinds.toSorted().map((kind) => `/registry/${kind}/shop/`),
  );
  expect(cost.visits / KEYS).toBeLessThan(8);
  expect(cost.requests).toBeLessThan(3 * kinds.length);
});

it('a small range takes one request for each page', async () => {
  const { source, cost } = clusterOf(names((id) => `/app/${id}`, HEX).slice(0, 1000));
  const range = prefixRange(keyBytes('/app/'));
  const probe = new RangeProbe(source, range);
  const { rest } = await probe.page({ range, limit: 600 });
  await probe.page({ range: rest ?? range, limit: 600 });
  expect(cost.requests).toBe(2);
});

it('a history that is joined answers if its cluster has just compacted, but hides no other error', async () => {
  const { source: backup } = clusterOf(['/app/a']);
  const range = prefixRange(keyBytes('/app/'));
  const pageAfter = (error: Error) => {
    const at = async () => ({ countedPage: () => Promise.reject(error) });
    const joined = { parts: () => [], at, page: backup.page } as unknown as CountingSource;
    return new RangeProbe(joined, range).page({ range, revision: 1, limit: 1 });
  };
  expect((await pageAfter(etcdError('Compacted'))).keyValues).toHaveLength(1);
  await expect(pageAfter(new Error('cut'))).rejects.toThrow('cut');
});
