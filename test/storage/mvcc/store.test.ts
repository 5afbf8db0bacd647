import { describe, expect, it } from 'vitest';
import { keyText } from '../../../src/base/bytes.js';
import { etcdError } from '../../../src/protocol/proto/errors.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { snapshotRows } from '../../../src/storage/backend/row-source.js';
import { encodeRevisionKey } from '../../../src/storage/mvcc/revision-key.js';
import type { MvccStore } from '../../../src/storage/mvcc/store.js';
import type { MvccChange } from '../../../src/storage/mvcc/types.js';
import {
  del,
  get,
  openClosingStore,
  openTestStore,
  put,
  show,
  TestLeases,
  type TestStore,
} from './support.js';

async function threeFoos(): Promise<TestStore> {
  const test = await openClosingStore();
  for (const key of ['foo', 'foo1', 'foo2']) {
    put(test.store, key);
  }
  return test;
}

it('an empty store is at revision 1', async () => {
  const { store } = await openClosingStore();
  expect([store.currentRevision, store.compactRevision]).toEqual([1, -1]);
  expect(get(store, 'a')).toEqual([]);
});

describe('put', () => {
  it('increases revision and version, and stores the lease', async () => {
    const { store } = await openClosingStore();
    for (let i = 1; i <= 10; i++) {
      expect(put(store, 'foo', 'bar', BigInt(i))).toBe(i + 1);
      expect(get(store, 'foo')).toMatchObject([
        { createRevision: 2, modRevision: i + 1, version: i, lease: BigInt(i) },
      ]);
    }
  });

  it('starts again at version 1 after a deletion', async () => {
    const { store } = await openClosingStore();
    for (let i = 0; i < 10; i++) {
      expect(put(store, 'foo')).toBe(2 * i + 2);
      expect(show(get(store, 'foo'))).toEqual([`foo=(${2 * i + 2},${2 * i + 2},1)`]);
      expect(del(store, 'foo')).toEqual({ deleted: 1, rev: 2 * i + 3 });
      expect(get(store, 'foo', '', 2 * i + 3)).toEqual([]);
      expect(store.currentRevision).toBe(2 * i + 3);
    }
  });

  it('moves a key to another lease', async () => {
    const { store, leases } = await openClosingStore();
    put(store, 'k', '', 1n);
    put(store, 'k', '', 1n);
    expect(leases.leaseOf('k')).toBe(1n);
    put(store, 'k', '', -2n);
    expect(leases.leaseOf('k')).toBe(-2n);
    put(store, 'k');
    expect(leases.leaseOf('k')).toBe(0n);
    put(store, 'k', '', 3n);
    del(store, 'k');
    expect(leases.leaseOf('k')).toBe(0n);
  });
});

describe('delete', () => {
  it('uses no revision if the key does not exist', async () => {
    const { store } = await openClosingStore();
    put(store, 'foo');
    expect(del(store, 'foo')).toEqual({ deleted: 1, rev: 3 });
    for (let i = 0; i < 10; i++) {
      expect(del(store, 'foo')).toEqual({ deleted: 0, rev: 3 });
    }
  });

  it.each([
    ['foo', 'foo1', 1, 5],
    ['foo', 'foo2', 2, 5],
    ['foo', 'foo3', 3, 5],
    ['foo3', 'foo8', 0, 4],
    ['foo3', '', 0, 4],
    ['foo2', 'foo', 0, 4],
    ['foo1', '\0', 2, 5],
  ])('deletes the range from %s to %s', async (key, end, deleted, rev) => {
    const { store } = await threeFoos();
    expect(del(store, key, end)).toEqual({ deleted, rev });
    expect(store.currentRevision).toBe(rev);
  });
});

