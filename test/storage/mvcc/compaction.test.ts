import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { type LogFields, silentLogger } from '../../../src/base/logger.js';
import { silentCounter } from '../../../src/base/metrics.js';
import type { Clock } from '../../../src/base/platform/time/clock.js';
import { etcdError } from '../../../src/protocol/proto/errors.js';
import { MAX_BATCH_FACTOR, MAX_TURN_STEPS } from '../../../src/storage/mvcc/compaction.js';
import { silentMvccMetrics } from '../../../src/storage/mvcc/metrics.js';
import { encodeRevisionKey } from '../../../src/storage/mvcc/revision-key.js';
import { del, eagerClock, get, openClosingStore, put, show, stateAt } from './support.js';

describe('compact', () => {
  it('keeps everything readable from the compacted revision on', async () => {
    const { store } = await openClosingStore();
    put(store, 'foo', 'bar0');
    put(store, 'foo', 'bar1');
    del(store, 'foo');
    put(store, 'foo', 'bar2');
    const expected = new Map([
      [1, [2, 'foo=bar0(2,2,1)']],
      [2, [3, 'foo=bar1(2,3,2)']],
      [3, [4]],
      [4, [5, 'foo=bar2(5,5,1)']],
    ] as const);
    for (const [at, [rev, ...state]] of expected) {
      await store.compact(at);
      expect(show(get(store, 'foo', '', rev)), `compacted at ${at}`).toEqual(state);
    }
  });

  it('accepts revisions after the compacted revision up to the current revision, and 0 before the first compaction', async () => {
    const { store } = await openClosingStore();
    for (let i = 0; i < 3; i++) {
      put(store, 'foo');
    }
    void store.compact(0);
    void store.compact(1);
    expect(() => store.compact(1)).toThrow(etcdError('Compacted'));
    void store.compact(4);
    expect(() => store.compact(5)).toThrow(etcdError('FutureRev'));
    expect(() => store.compact(100)).toThrow(etcdError('FutureRev'));
    await store.whenCompactionsEnd();
    expect(show(get(store, 'foo'))).toEqual(['foo=(2,4,3)']);
  });

  it('does not change the state from the compacted revision on, not even after a restart', async () => {
    const first = await openClosingStore();
    for (let i = 1; i <= 5; i++) {
      put(first.store, `foo${i}`);
    }
    del(first.store, 'foo1');
    await first.store.compact(7);
    put(first.store, 'foo6');
    const before = [7, 8].map((rev) => stateAt(first.store, rev));
    const { store } = await first.restart();
    expect(store.currentRevision).toBe(8);
    expect([7, 8].map((rev) => stateAt(store, rev))).toEqual(before);
    expect(before[0]).toHaveLength(4);
  });

  it('keeps the current revision across a restart if no key is left', async () => {
    const first = await openClosingStore();
    for (let i = 0; i < 3; i++) {
      put(first.store, 'foo');
    }
    del(first.store, 'foo');
    await first.store.compact(5);
    const { store } = await first.restart();
    expect(store.currentRevision).toBe(5);
    expect(get(store, 'foo')).toEqual([]);
  });

  it('logs what a compaction has done', async () => {
    const lines: unknown[] = [];
    const info = (message: string, fields?: LogFields) => lines.push([message, fields]);
    const { store } = await openClosingStore({ logger: { ...silentLogger, info } });
    for (let count = 0; count < 10; count++) put(store, 'k', `${count}`);
    await store.compact(8);
    const { hash } = await store.hashKeyValues(8);
    expect(lines).toEqual([
      [
        'finished scheduled compaction',
        {
          'compact-revision': 8,
          took: expect.stringMatching(/^[\d.]+(µs|ms|s)$/),
          'number-of-keys-compacted': 6,
          hash,
          'current-db-size-bytes': expect.any(Number),
          'current-db-size': expect.stringMatching(/B$/),
          'current-db-size-in-use-bytes': expect.any(Number),
          'current-db-size-in-use': expect.stringMatching(/B$/),
        },
      ],
    ]);
  });

  it('resumes a scheduled compaction after a restart', async () => {
    const first = await openClosingStore();
    for (let i = 0; i < 3; i++) {
      put(first.store, 'foo');
    }
    const meta = (name: string): Buffer => Buffer.from(name);
    first.backend.put('meta', meta('scheduledCompactRev'), encodeRevisionKey(2, 0));
    const { store, backend } = await first.restart();
    expect(() => get(store, 'foo', '', 1)).toThrow(etcdError('Compacted'));
    await store.whenCompactionsEnd();
    expect(backend.get('meta', meta('finishedCompactRev'))).toEqual(encodeRevisionKey(2, 0));
    // No row is deleted: the row at revision 2 is visible at the compacted revision, and the rows
    // at 3 and 4 are newer.
    expect([...backend.range('key', Buffer.alloc(1))]).toHaveLength(3);
  });

  it('restores at least the compacted revision if an older server deleted the last rows', async () => {
    for (const name of ['scheduledCompactRev', 'finishedCompactRev']) {
      const first = await openClosingStore();
      put(first.store, 'foo');
      first.backend.put('meta', Buffer.from(name), encodeRevisionKey(9, 0));
      const { store } = await first.restart();
      expect([store.compactRevision, store.currentRevision]).toEqual([9, 9]);
      expect(put(store, 'bar')).toBe(10);
    }
  });

  it('restores the current revision from the last row, and the compacted revision from the meta bucket', async () => {
    const first = await openClosingStore();
    const { backend } = first;
    for (const name of ['scheduledCompactRev', 'finishedCompactRev']) {
      backend.put('meta', Buffer.from(name), encodeRevisionKey(3, 0));
    }
    // KeyValue{key foo, create 3, mod 3, version 1} and the tombstone KeyValue{key foo}.
    backend.put('key', encodeRevisionKey(3, 0), Buffer.from('0a03666f6f100318032001', 'hex'));
    backend.put('key', encodeRevisionKey(5, 0, true), Buffer.from('0a03666f6f', 'hex'));
    const { store } = await first.restart();
    expect([store.compactRevision, store.currentRevision]).toEqual([3, 5]);
    expect(show(get(store, 'foo', '', 4))).toEqual(['foo=(3,3,1)']);
    expect(get(store, 'foo', '', 5)).toEqual([]);
  });

  it('deletes rows in batches over several turns, while the store is written to', async () => {
    const { store, backend } = await openClosingStore({ compactionBatchLimit: 7 });
    for (let i = 0; i < 100; i++) {
      put(store, `k${i % 10}`, `${i}`);
    }
    const compaction = store.compact(91);
    put(store, 'k0', 'during');
    expect(() => stateAt(store, 90)).toThrow(etcdError('Compacted'));
    const during = stateAt(store, 91);
    await compaction;
    expect(stateAt(store, 91)).toEqual(during);
    // One row per key remains at revision 91, plus the rows of revisions 92 to 102.
    expect([...backend.range('key', Buffer.alloc(1))]).toHaveLength(10 + 11);
  });

  it('deletes only a few rows per turn, even with large batches and large values', async () => {
    const deleted: number[] = [];
    const compactedRows = { ...silentCounter, inc: (rows = 1) => void deleted.push(rows) };
    const metrics = { ...silentMvccMetrics, compactedRows };
    const { store } = await openClosingStore({ compactionBatchLimit: 1_000_000, metrics });
    for (let i = 0; i < 5000; i++) put(store, 'small', `${i}`);
    for (let i = 0; i < 8; i++) put(store, 'large', 'x'.repeat(2 * 1024 * 1024));
    await store.compact(store.currentRevision);
    expect(deleted.reduce((sum, rows) => sum + rows)).toBe(4999 + 7);
    expect(Math.max(...deleted)).toBeLessThanOrEqual(1000);
    expect(deleted.filter((rows) => rows === 2).length).toBeGreaterThanOrEqual(3);
  });

  it('allows correct reads and writes in every turn while thousands of keys are compacted', async () => {
    const { store } = await openClosingStore();
    const keyOf = (i: number): string => `k${String(i).padStart(5, '0')}`;
    for (let round = 0; round < 3; round++) {
      for (let i = round; i < 2400; i += round + 1) {
        put(store, keyOf(i), `${round}`);
      }
    }
    del(store, keyOf(1000), keyOf(1800));
    put(store, keyOf(1500), 'again');
    const at = store.currentRevision;
    const expected = stateAt(store, at);
    let isDone = false;
    void store.compact(at).then(() => {
      isDone = true;
    });
    for (let turn = 0; !isDone; turn++) {
      await nextTurn();
      put(store, keyOf(turn * 7), 'during');
      del(store, keyOf(turn * 11), keyOf(turn * 11 + 5));
      expect(stateAt(store, at)).toEqual(expected);
      expect(store.reader.count('k', 'l', at)).toBe(expected.length);
      expect(store.reader.count('k', 'l', store.currentRevision)).toBe(get(store, 'k', 'l').length);
    }
    expect(stateAt(store, at)).toEqual(expected);
  });

  it('runs compactions one after another if they are requested in the same turn', async () => {
    const { store, backend } = await openClosingStore({ compactionBatchLimit: 3 });
    for (let i = 0; i < 30; i++) {
      put(store, `k${i % 3}`);
    }
    const compactions = [5, 10, 31].map((revision) => store.compact(revision));
    await Promise.all(compactions);
    expect([...backend.range('key', Buffer.alloc(1))]).toHaveLength(3);
    expect(store.compactionHashes.map(({ revision }) => revision)).toEqual([5]);
  });

  it('is interrupted by close and resumed at the next start', async () => {
    const first = await openClosingStore({ compactionBatchLimit: 2 });
    for (let i = 0; i < 50; i++) {
      put(first.store, 'k');
    }
    const physical = first.store.compact(51);
    const stopped = expect(physical).rejects.toThrow(etcdError('Stopped'));
    const { store, backend } = await first.restart();
    await stopped;
    expect(() => get(store, 'k', '', 50)).toThrow(etcdError('Compacted'));
    await store.whenCompactionsEnd();
    expect([...backend.range('key', Buffer.alloc(1))]).toHaveLength(1);
  });

  it('reports a failure of the backend', async () => {
    const failures: Error[] = [];
    const { store, backend } = await openClosingStore({ onFatal: (error) => failures.push(error) });
    put(store, 'k');
    backend.commit = () => Promise.reject(new Error('disk on fire'));
    await expect(store.compact(2)).rejects.toThrow('disk on fire');
    expect(failures.map((error) => error.message)).toEqual(['disk on fire']);
  });
});

