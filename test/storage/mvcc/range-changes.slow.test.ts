import { expect, it, onTestFinished } from 'vitest';
import { finish } from '../../../src/base/steps.js';
import type { MvccStore } from '../../../src/storage/mvcc/store.js';
import type { EventSource } from '../../../src/storage/mvcc/types.js';
import { seededRandom } from '../../support/seeded-random.js';
import { del, openTestStore, put } from './support.js';

const keyAt = (position: number) => `k${String(position).padStart(4, '0')}`;
const ALL = { start: '', end: undefined, from: 1, limit: 1_000_000 };

function eventsIn(source: EventSource | undefined, from: number, perPage = 7) {
  if (source === undefined) throw new Error('the search gave up');
  const events = [];
  for (let position = { main: from, sub: 0 }; position.main <= source.currentRevision;) {
    const page = source.eventsFrom(position, { events: perPage, bytes: 4000 });
    if (page === undefined) throw new Error('the source is outdated');
    for (const { key, isDelete, isCreate, modRevision, keyValue } of page.events) {
      events.push({ key, isDelete, isCreate, modRevision, bytes: keyValue.toString('hex') });
    }
    position = page.next;
  }
  return events;
}

async function opened(): Promise<MvccStore> {
  const { store, close } = await openTestStore();
  onTestFinished(close);
  return store;
}

it.each([1, 2, 3, 4])('finds the same events as a scan of the history (seed %i)', async (seed) => {
  const random = seededRandom(seed);
  let open = await openTestStore();
  onTestFinished(() => open.close());
  let compared = 0;
  for (let round = 0; round < 60; round++) {
    const { store } = open;
    for (let change = 0; change < 5; change++) {
      const first = random.integer(900);
      const transaction = store.write();
      if (random.integer(3) === 0) {
        transaction.deleteRange(keyAt(first), keyAt(first + random.integer(300)));
      }
      for (let at = first + random.integer(80); at >= first; at -= 1 + random.integer(2)) {
        transaction.put(Buffer.from(keyAt(at)), random.bytes(random.integer(20)), 0n);
      }
      transaction.end();
    }
    const kept = Math.max(1, store.compactRevision + 1);
    const from = kept + random.integer(store.currentRevision - kept + 1);
    const first = random.integer(900);
    const start = keyAt(first);
    const end = round % 4 === 0 ? undefined : keyAt(first + 1 + random.integer(400));
    const wanted = eventsIn(store, from, 500).filter(
      ({ key }) => key >= start && key < (end ?? 'l'),
    );
    expect(eventsIn(finish(store.findChanges({ ...ALL, start, end, from })), from)).toEqual(wanted);
    compared += wanted.length;
    if (round % 7 === 6) await store.compact(from);
    if (round % 20 === 19) open = await open.restart();
  }
  expect(compared).toBeGreaterThan(1000);
});

it('gives up if there are too many keys, deleted keys or changes', async () => {
  const store = await opened();
  for (let at = 0; at < 100; at++) put(store, keyAt(at));
  for (let at = 0; at < 100; at++) put(store, 'one');
  const search = (start: string, end: string, from: number) =>
    finish(store.findChanges({ start, end, from, limit: 99 }));
  expect(search('k', 'l', store.currentRevision)).toBeUndefined();
  expect(search('one', 'one\0', 1)).toBeUndefined();
  expect(search('one', 'one\0', store.currentRevision - 90)).toBeDefined();
  del(store, 'k', 'l');
  put(store, 'one');
  expect(search('k', 'l', store.currentRevision)).toBeUndefined();
});

it('leaves out an open transaction, and what is written during the search', async () => {
  const store = await opened();
  put(store, 'a');
  const transaction = store.write();
  transaction.put(Buffer.from('b'), Buffer.from('1'), 0n);
  const search = store.findChanges(ALL);
  search.next();
  transaction.end();
  put(store, 'c');
  const source = finish(search);
  expect(source?.currentRevision).toBe(2);
  expect(eventsIn(source, 1).map(({ key }) => key)).toEqual(['a']);
});

it.each([
  ['a compaction', (store: MvccStore) => store.compact(2)],
  ['new contents', (store: MvccStore) => store.reset()],
])('is outdated by %s', async (_, outdate) => {
  const store = await opened();
  for (const key of ['a', 'a', 'b']) put(store, key);
  const found = finish(store.findChanges({ ...ALL, from: 2 }));
  const running = store.findChanges({ ...ALL, from: 2 });
  running.next();
  expect(eventsIn(found, 2)).toHaveLength(3);
  await outdate(store);
  expect(found?.eventsFrom({ main: 2, sub: 0 }, { events: 9, bytes: 999 })).toBeUndefined();
  expect(finish(running)).toBeUndefined();
});
