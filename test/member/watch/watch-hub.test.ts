import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { WatchHub } from '../../../src/member/watch/watch-hub.js';
import { WATCH_STREAM_CAPACITY, type WatchStream } from '../../../src/member/watch/watch-stream.js';
import type { WatcherOptions } from '../../../src/member/watch/watcher-options.js';
import { Event_EventType } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import type { MvccStore } from '../../../src/storage/mvcc/store.js';
import { openTestStore } from '../../storage/mvcc/support.js';
import { eventsOf } from './support.js';

/** Watch id of a progress report that concerns all watchers of the stream. */
const PROGRESS_FOR_ALL = -1n;
const KEYS = ['a', 'b', 'c', 'd'] as const;

interface Seen {
  readonly revision: number;
  readonly key: string;
  readonly isDelete: boolean;
}

/** A watcher and the events that it has received. */
interface Followed {
  readonly options: WatcherOptions;
  readonly firstRevision: number;
  readonly seen: Seen[];
  cancelled: boolean;
  compactRevision: number;
}

function watcherOptions(overrides: Partial<WatcherOptions>): WatcherOptions {
  return {
    key: 'a',
    range: { end: undefined },
    startRevision: 0,
    excludesPuts: false,
    excludesDeletes: false,
    wantsPreviousValues: false,
    wantsFragments: false,
    wantsProgress: false,
    ...overrides,
  };
}

/** A hub with a real store. Compares the events that clients receive with the changes made. */
class HubFixture {
  readonly store: MvccStore;
  readonly hub: WatchHub;
  readonly stream: WatchStream;
  readonly history: Seen[] = [];
  readonly #deferred: (() => void)[] = [];
  readonly #followed = new Map<bigint, Followed>();
  #nextId = 1n;

  constructor(store: MvccStore) {
    this.store = store;
    this.hub = new WatchHub({
      history: store,
      clock: { monotonicMillis: () => 0, defer: (callback) => this.#deferred.push(callback) },
      catchUpRevisions: 3,
    });
    this.stream = this.hub.newStream(() => {});
    store.setChangeListener((change) => {
      for (const { key, isDelete } of change.events) {
        this.history.push({ revision: change.revision, key, isDelete });
      }
      this.hub.notify(change);
    });
  }

  put(key: string): void {
    const transaction = this.store.write();
    transaction.put(Buffer.from(key), Buffer.from('v'), 0n);
    transaction.end();
  }

  /** Deletes b and c and puts d, in one revision. */
  deleteAndPut(): void {
    const transaction = this.store.write();
    transaction.deleteRange('b', 'd');
    transaction.put(Buffer.from('d'), Buffer.from('v'), 0n);
    transaction.end();
  }

  watch(options: WatcherOptions): void {
    const { currentRevision } = this.store;
    const id = this.#nextId++;
    const firstRevision = options.startRevision || currentRevision + 1;
    const followed = { options, firstRevision, seen: [], cancelled: false, compactRevision: 0 };
    this.#followed.set(id, followed);
    this.stream.create(id, options);
  }

  runDeferred(): boolean {
    const callbacks = this.#deferred.splice(0);
    for (const callback of callbacks) callback();
    return callbacks.length > 0;
  }

  /** Reads up to `count` responses, as a client would. */
  take(count: number): boolean {
    let took = false;
    for (let i = 0; i < count; i++) {
      const message = this.stream.take();
      if (message === undefined) break;
      took = true;
      if (message.watchId === PROGRESS_FOR_ALL) {
        expect(message.events).toHaveLength(0);
        continue;
      }
      const followed = this.#followed.get(message.watchId);
      if (followed === undefined) throw new Error('a response for an unknown watcher');
      expect(followed.cancelled).toBe(false);
      if (message.canceled) {
        followed.cancelled = true;
        followed.compactRevision = message.compactRevision;
      }
      const before = followed.seen.at(-1)?.revision ?? 0;
      for (const { type, kv } of eventsOf(message.events)) {
        const revision = kv?.modRevision ?? 0;
        // The events of a revision are never split between two responses.
        expect(revision).toBeGreaterThan(before);
        expect(revision).toBeLessThanOrEqual(message.revision);
        const key = kv?.key.toString() ?? '';
        followed.seen.push({ revision, key, isDelete: type === Event_EventType.DELETE });
      }
    }
    return took;
  }

  /** Reads all responses, and compares the events of each watcher with the changes made. */
  check(): void {
    for (let i = 0; this.runDeferred() || this.take(1000); i++) {
      if (i > 10_000) throw new Error('catching up does not end');
    }
    for (const {
      options,
      firstRevision,
      seen,
      cancelled,
      compactRevision,
    } of this.#followed.values()) {
      const wanted = this.history.filter(
        ({ revision, key, isDelete }) =>
          revision >= firstRevision &&
          (options.range === 'key' ? key === options.key : key >= options.key) &&
          !(isDelete ? options.excludesDeletes : options.excludesPuts),
      );
      if (!cancelled) {
        expect(seen).toEqual(wanted);
        continue;
      }
      expect(seen).toEqual(wanted.slice(0, seen.length));
      // A watcher may only be cancelled if it has not received all of the compacted events.
      expect(firstRevision).toBeLessThan(compactRevision);
      expect(seen.at(-1)?.revision ?? 0).toBeLessThan(compactRevision);
    }
  }
}

async function withFixture(run: (fixture: HubFixture) => Promise<void> | void): Promise<void> {
  const opened = await openTestStore();
  try {
    await run(new HubFixture(opened.store));
  } finally {
    await opened.close();
  }
}

const operation = fc.oneof(
  { weight: 6, arbitrary: fc.record({ kind: fc.constant('put' as const), key: fc.nat(3) }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('change' as const) }) },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('burst' as const),
      count: fc.integer({ min: 1, max: 200 }),
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('compact' as const), back: fc.nat(20) }) },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant('watch' as const),
      key: fc.nat(3),
      isRange: fc.boolean(),
      // The start revision relative to the current one, or null to watch only new changes.
      start: fc.option(fc.integer({ min: -30, max: 5 })),
      excludesPuts: fc.boolean(),
      excludesDeletes: fc.boolean(),
      wantsPreviousValues: fc.boolean(),
    }),
  },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('take' as const), count: fc.nat(150) }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('turn' as const) }) },
);