it.each([
  [0, 99],
  [1000, Math.ceil(99 / MAX_BATCH_FACTOR)],
])(
  'if each pause is %d ms late, a compaction of 100 batches pauses %d times',
  async (late, expected) => {
    let now = 0;
    let pauses = 0;
    const clock: Clock = {
      ...eagerClock,
      monotonicMillis: () => now,
      setTimer(millis, callback) {
        now += millis + late;
        pauses++;
        return eagerClock.setTimer(millis, callback);
      },
    };
    const { store } = await openClosingStore({ clock, compactionBatchLimit: 10 });
    for (let row = 0; row < 995; row++) put(store, 'key', 'value');
    await store.compact(store.currentRevision);
    expect(pauses).toBe(expected);
    expect([...store.changesFrom(1)]).toHaveLength(1);
  },
);

it('does more of a compaction in each turn if other work makes the turns long', async () => {
  const turnsWith = async (turnMillis: number) => {
    let turns = 0;
    const clock: Clock = {
      ...eagerClock,
      monotonicMillis: () => turns * turnMillis,
      defer(callback) {
        turns++;
        eagerClock.defer(callback);
      },
    };
    const { store } = await openClosingStore({ clock, compactionBatchLimit: 1_000_000 });
    for (let row = 0; row < 20_000; row++) put(store, `key${row % 10_000}`);
    turns = 0;
    await store.compact(store.currentRevision);
    expect([...store.changesFrom(1)]).toHaveLength(10_000);
    return turns;
  };
  const steps = await turnsWith(0);
  expect(steps).toBeGreaterThan(30);
  expect(await turnsWith(1000)).toBe(Math.ceil(steps / MAX_TURN_STEPS));
});

