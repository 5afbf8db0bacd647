import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { keyBytes } from '../../../src/base/bytes.js';
import { boundsOf } from '../../../src/base/range-bounds.js';
import { type LevelEntry, listLevel } from '../../../src/tools/read/list-level.js';
import { searchKeys } from '../../../src/tools/read/search-keys.js';
import type { KeySource, PageRequest, SourceRange } from '../../../src/tools/sources/source.js';
import { seededRandom } from '../../support/seeded-random.js';

const VALUE = Buffer.from('value');

/** A cluster that, like etcd, visits all keys of a range for each request. */
function clusterOf(all: Iterable<string>) {
  const keys = [...new Set(all)].sort((a, b) => (a < b ? -1 : 1));
  const cost = { visited: 0, requests: 0, sent: 0 };
  const position = (key: string | undefined): number => {
    let [low, high] = [0, keys.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (key === undefined || (keys[middle] as string) < key) low = middle + 1;
      else high = middle;
    }
    return low;
  };
  const visit = (range: SourceRange): [number, number] => {
    const { start, end } = boundsOf(range);
    const count = Math.max(0, position(end) - position(start));
    cost.visited += count;
    cost.requests++;
    return [position(start), count];
  };
  const source = {
    kind: 'cluster',
    count: async (range: SourceRange) => visit(range)[1],
    async countedPage({ range, limit }: PageRequest) {
      const [first, count] = visit(range);
      const keyValues = keys
        .slice(first, first + Math.min(limit, count))
        .map((key) => ({ key: keyBytes(key), value: VALUE, modRevision: 2, lease: 0n }));
      cost.sent += keyValues.length;
      return { revision: 2, keyValues, count, rest: count > limit ? range : undefined };
    },
  };
  return { keys, cost, source: source as unknown as KeySource };
}

function expectedLevel(keys: readonly string[], prefix: string): [string, number][] {
  const parent = prefix.slice(0, prefix.lastIndexOf('/') + 1);
  const counts = new Map<string, number>();
  for (const key of keys.filter((each) => each.startsWith(prefix))) {
    const name = parent + (/^\/?[^/]*\/?/.exec(key.slice(parent.length))?.[0] ?? '');
    counts.set(name, (counts.get(name) ?? 0) + 1);
  }
  return [...counts];
}

async function wholeLevel(source: KeySource, prefix: string, limit: number) {
  const entries: LevelEntry[] = [];
  for (let from: string | undefined = ''; from !== undefined;) {
    const level = await listLevel(source, { prefix, from, limit });
    entries.push(...level.entries);
    from = level.next;
  }
  return entries;
}

async function found(source: KeySource, pattern: string): Promise<string[]> {
  const keys: string[] = [];
  for await (const matches of searchKeys(source, { pattern })) {
    for (const { keyValue } of matches) keys.push(keyValue.key.toString('latin1'));
  }
  return keys;
}

const countsOf = (entries: readonly LevelEntry[]) => entries.map(({ name, keys }) => [name, keys]);
const BYTES = ['\0', '/', '/', '0', 'a', 'b', '\xfe', '\xff'];

describe('a listing and a search', () => {
  it('are exact for a few keys', async () => {
    const anyKey = fc.string({ unit: fc.constantFrom(...BYTES), minLength: 1, maxLength: 5 });
    const anyKeys = fc.array(anyKey, { maxLength: 120, size: 'max' });
    const anyPrefix = fc.constantFrom('', '/', 'a', 'a/', '\xff');
    await fc.assert(
      fc.property(anyKeys, anyPrefix, fc.integer({ min: 1, max: 50 }), async (...input) => {
        const [all, prefix, limit] = input;
        const { keys, source } = clusterOf(all);
        const entries = await wholeLevel(source, prefix, limit);
        expect(countsOf(entries)).toEqual(expectedLevel(keys, prefix));
        expect(entries.reduce((sum, { bytes }) => sum + bytes, 0)).toBe(
          keys.filter((key) => key.startsWith(prefix)).join('value').length +
            (entries.length > 0 ? VALUE.length : 0),
        );
      }),
    );
  });

  it.each([1, 2])('miss none of many random keys (seed %i)', async (seed) => {
    const random = seededRandom(seed);
    const word = (length: number) =>
      Array.from({ length }, () => BYTES[random.integer(BYTES.length)]).join('');
    const stems = Array.from({ length: 12 }, () => word(random.integer(4)));
    const { keys, source } = clusterOf(
      Array.from({ length: 40_000 }, (_, at) => stems[at % 12] + word(1 + random.integer(9))),
    );
    expect(keys.length).toBeGreaterThan(20_000);
    expect(countsOf(await wholeLevel(source, '', 3000))).toEqual(expectedLevel(keys, ''));
    expect((await found(source, 'value')).join()).toBe(keys.join());
  });

  const KINDS = ['configmaps', 'events', 'leases', 'persistentvolumeclaims', 'pods', 'secrets'];
  it.each<[string, (at: number) => string]>([
    ['numbered directories', (at) => `/app/dir${100 + (at % 100)}/key${at}`],
    ['named directories', (at) => `/app/${KINDS[Math.min(at % 20, 5)]}/space${at % 7}/name-${at}`],
    ['one level', (at) => `/app/${(at * 2654435761).toString(16).slice(-8)}`],
  ])('let a server visit each key only a few times: %s', async (_, keyAt) => {
    const { keys, cost, source } = clusterOf(Array.from({ length: 100_000 }, (_, at) => keyAt(at)));
    const { entries } = await listLevel(source, { prefix: '/app/' });
    expect(countsOf(entries)).toEqual(expectedLevel(keys, '/app/').slice(0, 1000));
    expect(cost.visited / keys.length).toBeLessThan(5);
    expect(cost.sent).toBeLessThan(5000);
    expect(cost.requests).toBeLessThan(500);
    cost.visited = 0;
    expect(await found(source, 'nothing')).toEqual([]);
    expect(cost.visited / keys.length).toBeLessThan(10);
  });

  it('marks the sizes that it estimates, unless it is asked for exact ones', async () => {
    const many = Array.from({ length: 30_000 }, (_, at) => `a/${10_000 + at}`);
    const { source } = clusterOf([...many, 'b/1', 'c']);
    const sizes = async (exact: boolean) =>
      (await listLevel(source, { prefix: '', exact })).entries.map(
        ({ bytes, isEstimate }) => `${isEstimate ? '~' : ''}${bytes}`,
      );
    expect(await sizes(false)).toEqual(['~360000', '8', '6']);
    expect(await sizes(true)).toEqual(['360000', '8', '6']);
  });

  it('end when they are aborted', async () => {
    const { source } = clusterOf(['a']);
    const signal = AbortSignal.abort('stop');
    await expect(listLevel(source, { prefix: '', signal })).rejects.toBe('stop');
    await expect(searchKeys(source, { pattern: 'a', signal }).next()).rejects.toBe('stop');
  });
});