describe('WatchHub', () => {
  it('sends every watcher each event once and in order, and splits no revision', async () => {
    await fc.assert(
      fc.property(fc.array(operation, { maxLength: 60 }), (operations) =>
        withFixture(async (fixture) => {
          for (const step of operations) {
            const { currentRevision, compactRevision } = fixture.store;
            if (step.kind === 'put') fixture.put(KEYS[step.key] ?? 'a');
            if (step.kind === 'change') fixture.deleteAndPut();
            if (step.kind === 'burst') for (let i = 0; i < step.count; i++) fixture.put('b');
            if (step.kind === 'take') fixture.take(step.count);
            if (step.kind === 'turn') fixture.runDeferred();
            if (step.kind === 'compact') {
              const revision = currentRevision - step.back;
              if (revision > Math.max(0, compactRevision)) await fixture.store.compact(revision);
            }
            if (step.kind === 'watch') {
              const key = KEYS[step.key] ?? 'a';
              const { excludesPuts, excludesDeletes, wantsPreviousValues } = step;
              const startRevision =
                step.start === null ? 0 : Math.max(1, currentRevision + step.start);
              fixture.watch({
                ...watcherOptions({ excludesPuts, excludesDeletes, wantsPreviousValues }),
                key,
                range: step.isRange ? { end: undefined } : 'key',
                startRevision,
              });
            }
          }
          fixture.check();
        }),
      ),
      { numRuns: 300 },
    );
  });

  it('does not read a large history in a single turn', async () => {
    await withFixture((fixture) => {
      const transaction = (): void => {
        const write = fixture.store.write();
        write.put(Buffer.from('a'), Buffer.alloc(1024 * 1024), 0n);
        write.end();
      };
      for (let i = 0; i < 40; i++) transaction();
      fixture.watch(
        watcherOptions({ key: 'a', range: 'key', startRevision: 1, excludesPuts: true }),
      );
      let turns = 0;
      while (fixture.runDeferred()) turns++;
      expect(turns).toBeGreaterThan(2);
      fixture.put('a');
      fixture.check();
    });
  });

  it('limits the progress reports, but not the events, for a client that does not read', async () => {
    await withFixture((fixture) => {
      fixture.watch(watcherOptions({ wantsProgress: true }));
      for (let i = 0; i < 10 * WATCH_STREAM_CAPACITY; i++) fixture.stream.tickProgress();
      for (let i = 0; i < 10 * WATCH_STREAM_CAPACITY; i++) fixture.stream.requestProgress();
      expect(fixture.stream.queued).toBeLessThanOrEqual(WATCH_STREAM_CAPACITY);
      for (let i = 0; i < 2 * WATCH_STREAM_CAPACITY; i++) {
        fixture.put('a');
        fixture.stream.tickProgress();
        fixture.stream.requestProgress();
      }
      fixture.check();
    });
  });

  it('serves a client that is always a little behind', async () => {
    await withFixture((fixture) => {
      fixture.watch(watcherOptions({}));
      for (let i = 0; i < 5000; i++) {
        fixture.put('a');
        if (i > 0) fixture.take(1);
        fixture.runDeferred();
        expect(fixture.stream.queued).toBeGreaterThan(0);
      }
      fixture.check();
    });
  });
});