describe('reading', () => {
  it('returns the state at an old revision', async () => {
    const { store } = await threeFoos();
    const keys = (rev: number): string[] => get(store, 'foo', 'foo3', rev).map((kv) => `${kv.key}`);
    expect(keys(2)).toEqual(['foo']);
    expect(keys(3)).toEqual(['foo', 'foo1']);
    for (const rev of [4, 0, -1]) {
      expect(keys(rev)).toEqual(['foo', 'foo1', 'foo2']);
    }
    expect(get(store, 'foo', 'foo')).toEqual([]);
  });

  it('rejects compacted and future revisions', async () => {
    const { store } = await threeFoos();
    void store.compact(4);
    for (const rev of [1, 2, 3]) {
      expect(() => get(store, 'foo', '', rev)).toThrow(etcdError('Compacted'));
    }
    for (const rev of [-1, 0, 4]) {
      expect(get(store, 'foo', '', rev)).toHaveLength(1);
    }
    for (const rev of [5, 100]) {
      expect(() => get(store, 'foo', '', rev)).toThrow(etcdError('FutureRev'));
    }
  });

  it('sees its own writes in a write transaction', async () => {
    const { store } = await openClosingStore();
    put(store, 'other');
    const txn = store.write();
    expect(txn.revision).toBe(2);
    expect(txn.put(Buffer.from('foo'), Buffer.from('bar'), 0n)).toBe(3);
    expect(txn.revision).toBe(3);
    expect(txn.select('foo', '', txn.revision, 0)).toEqual([
      { key: 'foo', main: 3, sub: 0, created: 3, version: 1 },
    ]);
    expect(txn.count('a', '\0', 3)).toBe(2);
    expect(txn.count('a', '\0', 2)).toBe(1);
    expect(txn.deleteRange('foo', '')).toBe(1);
    expect(txn.revision).toBe(3);
    expect(txn.select('foo', '', txn.revision, 0)).toEqual([]);
    txn.end();
    expect(store.currentRevision).toBe(3);
  });

  it('counts a range at the newest and at an old revision', async () => {
    const { store } = await threeFoos();
    del(store, 'foo1');
    const { reader } = store;
    expect(reader.count('foo', 'foo2', 5)).toBe(1);
    expect(reader.count('foo', 'foo2', 4)).toBe(2);
    expect(reader.count('foo', '\0', 5)).toBe(2);
    expect(reader.count('foo3', 'foo', 5)).toBe(0);
    expect(reader.count('foo1', '', 5)).toBe(0);
    expect(reader.count('foo1', '', 4)).toBe(1);
  });

  it('rejects a second write transaction while one is open, and rejects any use of an ended transaction', async () => {
    const { store } = await openClosingStore();
    const txn = store.write();
    expect(() => store.write()).toThrow('a write transaction is open already');
    txn.end();
    const ended = 'the write transaction has ended';
    expect(() => txn.put(Buffer.from('k'), Buffer.from('v'), 0n)).toThrow(ended);
    expect(() => txn.end()).toThrow(ended);
    store.write().end();
  });
});

