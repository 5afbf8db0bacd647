import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { WatchHub } from '../../../src/member/watch/watch-hub.js';
import type { WatchClient } from '../../../src/member/watch/watch-memory.js';
import type { WatchStream } from '../../../src/member/watch/watch-stream.js';
import type {
  MvccEvent,
  MvccHistory,
  PageLimits,
  Revision,
} from '../../../src/storage/mvcc/types.js';
import { accountsOf } from '../../support/accounts.js';
import { drain, watch } from './support.js';

const MIB = 2 ** 20;

/** A history in which every `step`-th revision changes the key `k`. Runs one turn at a time. */
class RegularHistory implements MvccHistory {
  currentRevision: number;
  readonly compactRevision = -1;
  readonly hub: WatchHub;
  readonly #step: number;
  readonly #keyValue: Buffer;
  readonly #deferred: (() => void)[] = [];

  constructor(changes: number, { step = 1, bytes = 10 } = {}) {
    this.currentRevision = changes * step;
    this.#step = step;
    this.#keyValue = Buffer.alloc(bytes);
    const clock = {
      monotonicMillis: () => 0,
      defer: (callback: () => void) => void this.#deferred.push(callback),
    };
    this.hub = new WatchHub({ history: this, clock });
  }

  eventsFrom(from: Revision, limits: PageLimits) {
    const events: MvccEvent[] = [];
    let bytes = 0;
    let main = Math.ceil((from.main + from.sub) / this.#step) * this.#step;
    for (; main <= this.currentRevision; main += this.#step) {
      events.push(this.#event(main));
      bytes += this.#keyValue.length;
      const isFull = events.length >= limits.events || bytes >= limits.bytes;
      if (isFull) return { events, bytes, next: { main, sub: 1 } };
    }
    return { events, bytes, next: { main: this.currentRevision + 1, sub: 0 } };
  }

  /** Every watcher is too wide for the index. */
  *findChanges() {
    yield;
    return undefined;
  }

  keyValueAt(): undefined {
    return undefined;
  }

  write(): void {
    this.currentRevision += this.#step;
    const revision = this.currentRevision;
    this.hub.notify({ revision, events: [this.#event(revision)] });
  }

  turn(): void {
    for (const callback of this.#deferred.splice(0)) callback();
  }

  /** Opens a stream with one watcher for each start revision. */
  open(starts: readonly number[], client?: WatchClient): WatchStream {
    const stream = this.hub.newStream(() => {}, client);
    for (const startRevision of starts) watch(stream, 'k', { startRevision });
    read(stream);
    return stream;
  }

  #event(modRevision: number): MvccEvent {
    return { key: 'k', modRevision, isDelete: false, isCreate: false, keyValue: this.#keyValue };
  }
}

/** Reads all queued responses. Returns the number of their events, for one watcher or for all. */
function read(stream: WatchStream, id?: bigint): number {
  let events = 0;
  for (let message = stream.take(); message !== undefined; message = stream.take()) {
    if (id === undefined || message.watchId === id) events += message.events.length;
  }
  return events;
}

describe.each([1, 1_000_000])('with revisions that grow by %d', (step) => {
  const starts = (count: number): number[] =>
    Array.from({ length: count }, (_, i) => (1 + 50 * i) * step);

  it('a nearly current watcher is served in the next turn, beside thousands far behind', () => {
    const history = new RegularHistory(1_000_000, { step });
    const far = history.open(starts(3000));
    for (let i = 0; i < 20; i++) {
      history.turn();
      read(far);
      const near = history.open([history.currentRevision - step]);
      history.write();
      history.turn();
      expect(read(near)).toBe(3);
      history.write();
      expect(read(near), 'it is up to date now').toBe(1);
      near.close();
    }
  });

  it('a nearly current watcher is served in the next turn, on the stream of those far behind', () => {
    const history = new RegularHistory(1_000_000, { step });
    const stream = history.open(starts(1000));
    for (let i = 0; i < 5; i++) history.turn();
    watch(stream, 'k', { id: 5000n, startRevision: history.currentRevision - step });
    read(stream);
    history.turn();
    expect(read(stream, 5000n)).toBe(2);
  });

  it('a watcher far behind gets events as they are found, and all of them', () => {
    const history = new RegularHistory(20_000, { step });
    const stream = history.open([1]);
    const counts = Array.from({ length: 40 }, () => {
      history.turn();
      return read(stream);
    });
    expect(Math.max(...counts.slice(0, 2))).toBeGreaterThan(0);
    expect(Math.max(...counts)).toBeLessThanOrEqual(2000);
    expect(counts.reduce((sum, count) => sum + count)).toBe(20_000);
  });

  it('the watcher of one client does not wait for all watchers of another', () => {
    const history = new RegularHistory(10_000_000, { step });
    const [greedy, modest] = accountsOf();
    const apart = Array.from({ length: 500 }, (_, i) => (i + 1) * 10_000 * step);
    const many = history.open(apart, greedy);
    const one = history.open([1], modest);
    let events = 0;
    for (let turn = 0; turn < 40; turn++) {
      history.turn();
      read(many);
      events += read(one);
    }
    expect(events).toBeGreaterThanOrEqual(5000);
  });
});

it('a watcher that lacks a few large revisions does not wait for those far behind', () => {
  const history = new RegularHistory(1_000_000, { bytes: MIB / 16 });
  const far = history.open(Array.from({ length: 100 }, (_, i) => 1 + 50 * i));
  for (let round = 0; round < 5; round++) {
    const near = history.open([history.currentRevision - 39]);
    for (let turn = 0; turn < 2; turn++) {
      history.turn();
      read(far);
    }
    expect(read(near)).toBe(40);
    near.close();
  }
});

describe('the memory of watches', () => {
  it('stays within the share of a client that does not read, and no event is lost', async () => {
    const history = new RegularHistory(0, { bytes: MIB / 4 });
    const [frozen, reader] = accountsOf(30 * MIB);
    const unread = Array.from({ length: 12 }, () => history.open([0], frozen));
    const other = history.open([0], reader);
    for (let i = 0; i < 40; i++) {
      history.write();
      history.turn();
      expect(read(other)).toBe(1);
      expect(frozen.heldBytes).toBeLessThanOrEqual(10.5 * MIB);
    }
    expect(frozen.heldBytes).toBeGreaterThan(5 * MIB);
    const counts = unread.map(() => 0);
    for (let turn = 0; turn < 300; turn++) {
      for (const [i, stream] of unread.entries()) counts[i] = (counts[i] ?? 0) + read(stream);
      await nextTurn();
      history.turn();
    }
    expect(counts).toEqual(unread.map(() => 40));
    history.write();
    for (const stream of [...unread, other]) stream.close();
    expect([frozen.budget.usedBytes, frozen.budget.waiters.size, frozen.watchers]).toEqual([
      0, 0, 0,
    ]);
  });

  it('limits the number of watchers of a client', () => {
    const history = new RegularHistory(1);
    const [client] = accountsOf(3 * MIB);
    const stream = history.open([], client);
    let answers: string[] = [];
    for (let i = 0; i < 2000; i++) {
      watch(stream, 'k');
      answers = drain(stream);
    }
    expect(client.watchers).toBe(stream.watcherCount);
    expect(client.watchers + client.refusals).toBe(2000);
    expect(answers).toEqual(['created canceled #-1 r=1 (etcdserver: too many requests)']);
    for (const id of [0n, 1n]) stream.cancel(id);
    watch(stream, 'k');
    expect(drain(stream).at(-1)).toMatch(/^created #\d+ r=1$/);
  });
});
