import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { keyBytes } from '../../../src/base/bytes.js';
import { boundsOf, isWithin } from '../../../src/base/range-bounds.js';
import { KeyListing } from '../../../src/cli/top/key-listing.js';
import type { KeyPage, KeySource, PageRequest } from '../../../src/tools/sources/source.js';

/** A source whose keys can be changed. Counts the keys that were read. */
class FakeSource implements Pick<KeySource, 'page'> {
  keys: string[];
  read = 0;

  constructor(keys: Iterable<string>) {
    this.keys = [...new Set(keys)].sort((a, b) => (a < b ? -1 : 1));
  }

  async page({ range, limit }: PageRequest): Promise<KeyPage> {
    const bounds = boundsOf(range);
    const found = this.keys.filter((key) => isWithin(key, bounds));
    const next = found[limit];
    const keyValues = found.slice(0, limit).map((key) => {
      const value = Buffer.alloc(0);
      return {
        key: keyBytes(key),
        value,
        createRevision: 2,
        modRevision: 2,
        version: 1,
        lease: 0n,
      };
    });
    this.read += keyValues.length;
    const rest = next === undefined ? undefined : { key: keyBytes(next), rangeEnd: range.rangeEnd };
    return { revision: 2, keyValues, rest };
  }
}

function listingOf(source: FakeSource, prefix: string): KeyListing {
  return new KeyListing({ source: source as unknown as KeySource, prefix, separator: '/' });
}

function namesOf(listing: KeyListing): (string | undefined)[] {
  return Array.from({ length: listing.length }, (_, at) => listing.at(at)?.name);
}

/**
 * Returns the expected entries of a listing: for each key, the key itself or the subdirectory that
 * contains it.
 */
function expected(keys: readonly string[], prefix: string): string[] {
  const directory = prefix.slice(0, prefix.lastIndexOf('/') + 1);
  const names = keys
    .filter((key) => key.startsWith(prefix))
    .map((key) => directory + (/^\/?[^/]*\/?/.exec(key.slice(directory.length))?.[0] ?? ''));
  return [...new Set(names)];
}

const anyKey = fc
  .array(fc.constantFrom('a', 'b', '/', '0', '\u00ff'), { minLength: 1, maxLength: 6 })
  .map((parts) => parts.join(''));
const anyPrefix = fc.constantFrom('', 'a', 'a/', '/', '/a/', 'a/b', '\u00ff');

it('a listing has the correct keys and directories, even after changes', async () => {
  await fc.assert(
    fc.property(
      fc.array(anyKey, { maxLength: 80 }),
      fc.array(anyKey, { maxLength: 20 }),
      anyPrefix,
      async (before, added, prefix) => {
        const source = new FakeSource(before);
        const listing = listingOf(source, prefix);
        await listing.load(0, 100);
        expect(listing.isComplete).toBe(true);
        expect(namesOf(listing)).toEqual(expected(source.keys, prefix));
        source.keys = new FakeSource([...before.slice(5), ...added]).keys;
        await listing.refresh(0, 100);
        expect(namesOf(listing)).toEqual(expected(source.keys, prefix));
      },
    ),
    { numRuns: 200 },
  );
});

it('a listing skips the keys inside of directories', async () => {
  const keys = Array.from(
    { length: 30_000 },
    (_, at) => `${at % 3}/${String(at).padStart(5, '0')}`,
  );
  const source = new FakeSource(keys);
  const listing = listingOf(source, '');
  await listing.load(0, 10);
  expect(namesOf(listing)).toEqual(['0/', '1/', '2/']);
  expect(source.read).toBeLessThan(200);
});

it('a listing keeps only a part of a long list in memory', async () => {
  const keys = Array.from({ length: 60_000 }, (_, at) => String(at).padStart(5, '0'));
  const listing = listingOf(new FakeSource(keys), '');
  await listing.load(0, 24);
  expect(listing.isComplete).toBe(false);
  while (!listing.isComplete) await listing.load(listing.length, listing.length + 1);
  expect(listing.length).toBe(60_000);
  expect(listing.at(59_999)?.name).toBe('59999');
  expect(listing.at(10)).toBeUndefined();
  await listing.load(10, 30);
  expect(listing.at(10)?.name).toBe('00010');
  // Entries that are read again replace the old ones.
  await listing.refresh(10, 20);
  expect(listing.length).toBe(60_000);
});
