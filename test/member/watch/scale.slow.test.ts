import { expect, it, onTestFinished } from 'vitest';
import { type Gauge, silentCounter, silentGauge } from '../../../src/base/metrics.js';
import { WatchHub, type WatchMetrics } from '../../../src/member/watch/watch-hub.js';
import type { WatchMessage, WatchStream } from '../../../src/member/watch/watch-stream.js';
import type { Event } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import type { MvccStore } from '../../../src/storage/mvcc/store.js';
import type { MvccHistory } from '../../../src/storage/mvcc/types.js';
import { openTestStore } from '../../storage/mvcc/support.js';
import { eventsOf, watch } from './support.js';

/** More events than the hub delivers in one turn of the event loop. */
const TURN_WORK = 10_000;

/** A hub that counts the events it reads from the store, and runs one turn at a time. */
class CountingHub {
  readonly store: MvccStore;
  readonly hub: WatchHub;
  /** Number of events read from the store. */
  read = 0;
  /** Number of watchers registered with the hub. */
  watchers = 0;
  #deferred: (() => void)[] = [];

  constructor(store: MvccStore) {
    this.store = store;
    const history: MvccHistory = {
      get currentRevision() {
        return store.currentRevision;
      },
      get compactRevision() {
        return store.compactRevision;
      },
      findChanges: (search) => store.findChanges(search),
      keyValueAt: (key, revision) => store.keyValueAt(key, revision),
      eventsFrom: (from, limits) => {
        const page = store.eventsFrom(from, limits);
        this.read += page.events.length;
        return page;
      },
    };
    const clock = {
      monotonicMillis: () => 0,
      defer: (callback: () => void) => void this.#deferred.push(callback),
    };
    const watchers: Gauge = {
      set: () => {},
      inc: () => void this.watchers++,
      dec: () => void this.watchers--,
    };
    const metrics: WatchMetrics = {
      streams: silentGauge,
      watchers,
      slowWatchers: silentGauge,
      events: silentCounter,
      pendingEvents: silentGauge,
    };
    this.hub = new WatchHub({ history, clock, metrics });
    store.setChangeListener((change) => this.hub.notify(change));
  }

  /** Runs one turn. Returns false if there was nothing to do. */
  turn(): boolean {
    const callbacks = this.#deferred;
    this.#deferred = [];
    for (const callback of callbacks) callback();
    return callbacks.length > 0;
  }

  put(keys: readonly string[], value = 'v'): void {
    const transaction = this.store.write();
    for (const key of keys) transaction.put(Buffer.from(key), Buffer.from(value), 0n);
    transaction.end();
  }

  deleteAll(): void {
    const transaction = this.store.write();
    transaction.deleteRange('', '\0');
    transaction.end();
  }
}

async function open(): Promise<CountingHub> {
  const { store, close } = await openTestStore();
  const counting = new CountingHub(store);
  onTestFinished(async () => {
    counting.hub.close();
    await close();
  });
  return counting;
}

function keys(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `k${String(i).padStart(8, '0')}`);
}

function takeAll(stream: WatchStream): WatchMessage[] {
  const messages: WatchMessage[] = [];
  for (let message = stream.take(); message !== undefined; message = stream.take()) {
    messages.push(message);
  }
  return messages;
}

/** Reads until there are no more responses. Returns the events of each watcher. */
function readAll(hub: CountingHub, streams: readonly WatchStream[]): Map<string, Event[]> {
  const seen = new Map<string, Event[]>();
  for (let isBusy = true; isBusy;) {
    isBusy = hub.turn();
    for (const [position, stream] of streams.entries()) {
      for (const { watchId, events } of takeAll(stream)) {
        isBusy = true;
        const name = `${position}/${watchId}`;
        const list = seen.get(name) ?? [];
        list.push(...eventsOf(events));
        seen.set(name, list);
      }
    }
  }
  return seen;
}

it('sends events to thousands of watchers of one stream without rereading the events', async () => {
  const hub = await open();
  const all = keys(10_000);
  const stream = hub.hub.newStream(() => {});
  for (const key of all) watch(stream, key);
  takeAll(stream);
  hub.put(all);
  const seen = readAll(hub, [stream]);
  expect(seen.size).toBe(all.length);
  for (const events of seen.values()) expect(events).toHaveLength(1);
  expect(hub.read).toBe(0);
});