describe('compactions that wait for another one', () => {
  async function openLogged() {
    const finished: unknown[] = [];
    const info = (_: string, fields?: LogFields) => finished.push(fields?.['compact-revision']);
    const logger = { ...silentLogger, info };
    const { store, backend } = await openClosingStore({ logger, compactionBatchLimit: 2 });
    for (let i = 0; i < 40; i++) {
      if (i % 5 === 3) del(store, `k${i % 3}`);
      else put(store, `k${i % 3}`, `${i}`);
    }
    return { store, finished, rows: () => [...backend.range('key', Buffer.alloc(1))] };
  }

  it('share one pass, which leaves the same rows', async () => {
    const revisions = [10, 15, 20, 22, 35];
    const apart = await openLogged();
    for (const revision of revisions) await apart.store.compact(revision);
    const { store, finished, rows } = await openLogged();
    await Promise.all(revisions.map((revision) => store.compact(revision)));
    expect(finished).toEqual([10, 35]);
    expect(rows()).toEqual(apart.rows());
    expect(await store.hashKeyValues(0)).toEqual(await apart.store.hashKeyValues(0));
  });

  it('leave the revisions that a long read still needs', async () => {
    const { store, finished } = await openLogged();
    void store.compact(10);
    const second = store.compact(15);
    const reader = store.pin();
    const third = store.compact(35);
    await second;
    expect(finished).toEqual([10, 15]);
    reader.close();
    await third;
    expect(finished).toEqual([10, 15, 35]);
  });
});