describe('changes', () => {
  it('are reported with all their events, once their revision can be read', async () => {
    const { store } = await openClosingStore();
    const seen: [MvccChange, number][] = [];
    store.setChangeListener((change) => seen.push([change, store.currentRevision]));
    put(store, 'a', '1');
    const txn = store.write();
    txn.put(Buffer.from('b'), Buffer.from('2'), 0n);
    txn.deleteRange('a', '');
    txn.end();
    store.write().end();
    expect(seen.map(([{ revision }, current]) => [revision, current])).toEqual([
      [2, 2],
      [3, 3],
    ]);
    const [, [change] = [undefined]] = seen;
    const events = [...(change?.events ?? [])];
    expect(events).toMatchObject([
      { isDelete: false, key: 'b', isCreate: true, modRevision: 3 },
      { isDelete: true, key: 'a', isCreate: false, modRevision: 3 },
    ]);
    expect(events[1]?.keyValue.toString('hex')).toBe('0a01611803');
  });

  it('can be read again from any revision, with the same contents', async () => {
    const { store } = await openClosingStore();
    const announced: MvccChange[] = [];
    store.setChangeListener((change) => announced.push(change));
    put(store, 'a', '1');
    put(store, 'a', '2', 9n);
    del(store, 'a');
    const txn = store.write();
    txn.put(Buffer.from('a'), Buffer.from('3'), 0n);
    txn.put(Buffer.from('b'), Buffer.alloc(0), 0n);
    txn.end();
    for (let from = 0; from <= 6; from++) {
      expect([...store.changesFrom(from)]).toEqual(announced.filter((c) => c.revision >= from));
    }
  });

  it('are the same in memory and on disk when many keys are deleted', async () => {
    const { store, leases, restart } = await openClosingStore();
    const keys = Array.from({ length: 1000 }, (_, n) => `k${1000 + n}`);
    for (const key of keys) put(store, key, 'v', key.endsWith('7') ? 7n : 0n);
    let announced: MvccChange | undefined;
    store.setChangeListener((change) => {
      announced = change;
    });
    const txn = store.write();
    txn.put(Buffer.from('a'), Buffer.alloc(0), 0n);
    expect(txn.deleteRange('k1100', 'k1900')).toBe(800);
    txn.put(Buffer.from('k1500'), Buffer.alloc(0), 0n);
    txn.end();
    const events = [...(announced?.events ?? [])];
    expect(announced?.events.length).toBe(802);
    expect(events.map(({ key }) => key)).toEqual(['a', ...keys.slice(100, 900), 'k1500']);
    expect(leases.keys.size).toBe(20);
    const check = (same: MvccStore): void => {
      expect([...same.changesFrom(same.currentRevision)]).toEqual([{ revision: 1002, events }]);
      expect(same.keys).toBe(202);
      expect(same.reader.count('k', 'l', 1001)).toBe(1000);
      expect(same.reader.lookUp('k1500', 1002)).toMatchObject({ main: 1002, sub: 801, version: 1 });
      expect(same.reader.lookUp('k1501', 1002)).toBeUndefined();
      expect(same.reader.lookUp('k1501', 1001)).toMatchObject({ version: 1 });
    };
    check(store);
    check((await restart()).store);
  });

  it('have previous values until those values are compacted', async () => {
    const { store } = await openClosingStore();
    put(store, 'a', '1');
    put(store, 'a', '2');
    put(store, 'a', '3');
    const valueAt = (revision: number): string | undefined => {
      const bytes = store.keyValueAt('a', revision);
      return bytes && KeyValue.decode(bytes).value.toString();
    };
    expect([1, 2, 3, 4].map(valueAt)).toEqual([undefined, '1', '2', '3']);
    void store.compact(3);
    expect([1, 2, 3, 4].map(valueAt)).toEqual([undefined, undefined, '2', '3']);
  });
});

describe('opening', () => {
  it('attaches keys to the leases that still exist', async () => {
    const first = await openClosingStore({ leases: new TestLeases([1n, 2n]) });
    put(first.store, 'a', '', 1n);
    put(first.store, 'b', '', 2n);
    put(first.store, 'c', '', 2n);
    put(first.store, 'd', '', 3n);
    put(first.store, 'b');
    del(first.store, 'c');
    const { store, leases } = await first.restart();
    expect([...leases.keys]).toEqual([['a', 1n]]);
    expect(get(store, 'd')[0]?.lease).toBe(3n);
  });

  it('rejects a row that is not a KeyValue, and names its revision', async () => {
    const first = await openClosingStore();
    first.backend.put('key', encodeRevisionKey(2, 0), Buffer.from([0x0a, 0x7f]));
    await first.close();
    await expect(openTestStore({ disk: first.backend.disk })).rejects.toThrow(
      /the row of revision 2\/0 in the bucket key can't be read: .*truncated/,
    );
  });
});

it('a restore replaces the contents of the store with the contents of the new backend', async () => {
  const { store, backend } = await openClosingStore();
  put(store, 'old');
  const old = store.reader;
  const other = await openClosingStore();
  put(other.store, 'new1');
  put(other.store, 'new2');
  const view = await other.backend.snapshot();
  await store.stopCompactions();
  const restorer = store.newRestorer();
  for (const [key, value] of view.range('key', Buffer.alloc(1))) restorer.add(key, value);
  expect(store.reader).toBe(old);
  await backend.replaceWith(snapshotRows(view), () => store.adopt(restorer));
  view.close();
  expect(get(store, '\0', '\0').map((kv) => keyText(kv.key))).toEqual(['new1', 'new2']);
  expect(store.currentRevision).toBe(3);
  await store.compact(2);
  put(store, 'new3');
  expect(store.currentRevision).toBe(4);
});
