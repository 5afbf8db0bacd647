import { describe, expect, it } from 'vitest';
import { META, type MetaRow, metaFormOf, readMeta } from '../../src/storage/mvcc/meta-rows.js';
import { MetaReader } from '../../src/storage/offline/meta-reader.js';
import { DatabaseRowError } from '../../src/storage/offline/row-error.js';

const NUMBER = Buffer.from('0000000100000002', 'hex');
const REVISION = Buffer.from('00000000000000075f0000000000000000', 'hex');
const CONF_STATE = '{"voters":[1],"auto_leave":false}';

/** Returns a lookup in a bucket with at most one row. */
const only = (name: string, value: Buffer | undefined) => (key: Uint8Array) =>
  Buffer.from(name).equals(key) ? value : undefined;
const fileWith = (name: string, value: Buffer | undefined) =>
  new MetaReader('db', async (key) => only(name, value)(key));

describe.each<[string, MetaRow<unknown>, Buffer, unknown]>([
  ['consistent_index', META.appliedIndex, NUMBER, 2 ** 32 + 2],
  ['term', META.term, Buffer.alloc(8), 0],
  ['scheduledCompactRev', META.scheduledCompaction, REVISION, 7],
  ['finishedCompactRev', META.finishedCompaction, REVISION, 7],
  ['confState', META.confState, Buffer.from(CONF_STATE), CONF_STATE],
  ['storageVersion', META.storageVersion, Buffer.from('3.6.0'), '3.6.0'],
])('the row %s', (name, row, stored, meaning) => {
  it.each([
    ['is decoded', stored, meaning],
    ['may be missing', undefined, undefined],
  ])('%s, in a file and in a backend', async (_, value, expected) => {
    const file = fileWith(name, value);
    expect(await file.get(row)).toBe(expected);
    expect(await file.getIfSound(row)).toBe(expected);
    expect(readMeta({ get: (_bucket, key) => only(name, value)(key) }, row)).toBe(expected);
  });
});

it.each<[MetaRow<number>, Buffer, string]>([
  [META.appliedIndex, Buffer.alloc(0), 'a number of 0 bytes instead of 8'],
  [META.appliedIndex, NUMBER.subarray(1), 'a number of 7 bytes instead of 8'],
  [META.term, Buffer.alloc(9, 1), 'a number of 9 bytes instead of 8'],
  [META.scheduledCompaction, NUMBER, 'its value is not a revision'],
  [META.finishedCompaction, Buffer.alloc(REVISION.length), 'its value is not a revision'],
])('a malformed row is damage, or counts as missing: %#', async (row, value, reason) => {
  const file = fileWith(row.name, value);
  await expect(file.get(row)).rejects.toEqual(new DatabaseRowError('db', 'meta', row.key, reason));
  expect(await file.getIfSound(row)).toBeUndefined();
  expect(await file.bytes(row)).toBe(value);
});

it('a page that cannot be read never counts as a missing row', async () => {
  const file = new MetaReader('db', () => Promise.reject(new Error('damaged page')));
  await expect(file.getIfSound(META.appliedIndex)).rejects.toThrow('damaged page');
});

it('a row of a later release has no form that it could violate', () => {
  expect(metaFormOf(Buffer.from('term2'))).toBe('text');
});
