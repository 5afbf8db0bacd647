import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { BackendDamageError } from '../../../src/storage/backend/backend.js';
import { LMDB_FILE_NAME, LmdbBackend } from '../../../src/storage/backend/lmdb.js';
import { RowBatch } from '../../../src/storage/backend/row-batch.js';
import { keyChecksum, withChecksum } from '../../../src/storage/backend/row-checksum.js';
import { encodeRevisionKey } from '../../../src/storage/mvcc/revision-key.js';
import { MvccStore } from '../../../src/storage/mvcc/store.js';
import { ManualClock } from '../../support/manual-clock.js';
import { tempDir } from '../../support/temp-dir.js';
import { put, storeOptions, TestLeases } from '../mvcc/support.js';

const rowOf = (main: number, length: number) => {
  const [key, value] = [encodeRevisionKey(main, 0), Buffer.alloc(length, main)];
  return { key, value, stored: withChecksum(value, keyChecksum('key', key)) };
};

describe('a batch of rows', () => {
  it('keeps its values valid, over many chunks', () => {
    const batch = new RowBatch();
    const rows = Array.from({ length: 2000 }, (_, at) => rowOf(at, at));
    const values = rows.map(({ key, stored }) => batch.add(key, stored));
    expect(batch.finish()).toBe(true);
    expect(values.every((value, at) => value.equals(rows[at]?.value as Buffer))).toBe(true);
  });

  it('notices each flipped bit, and forgets it afterwards', () => {
    const batch = new RowBatch();
    const rows = [rowOf(1, 0), rowOf(2, 33), rowOf(3, 100)];
    const areSound = () => {
      for (const { key, stored } of rows) batch.add(key, stored);
      return batch.finish();
    };
    const missed: number[] = [];
    for (const bytes of rows.flatMap(({ key, stored }) => [key, stored])) {
      for (let bit = 0; bit < 8 * bytes.length; bit++) {
        const before = bytes.readUInt8(bit >> 3);
        bytes.writeUInt8(before ^ (1 << (bit & 7)), bit >> 3);
        if (areSound()) missed.push(bit);
        bytes.writeUInt8(before, bit >> 3);
      }
    }
    expect(missed).toEqual([]);
    expect(areSound()).toBe(true);
  });

  it('notices zeros, exchanged values, and damage in an earlier chunk', () => {
    const batch = new RowBatch();
    const [one, other] = [rowOf(1, 1000), rowOf(2, 1000)];
    batch.add(one.key, Buffer.alloc(1004));
    expect(batch.finish()).toBe(false);
    batch.add(one.key, other.stored);
    batch.add(other.key, one.stored);
    expect(batch.finish()).toBe(false);
    batch.add(one.key, other.stored);
    for (let count = 0; count < 200; count++) batch.add(one.key, one.stored);
    expect(batch.finish()).toBe(false);
  });
});

it('a scan passes no damaged row on, and names it', async () => {
  const directory = await tempDir();
  const failures: Error[] = [];
  const onFatal = (error: Error) => failures.push(error);
  const clock = new ManualClock();
  const backend = await LmdbBackend.open({ directory, clock, noSync: true, onFatal });
  onTestFinished(() => backend.close().catch((error) => expect(failures).toContain(error)));
  const store = await MvccStore.open(storeOptions(backend, new TestLeases()));
  for (let at = 10; at < 60; at++) put(store, `key-${at}`, `balance-${at}=1000`);
  await backend.commit();
  const scan = (seen: string[]) => {
    const note = (bytes: Buffer) => void seen.push(bytes.toString('latin1'));
    const sink = { addFields: note, addKeyValue: note };
    const limits = { visited: 100, fetched: 100, rows: 100, bytes: 1e6 };
    store.reader.scan('key-', 'key.', store.currentRevision, sink).step(limits);
    return seen;
  };
  expect(
    scan([])
      .join()
      .match(/balance-\d+=1000/g),
  ).toHaveLength(50);

  const path = join(directory, LMDB_FILE_NAME);
  const file = readFileSync(path);
  file.write('balance-30=9', file.lastIndexOf('balance-30=1'));
  writeFileSync(path, file, { flag: 'r+' });
  const seen: string[] = [];
  expect(() => scan(seen)).toThrow(/key-30.*does not match its checksum/);
  expect(seen.join()).not.toContain('9000');
  expect(failures).toEqual([expect.any(BackendDamageError)]);
});
