import { expect, it } from 'vitest';
import { keyBytes, keyText } from '../../../src/base/bytes.js';
import { boundsOf, isWithin } from '../../../src/base/range-bounds.js';
import { etcdError } from '../../../src/protocol/proto/errors.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { ClusterLookups } from '../../../src/tools/sources/cluster-lookups.js';
import { keysAt, type PageRequest } from '../../../src/tools/sources/source.js';
import { seededRandom } from '../../support/seeded-random.js';

const KEYS = Array.from({ length: 4000 }, (_, at) => `k${10_000 + at}`);

/** At revision 1 the cluster lacks every third key, and at revision 2 it has all. */
const exists = (key: string, revision: number) => revision > 1 || Number(key.slice(1)) % 3 > 0;

function clusterOf(value = Buffer.alloc(10), refusal?: Error) {
  const cost = { requests: 0, loaded: 0, mostLoaded: 0 };
  const countedPage = async ({ range, revision = 0, limit }: PageRequest) => {
    cost.requests++;
    if (refusal && range.rangeEnd.length > 0) throw refusal;
    const bounds = boundsOf(range);
    const all = KEYS.filter((key) => isWithin(key, bounds) && exists(key, revision));
    const keys = all.slice(0, limit);
    cost.loaded += keys.length;
    cost.mostLoaded = Math.max(cost.mostLoaded, keys.length);
    const keyValues = keys.map((key) =>
      KeyValue.create({ key: keyBytes(key), value, modRevision: revision }),
    );
    const rest = all.length > limit ? { ...range, key: keyBytes(`${keys.at(-1)}\0`) } : undefined;
    return { revision, keyValues, rest, count: all.length };
  };
  const source = new ClusterLookups({ page: countedPage, countedPage });
  const expectFound = async (keys: readonly string[], revisionOf = (_: number) => 1) => {
    const lookups = keys.map((key, at) => ({ key: keyBytes(key), revision: revisionOf(at) }));
    const found: unknown[] = [];
    for await (const some of keysAt(source, lookups))
      found.push(...some.map(([, one]) => one && [keyText(one.key), one.modRevision]));
    expect(found).toEqual(
      keys.map((key, at) => (exists(key, revisionOf(at)) ? [key, revisionOf(at)] : undefined)),
    );
  };
  return { cost, expectFound };
}

it.each([1, 2, 3, 4])('finds keys of any order, density and revision (seed %i)', async (seed) => {
  const random = seededRandom(seed);
  const keys: string[] = [];
  while (keys.length < 1500) {
    const [from, step] = [random.integer(KEYS.length), 1 + random.integer(6)];
    keys.push(...KEYS.slice(from, from + random.integer(400)).filter((_, at) => at % step === 0));
  }
  await clusterOf().expectFound(keys, (at) => 1 + (Math.floor(at / 170) % 2));
});

it('reads neighbours with few requests', async () => {
  const { cost, expectFound } = clusterOf();
  await expectFound(KEYS.filter((_, at) => at % 2 === 0));
  expect(cost.requests).toBeLessThan(15);
});

it('loads few of the keys between scattered ones', async () => {
  const { cost, expectFound } = clusterOf();
  const keys = KEYS.filter((_, at) => at % 10 === 0);
  await expectFound(keys, () => 2);
  expect(cost.loaded).toBeLessThan(1.25 * keys.length);
});

it('reads few large values at a time', async () => {
  const { cost, expectFound } = clusterOf(Buffer.alloc(2 ** 20));
  await expectFound(KEYS.slice(0, 200));
  expect(cost.mostLoaded).toBeLessThanOrEqual(8);
});

it.each(['PermissionDenied', 'Compacted'] as const)('reads each key after %s', async (name) => {
  const { cost, expectFound } = clusterOf(undefined, etcdError(name));
  await expectFound(KEYS.slice(0, 200));
  expect(cost.requests).toBe(201);
});

it('hides no other error of a range', async () => {
  await expect(clusterOf(undefined, new Error('cut')).expectFound(KEYS)).rejects.toThrow('cut');
});
