import { expect, it } from 'vitest';
import { finish } from '../../../src/base/steps.js';
import { KeyBatch } from '../../../src/storage/mvcc/key-batch.js';
import { seededRandom } from '../../support/seeded-random.js';

/** Checks the order in which a batch returns the positions of these keys. */
function checkOrder(keys: readonly string[]): void {
  const batch = new KeyBatch();
  for (const key of keys) {
    const bytes = Buffer.from(`<${key}>`, 'latin1');
    batch.add(bytes, 1, bytes.length - 1);
  }
  const order = [...finish(batch.sorted())];
  const expected = keys
    .map((key, position) => ({ key, position }))
    .sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : a.position - b.position));
  expect(order).toEqual(expected.map(({ position }) => position));
  expect(order.map((position) => batch.keyAt(position))).toEqual(expected.map(({ key }) => key));
  const repeats = expected.map(({ key }, index) => key === expected[index - 1]?.key);
  expect(order.map((_, index) => batch.repeatsAt(index))).toEqual(repeats);
}

it('sorts keys by their bytes, and equal keys by their positions', () => {
  const random = seededRandom(11);
  const letters = ['\0', '\x01', 'a', 'b', '/', '\x7f', '\x80', '\xff'];
  const text = (length: number): string =>
    Array.from({ length }, () => letters[random.integer(letters.length)]).join('');
  checkOrder([]);
  checkOrder(['', '', '\0', '', '\0\0']);
  for (let round = 0; round < 40; round++) {
    const prefixes = Array.from({ length: 5 }, () => text(random.integer(12)));
    const keys = Array.from({ length: random.integer(600) }, () => {
      return `${prefixes[random.integer(5)]}${text(random.integer(round % 12))}`;
    });
    checkOrder(keys);
  }
  checkOrder(Array.from({ length: 300 }, (_, index) => 'a'.repeat((index * 7) % 300)));
});

it('sorts more keys than it can sort in one step', () => {
  const random = seededRandom(12);
  const keys = Array.from({ length: 140_000 }, (_, index) =>
    index % 2 === 0 ? 'same' : `prefix/${random.integer(90_000)}`,
  );
  checkOrder(keys);
});

/** Adds `count` keys of four bytes; `keyAt` returns each as a number. */
function batchOf(count: number, keyAt: (position: number) => number): KeyBatch {
  const batch = new KeyBatch();
  const key = Buffer.alloc(4);
  for (let position = 0; position < count; position++) {
    key.writeUInt32BE(keyAt(position));
    batch.add(key, 0, key.length);
  }
  return batch;
}

it('accepts and sorts millions of distinct keys', () => {
  const count = 2 ** 21 + 2 ** 16;
  const batch = batchOf(count, (position) => count - 1 - position);
  expect([batch.isFull, batch.isOverfull]).toEqual([false, false]);
  const order = finish(batch.sorted());
  expect(order).toHaveLength(count);
  expect(order.findIndex((position, index) => position !== count - 1 - index)).toBe(-1);
});

it('is full after a million keys if most of them are repeated', () => {
  expect(batchOf(2 ** 20 - 1, (position) => position % 1000).isFull).toBe(false);
  const batch = batchOf(2 ** 20, (position) => position % 200_000);
  expect([batch.isFull, batch.isOverfull]).toEqual([true, false]);
  expect(batchOf(2 ** 21, (position) => position % 200_000).isOverfull).toBe(true);
});

it('is full after 64 MiB of long keys', () => {
  const batch = new KeyBatch();
  const key = Buffer.alloc(1024);
  while (!batch.isFull && batch.count < 2 ** 17) {
    key.writeUInt32BE(batch.count);
    batch.add(key, 0, key.length);
  }
  expect(batch.count).toBe(2 ** 16);
  expect(batch.keyAt(258).slice(0, 5)).toBe('\0\0\x01\x02\0');
});
