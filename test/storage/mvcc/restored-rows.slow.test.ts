import { expect, it, vi } from 'vitest';
import { finish } from '../../../src/base/steps.js';
import { KeyIndex } from '../../../src/storage/mvcc/key-index.js';
import { RestoredRows } from '../../../src/storage/mvcc/restored-rows.js';
import { seededRandom } from '../../support/seeded-random.js';

const KEYS = 400;
const CHANGES = 3000;

const keyOf = (number: number): string => `key/${String(number).padStart(4, '0')}`;

/** Makes random changes in an index. Returns their rows in batches of `size`. */
function randomHistory(seed: number, size: number): { index: KeyIndex; batches: RestoredRows[] } {
  const random = seededRandom(seed);
  const index = new KeyIndex();
  const batches: RestoredRows[] = [];
  for (let change = 0; change < CHANGES; change++) {
    if (change % size === 0) batches.push(new RestoredRows());
    const rows = batches.at(-1) as RestoredRows;
    const main = change + 2;
    const key = keyOf(random.integer(KEYS));
    const bytes = Buffer.from(key);
    if (random.integer(4) > 0) {
      const { created, version } = index.put(key, main, 0);
      rows.add(bytes, 0, bytes.length, main, 0, false, created, version);
    } else if (index.tombstone(key, main, 0)) {
      rows.add(bytes, 0, bytes.length, main, 0, true, 0, 0);
    }
  }
  return { index, batches };
}

it.each([CHANGES, 1000, 7])('restores an index from batches of %i rows', (size) => {
  const { index, batches } = randomHistory(size, size);
  const restored = new KeyIndex();
  for (const rows of batches) {
    finish(rows.index(restored, new Map(), (row) => expect.unreachable(`${row.main} is ignored`)));
  }
  expect([restored.size, restored.liveKeys]).toEqual([index.size, index.liveKeys]);
  const random = seededRandom(size);
  for (let round = 0; round < 300; round++) {
    const at = random.integer(CHANGES) + 2;
    const [start, end] = [random.integer(KEYS), random.integer(KEYS)].sort((a, b) => a - b);
    const range = [keyOf(start ?? 0), keyOf(end ?? 0), at] as const;
    // Counting must also be right in parts of the index that no read has used yet.
    expect(restored.count(...range)).toBe(index.count(...range));
    if (round % 10 === 0) expect(restored.range(...range, 0)).toEqual(index.range(...range, 0));
  }
  for (const changed of [restored, index]) {
    changed.put(keyOf(5), CHANGES + 2, 0);
    for (let next: string | undefined = keyOf(50); next !== undefined;) {
      next = changed.tombstoneSome(next, keyOf(300), CHANGES + 3, 0).next;
    }
    for (let next: string | undefined = ''; next !== undefined;) {
      next = changed.compactChunk(next, CHANGES + 3, 100).next;
    }
  }
  expect(restored.size).toBe(index.size);
  const all = ['', undefined, CHANGES + 3, 0] as const;
  expect(restored.range(...all)).toEqual(index.range(...all));
});

it('restores leases, and ignores tombstones of deleted keys', () => {
  const [one, two] = [Buffer.from('one'), Buffer.from('two')];
  const index = new KeyIndex();
  const leases = new Map<string, bigint>();
  const ignored: number[] = [];
  const restore = (rows: RestoredRows): void =>
    finish(rows.index(index, leases, ({ main }) => ignored.push(main)));
  const first = new RestoredRows();
  first.add(two, 0, 3, 2, 0, false, 2, 1);
  first.addLease(7n);
  first.add(one, 0, 3, 3, 0, false, 3, 1);
  first.addLease(8n);
  first.add(one, 0, 3, 4, 0, false, 3, 2);
  first.add(Buffer.from('gone'), 0, 4, 5, 0, true, 0, 0);
  first.add(Buffer.from('gone'), 0, 4, 6, 0, true, 0, 0);
  restore(first);
  expect([...leases]).toEqual([['two', 7n]]);
  const second = new RestoredRows();
  second.add(one, 0, 3, 7, 0, false, 3, 3);
  second.addLease(9n);
  second.add(two, 0, 3, 8, 0, true, 0, 0);
  second.add(two, 0, 3, 9, 0, true, 0, 0);
  restore(second);
  expect([...leases]).toEqual([['one', 9n]]);
  expect(ignored).toEqual([6, 9]);
  expect(index.liveKeys).toBe(1);
  expect({ ...index.get('one', 9) }).toEqual({ main: 7, sub: 0, created: 3, version: 3 });
});

/** Adds the row that creates the key with this number. */
function addCreation(rows: RestoredRows, number: number, main: number): void {
  const key = Buffer.from(keyOf(number));
  rows.add(key, 0, key.length, main, 0, false, main, 1);
}

function indexOf(rows: RestoredRows): KeyIndex {
  const index = new KeyIndex();
  finish(rows.index(index, new Map(), (row) => expect.unreachable(`${row.main} is ignored`)));
  return index;
}

it('does not defer loading a very long history until the first read of its key', () => {
  const rows = new RestoredRows();
  for (const number of [0, 1, 2]) addCreation(rows, number, number + 2);
  const hot = Buffer.from(keyOf(1));
  for (let main = 5; main < 100_000; main++)
    rows.add(hot, 0, hot.length, main, 0, false, 3, main - 3);
  const index = indexOf(rows);
  const rowAt = vi.spyOn(rows, 'rowAt');
  expect(index.range('', undefined, 99_999, 0).map(({ version }) => version)).toEqual([
    1, 99_996, 1,
  ]);
  expect(rowAt.mock.calls.length).toBeLessThan(20_000);
  expect(index.historyOf(keyOf(1))?.revisions).toHaveLength(2 * 99_996);
});

it('the second packing pass frees the restored rows if more than half of their leaves were used', () => {
  const rows = new RestoredRows();
  for (let number = 0; number < 640; number++) addCreation(rows, number, number + 2);
  const index = indexOf(rows);
  index.range('', keyOf(300), 1000, 0);
  finish(index.packIdle());
  expect(rows.leaves).toEqual({ all: 10, deferred: 5 });
  index.get(keyOf(330), 1000);
  finish(index.packIdle());
  expect(rows.leaves.deferred).toBe(4);
  finish(index.packIdle());
  expect(rows.leaves.deferred).toBe(0);
  expect(index.range('', undefined, 1000, 0).map(({ main }) => main - 2)).toEqual([
    ...Array(640).keys(),
  ]);
});

it('is full long before the leases of its rows exceed the maximum size of a Map', () => {
  const rows = new RestoredRows();
  const key = Buffer.alloc(4);
  let count = 0;
  while (!rows.isFull && count < 2 ** 23) {
    key.writeUInt32BE(count++);
    rows.add(key, 0, key.length, count + 1, 0, false, count + 1, 1);
    rows.addLease(7n);
  }
  expect(count).toBe(2 ** 22);
});
