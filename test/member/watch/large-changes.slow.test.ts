import { expect, it, onTestFinished, vi } from 'vitest';
import { WatchHub } from '../../../src/member/watch/watch-hub.js';
import { openTestStore } from '../../storage/mvcc/support.js';
import { drain, eventsOf, showEvent, watch } from './support.js';

const KEYS = Array.from({ length: 20_000 }, (_, i) => `k${String(i).padStart(5, '0')}`);
/** One value is larger than any chunk of the encoder. */
const VALUES = KEYS.map((key, i) => (i === 7000 ? 'v'.repeat(300_000) : `v${key}`));

/** Returns a store with all keys at revision 2, and a hub that works one turn at a time. */
async function openFilled() {
  const { store, close } = await openTestStore();
  onTestFinished(close);
  const deferred: (() => void)[] = [];
  const clock = { monotonicMillis: () => 0, defer: (call: () => void) => void deferred.push(call) };
  const hub = new WatchHub({ history: store, clock });
  store.setChangeListener((change) => hub.notify(change));
  const write = (change: (transaction: ReturnType<typeof store.write>) => void) => {
    const transaction = store.write();
    change(transaction);
    transaction.end();
  };
  write((all) => {
    for (const [i, key] of KEYS.entries())
      all.put(Buffer.from(key), Buffer.from(VALUES[i] ?? ''), 0n);
  });
  const open = (key: string, options: Parameters<typeof watch>[2]) => {
    const stream = hub.newStream(() => {});
    watch(stream, key, options);
    drain(stream);
    return stream;
  };
  const turn = () => {
    for (const call of deferred.splice(0)) call();
    return deferred.length > 0;
  };
  return { store, write, open, turn };
}

it('a watcher does not wait for the previous values that another one wants', async () => {
  const { store, write, open, turn } = await openFilled();
  const reads = vi.spyOn(store, 'keyValueAt');
  const costly = open('k', { end: 'l', wantsPreviousValues: true });
  const other = open('other', {});
  write((all) => all.deleteRange('k', 'l'));
  write((one) => one.put(Buffer.from('other'), Buffer.from('1'), 0n));
  while (other.queued === 0) turn();
  expect(drain(other)).toEqual(['#0 r=4 PUT other=1@4']);
  expect(reads.mock.calls.length).toBeLessThan(KEYS.length / 2);

  other.requestProgress();
  costly.requestProgress();
  expect([drain(other), drain(costly)]).toEqual([['#-1 r=4'], []]);
  while (turn());
  expect(costly.take()?.events.length).toBe(KEYS.length);
});

it('a watcher that resumes does not wait for the previous values that another one wants', async () => {
  const { store, write, open, turn } = await openFilled();
  const reads = vi.spyOn(store, 'keyValueAt');
  write((all) => all.deleteRange('k', 'l'));
  const costly = open('k', { end: 'l', startRevision: 3, wantsPreviousValues: true });
  const plain = open('k', { end: 'l', startRevision: 3 });
  while (plain.queued === 0) turn();
  expect(plain.take()?.events.length).toBe(KEYS.length);
  expect(reads.mock.calls.length).toBeLessThan(KEYS.length);
  while (turn());
  expect(costly.take()?.events.length).toBe(KEYS.length);
});

it('a watcher of few keys catches up without reading the changes of the others', async () => {
  const { store, write, open, turn } = await openFilled();
  write((all) => all.deleteRange('k', 'l'));
  write((one) => one.put(Buffer.from('k19998'), Buffer.from('new'), 0n));
  const pages = vi.spyOn(store, 'eventsFrom');
  const stream = open('k19998', { end: 'l', startRevision: 1, wantsPreviousValues: true });
  while (turn());
  write((one) => one.put(Buffer.from('k19999'), Buffer.from('later'), 0n));
  expect(drain(stream)).toEqual([
    '#0 r=4 PUT k19998=vk19998@2 PUT k19999=vk19999@2 DELETE k19998@3 was vk19998 ' +
      'DELETE k19999@3 was vk19999 PUT k19998=new@4',
    '#0 r=5 PUT k19999=later@5',
  ]);
  expect(pages).toHaveBeenCalledTimes(1);
});

it.each([2, 3])(
  'a watcher of few keys minds a compaction at revision %i during its catch-up',
  async (revision) => {
    const { store, write, open, turn } = await openFilled();
    write((all) => all.deleteRange('k', 'l'));
    const searches = vi.spyOn(store, 'findChanges');
    const stream = open('k15000', { end: 'l', startRevision: 2 });
    while (searches.mock.calls.length === 0) turn();
    await store.compact(revision);
    const received: number[] = [];
    for (let isBusy = true; isBusy;) {
      isBusy = turn();
      const message = stream.take();
      if (message !== undefined) received.push(message.events.length - message.compactRevision);
    }
    expect(received).toEqual(revision === 2 ? [5000, 5000] : [-3]);
  },
);

it.each(['synced', 'behind'])(
  'overlapping watchers that are %s get their own events, from one read of each previous value',
  async (state) => {
    const { store, write, open, turn } = await openFilled();
    const reads = vi.spyOn(store, 'keyValueAt');
    const change = () =>
      write((all) => {
        all.deleteRange('k', 'k15000');
        all.put(Buffer.from('k19999'), Buffer.from('new'), 0n);
      });
    if (state === 'behind') change();
    const options = { startRevision: 3, wantsPreviousValues: true };
    const streams = [
      open('k', { ...options, end: 'l' }),
      open('k', { ...options, end: 'l', excludesDeletes: true }),
      open('k05000', { ...options, end: 'k09000' }),
      open('k07000', options),
      open('k', { startRevision: 3, end: 'l', excludesPuts: true }),
    ];
    if (state === 'synced') change();
    const received = streams.map((): string[][] => []);
    for (let isBusy = true; isBusy;) {
      isBusy = turn();
      for (const [i, stream] of streams.entries()) {
        const message = stream.take();
        if (message !== undefined) received[i]?.push(eventsOf(message.events).map(showEvent));
      }
    }
    const deletions = KEYS.slice(0, 15_000).map((key) => `DELETE ${key}@3`);
    const withValues = deletions.map((event, i) => `${event} was ${VALUES[i]}`);
    const put = 'PUT k19999=new@3 was vk19999';
    expect(received).toEqual([
      [[...withValues, put]],
      [[put]],
      [withValues.slice(5000, 9000)],
      [[withValues[7000]]],
      [deletions],
    ]);
    // A watcher of few keys that is behind reads its own events.
    expect(reads).toHaveBeenCalledTimes(15_001 + (state === 'behind' ? 4001 : 0));
  },
);
