import { expect, it } from 'vitest';
import { encodeKeyValue } from '../../../src/protocol/proto/hot/key-value.js';
import { rangeKeyValueSize, writeRangeKeyValue } from '../../../src/protocol/proto/hot/range.js';
import {
  MAX_CACHED_ROW_BYTES,
  RowCache,
  SMALL_CACHE_BYTES,
} from '../../../src/storage/mvcc/row-cache.js';

const CAPACITY = 1024 * 1024;

function row(key: string, valueBytes: number): Buffer {
  return encodeKeyValue({
    key: Buffer.from(key),
    createRevision: 2,
    modRevision: 300,
    version: 1,
    value: Buffer.alloc(valueBytes, key),
    lease: 0n,
  });
}

function fieldOf(keyValue: Buffer): Buffer {
  const field = Buffer.alloc(rangeKeyValueSize(keyValue.length));
  writeRangeKeyValue(field, 0, keyValue);
  return field;
}

it('the row cache returns the rows that it holds, and replaces the oldest ones', () => {
  const cache = new RowCache(CAPACITY);
  const rows: { key: Buffer; position: number; field: Buffer }[] = [];
  for (let index = 0; index < 3000; index++) {
    const keyValue = row(`${'long/'.repeat(index % 40)}${index}`, (index * 37) % 2000);
    const key = Buffer.from(`${'long/'.repeat(index % 40)}${index}`);
    const position = cache.add(keyValue);
    cache.remember(key, 0, key.length, position);
    rows.push({ key, position, field: fieldOf(keyValue) });
  }
  const held = rows.filter(({ position }) => cache.holds(position));
  const bytes = held.reduce((sum, { field }) => sum + field.length, 0);
  expect(held).toEqual(rows.slice(-held.length));
  expect(bytes).toBeLessThanOrEqual(CAPACITY);
  expect(bytes).toBeGreaterThan(CAPACITY / 2);
  let remembered = 0;
  for (const { key, position, field } of rows) {
    const found = cache.find(key, 0, key.length);
    if (found !== 0) remembered++;
    expect([0, position]).toContain(found);
    if (!cache.holds(position)) expect(found).toBe(0);
    else expect(cache.view(position, cache.endOf(position)).equals(field)).toBe(true);
  }
  // A few keys are lost to collisions in the key table.
  expect(remembered).toBeGreaterThan(held.length * 0.9);
});

it('the row cache does not find a row after its key was written', () => {
  const cache = new RowCache(CAPACITY);
  const key = Buffer.from('key');
  const position = cache.add(row('key', 10));
  cache.remember(key, 0, key.length, position);
  expect(cache.find(key, 0, key.length)).toBe(position);
  cache.outdate(position);
  expect(cache.find(key, 0, key.length)).toBe(0);
});

it('the row cache holds rows up to a maximum size', () => {
  const cache = new RowCache(CAPACITY);
  const overhead = row('k', 1000).length - 1000;
  const largest = row('k', MAX_CACHED_ROW_BYTES - overhead);
  expect(largest).toHaveLength(MAX_CACHED_ROW_BYTES);
  const position = cache.add(largest);
  const field = fieldOf(largest);
  expect(cache.view(position, cache.endOf(position)).equals(field)).toBe(true);
  expect(cache.add(row('k', MAX_CACHED_ROW_BYTES - overhead + 1))).toBe(0);
});

it('the row cache adds few rows as long as most reads are misses, and all rows once most reads are hits', () => {
  const cache = new RowCache(CAPACITY);
  const keyValue = row('key', 1000);
  const added = (count: number): number => {
    let rows = 0;
    for (let index = 0; index < count; index++) if (cache.add(keyValue) !== 0) rows++;
    return rows;
  };
  // The cache takes everything until it is full.
  expect(added(1000)).toBe(1000);
  added(10_000);
  expect(added(8192)).toBeLessThan(1000);
  cache.countHits(10_000);
  added(4096);
  cache.countHits(10_000);
  expect(added(1000)).toBe(1000);
});

it('the row cache keeps the bytes of old rows while a response adds new ones', () => {
  const cache = new RowCache(CAPACITY);
  const positions: number[] = [];
  const fill = () => {
    // As long as the cache gets enough hits, it adds every row.
    cache.countHits(2);
    positions.push(cache.add(row(`row ${positions.length}`, 1000)));
  };
  while (positions.length < 5000) fill();
  const oldest = positions.find((position) => cache.holds(position)) ?? 0;
  const view = cache.view(oldest, cache.endOf(oldest));
  const before = Buffer.from(view);
  const end = positions.length + 1024;
  while (positions.length < end) fill();
  expect(cache.holds(oldest)).toBe(false);
  expect(view.equals(before)).toBe(true);
});

it('the row cache finds almost all rows that were missed once before', () => {
  const cache = new RowCache();
  const keys = Array.from({ length: 100_000 }, (_, index) => Buffer.from(`key/${index}`));
  for (const key of keys) cache.rememberMiss(key, 0, key.length);
  for (const key of keys) {
    cache.remember(key, 0, key.length, cache.add(row(key.toString(), 10)));
  }
  const found = keys.filter((key) => cache.find(key, 0, key.length) > 0);
  expect(found.length).toBeGreaterThan(0.95 * keys.length);
});

it('the row cache grows to hold current rows, and shrinks when they become outdated', () => {
  const cache = new RowCache(1.5 * SMALL_CACHE_BYTES);
  const keyValue = row('key', 16_000);
  const add = (): number => {
    cache.countHits(2);
    return cache.add(keyValue);
  };
  const positions = Array.from({ length: 8000 }, add);
  expect(cache.bytes).toBe(1.5 * SMALL_CACHE_BYTES);
  for (const position of positions) cache.outdate(position);
  expect(cache.bytes).toBe(SMALL_CACHE_BYTES);
  for (let count = 0; count < 8000; count++) cache.outdate(add());
  expect(cache.bytes).toBe(SMALL_CACHE_BYTES);
});

it('the row cache finds a moved row until its key is written', () => {
  const cache = new RowCache(CAPACITY);
  const key = Buffer.from('long/'.repeat(50));
  const position = cache.add(row(key.toString(), 10));
  cache.remember(key, 0, key.length, position);
  const moved = cache.move(position);
  expect(cache.find(key, 0, key.length)).toBe(moved);
  cache.outdate(moved);
  expect(cache.find(key, 0, key.length)).toBe(0);
});

it('the row cache keeps the newest large rows, up to a quarter of its capacity', () => {
  const { large } = new RowCache(CAPACITY);
  const revisions = [1, 2, 3, 4].map((main) => ({ main, sub: 0 }));
  for (const revision of revisions) large.add(revision, row('key', 100_000));
  expect(revisions.filter((revision) => large.get(revision))).toEqual(revisions.slice(2));
});
