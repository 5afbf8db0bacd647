import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { encodeRangeResponse } from '../../../src/protocol/proto/hot/range.js';
import { RangeBuilder } from '../../../src/protocol/proto/hot/range-builder.js';
import type { Backend } from '../../../src/storage/backend/backend.js';
import { LmdbBackend } from '../../../src/storage/backend/lmdb.js';
import { MemoryBackend } from '../../../src/storage/backend/memory.js';
import { MvccStore } from '../../../src/storage/mvcc/store.js';
import { tempDir } from '../../support/temp-dir.js';
import { del, put, stateAt, storeOptions, TestLeases } from './support.js';

const KEYS = 40;
const CHANGES = 3000;

function openStore(backend: Backend): Promise<MvccStore> {
  const options = storeOptions(backend, new TestLeases());
  return MvccStore.open({ ...options, clock: nodeClock, compactionSleepMillis: 0 });
}

/**
 * Writes data that depends only on the arguments. Yields to the event loop regularly, so that the
 * backend can commit in between.
 */
async function write(store: MvccStore, from: number, to: number): Promise<void> {
  for (let i = from; i < to; i++) {
    const key = `key-${(i * 7919) % KEYS}`;
    if (i % 5 === 4) {
      del(store, key, i % 10 === 9 ? `${key}~` : '');
    } else {
      put(store, key, `value ${i}`.repeat(i % 7), i % 3 === 0 ? BigInt(i % 4) : 0n);
    }
    if (i % 500 === 0) {
      await nextTurn();
    }
  }
}

/**
 * Returns the state and the hash at several revisions. Omits the compacted revision, because its
 * stored hash is lost at a restart.
 */
async function observe(store: MvccStore): Promise<unknown[]> {
  const { currentRevision, compactRevision } = store;
  const seen: unknown[] = [currentRevision, compactRevision];
  for (let rev = Math.max(1, compactRevision + 1); rev <= currentRevision; rev += 97) {
    seen.push(stateAt(store, rev), await store.hashKeyValues(rev));
  }
  return seen;
}

it('the store behaves the same in LMDB and in memory, with compactions and restarts', async () => {
  const directory = await tempDir();
  const memory = await openStore(new MemoryBackend());
  let backend = await LmdbBackend.open({ directory, clock: nodeClock });
  let lmdb = await openStore(backend);
  for (const store of [memory, lmdb]) {
    await write(store, 0, CHANGES);
  }
  expect(await observe(lmdb)).toEqual(await observe(memory));
  for (const store of [memory, lmdb]) {
    const compaction = store.compact(1500);
    await write(store, CHANGES, CHANGES + 200);
    await compaction;
  }
  const compacted = await observe(memory);
  expect(await observe(lmdb)).toEqual(compacted);
  await lmdb.close();
  await backend.close();
  backend = await LmdbBackend.open({ directory, clock: nodeClock });
  lmdb = await openStore(backend);
  expect(await observe(lmdb)).toEqual(compacted);
  expect([...lmdb.changesFrom(1501)]).toEqual([...memory.changesFrom(1501)]);
  for (const store of [memory, lmdb]) {
    await store.close();
  }
  await backend.close();
});

it('scans and hashes rows of every length as in memory, whether they are cached or not', async () => {
  const backend = await LmdbBackend.open({ directory: await tempDir(), clock: nodeClock });
  const [lmdb, memory] = [await openStore(backend), await openStore(new MemoryBackend())];
  const lengths = [...Array.from({ length: 2200 }, (_, length) => length), 20_000, 300_000];
  const keyOf = (at: number) => `k${(at * 7919) % 10_000}`;
  const scanned = (store: MvccStore): Buffer => {
    const builder = new RangeBuilder();
    const scan = store.reader.scan('k', 'l', store.currentRevision, builder);
    while (scan.next !== undefined)
      scan.step({ visited: 900, fetched: 700, rows: 800, bytes: 1e6 });
    const response = builder.finish(Buffer.of(), false, 0);
    return Buffer.concat('pieces' in response ? response.pieces : [response]);
  };
  for (const every of [1, 1000, 7, 2]) {
    for (const store of [lmdb, memory]) {
      for (const [at, length] of lengths.entries()) {
        if (at % every === 0) put(store, keyOf(at), ''.padEnd(length, `${at}/${every} `));
      }
    }
    await backend.commit();
    const { reader, currentRevision } = memory;
    const rows = reader.select('k', 'l', currentRevision, 0).map((entry) => reader.fetch(entry));
    expect(scanned(lmdb).equals(encodeRangeResponse(Buffer.of(), rows, false, 0))).toBe(true);
    expect(await lmdb.hashKeyValues(0)).toEqual(await memory.hashKeyValues(0));
  }
  await lmdb.close();
  await backend.close();
});