it('reads missed events only a few times for a slow client, however many watchers it has', async () => {
  const hub = await open();
  const all = keys(8000);
  const stream = hub.hub.newStream(() => {});
  for (const key of all) watch(stream, key);
  takeAll(stream);
  const changes = 5;
  for (let i = 0; i < changes; i++) {
    hub.put(all, `${i}`);
    while (hub.turn());
  }
  // The client reads a little at a time, and the hub runs in between.
  const seen = new Map<bigint, number>();
  for (let isBusy = true; isBusy;) {
    isBusy = hub.turn();
    for (let i = 0; i < 500; i++) {
      const message = stream.take();
      if (message === undefined) break;
      isBusy = true;
      seen.set(message.watchId, (seen.get(message.watchId) ?? 0) + message.events.length);
    }
  }
  expect(seen.size).toBe(all.length);
  for (const events of seen.values()) expect(events).toBe(changes);
  expect(hub.read).toBeLessThan(10 * changes * all.length);
});

it('sends a change with very many events in several turns, completely and in order', async () => {
  const hub = await open();
  const all = keys(40_000);
  hub.put(all);
  const streams = Array.from({ length: 5 }, () => hub.hub.newStream(() => {}));
  for (const stream of streams) watch(stream, 'k', { end: 'l' });
  for (const stream of streams) takeAll(stream);
  hub.deleteAll();
  hub.put(['k']);
  let turns = 0;
  while (streams.some((stream) => stream.queued === 0)) {
    expect(hub.turn()).toBe(true);
    turns++;
  }
  expect(turns).toBeGreaterThan(all.length / TURN_WORK);
  while (hub.turn());
  const lists = new Set<unknown>();
  for (const stream of streams) {
    const messages = takeAll(stream);
    expect(messages.map(({ events }) => events.length)).toEqual([all.length, 1]);
    lists.add(messages[0]?.events);
  }
  expect(lists.size, 'all get the same events, which are encoded once').toBe(1);
  expect(hub.read).toBe(0);
});

it('reads the history once for a thousand watchers that catch up together', async () => {
  const hub = await open();
  const revisions = 3000;
  for (let i = 0; i < revisions; i++) hub.put([`k${i % 10}`], `${i}`);
  const streams = Array.from({ length: 1000 }, () => hub.hub.newStream(() => {}));
  for (const stream of streams) watch(stream, 'k', { end: 'l', startRevision: 1 });
  const seen = readAll(hub, streams);
  expect(seen.size).toBe(streams.length);
  for (const events of seen.values()) expect(events).toHaveLength(revisions);
  expect(hub.read).toBeLessThan(3 * revisions);
});

it('sends the latest changes without waiting for a long history', async () => {
  const hub = await open();
  for (let i = 0; i < 50_000; i++) hub.put(['a'], `${i}`);
  const far = hub.hub.newStream(() => {});
  watch(far, 'a', { startRevision: 1 });
  const near = hub.hub.newStream(() => {});
  watch(near, 'a', { startRevision: hub.store.currentRevision });
  takeAll(near);
  while (near.queued === 0) expect(hub.turn()).toBe(true);
  expect(takeAll(near).map(({ events }) => events.length)).toEqual([1]);
  expect(hub.read).toBeLessThan(10_000);
});

it('removes the watchers of a closed stream over several turns, and sends them nothing more', async () => {
  const hub = await open();
  const [stream, other] = [hub.hub.newStream(() => {}), hub.hub.newStream(() => {})];
  for (let i = 0; i < 20_000; i++) watch(stream, `k${i}`, { end: 'l' });
  watch(other, 'k1');
  takeAll(other);
  stream.close();
  let largestStep = 20_001 - hub.watchers;
  expect(hub.watchers).toBeGreaterThan(1);
  hub.put(['k1', 'k19999']);
  for (let before = hub.watchers; hub.turn(); before = hub.watchers) {
    largestStep = Math.max(largestStep, before - hub.watchers);
  }
  expect(hub.watchers).toBe(1);
  expect(largestStep).toBeLessThan(2000);
  expect(stream.queued).toBe(0);
  expect(takeAll(other).map(({ events }) => events.length)).toEqual([1]);
});