describe('a compaction that the next one is waiting for', () => {
  async function piledUp(options: Parameters<typeof openClosingStore>[0]) {
    const { store, backend } = await openClosingStore({ compactionBatchLimit: 10, ...options });
    for (let row = 0; row < 1000; row++) put(store, 'key', 'value');
    return { store, backend, done: Promise.all([store.compact(996), store.compact(1001)]) };
  }

  it.each([
    [10, 0],
    [11, 99],
  ])('with an interval of %d ms sleeps %d times', async (compactionSleepMillis, expected) => {
    let pauses = 0;
    const setTimer: Clock['setTimer'] = (millis, callback) => {
      pauses++;
      return eagerClock.setTimer(millis, callback);
    };
    const clock = { ...eagerClock, monotonicMillis: () => 0, setTimer };
    const { store, done } = await piledUp({ clock, compactionSleepMillis });
    await done;
    expect(pauses).toBe(expected);
    expect([...store.changesFrom(1)]).toHaveLength(1);
  });

  it('gets one batch ahead of a slow commit, and stops if that commit fails', async () => {
    const failures: Error[] = [];
    const { store, backend, done } = await piledUp({ onFatal: (error) => failures.push(error) });
    let fail = (_error: Error) => {};
    backend.commit = () =>
      new Promise((_, reject) => {
        fail = reject;
      });
    for (let turn = 0; turn < 200; turn++) await nextTurn();
    expect([...store.changesFrom(1)]).toHaveLength(1000 - 10 - 10 * MAX_BATCH_FACTOR);
    fail(new Error('disk on fire'));
    await expect(done).rejects.toThrow(etcdError('Stopped'));
    expect(failures.map(({ message }) => message)).toEqual(['disk on fire']);
  });
});
