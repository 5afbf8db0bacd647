/** Point reads find every version of a key, or do not claim to know how many there are. */

import { describe, expect, it } from 'vitest';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { isOpen, KeyVersions, missingVersions } from '../../../src/tools/past/key-versions.js';

/** For each revision that changes the key, its value, or null for a deletion. */
type Changes = Record<number, string | null>;

/** Returns the point read of a cluster with this history. */
function readerOf(changes: Changes): (revision: number) => Promise<KeyValue | undefined> {
  return async (revision) => {
    let current: KeyValue | undefined;
    for (const [at, value] of Object.entries(changes)) {
      const modRevision = Number(at);
      if (modRevision > revision) break;
      const { createRevision = modRevision, version = 0 } = current ?? {};
      const numbers = { createRevision, modRevision, version: version + 1 };
      current =
        value === null ? undefined : KeyValue.create({ ...numbers, value: Buffer.from(value) });
    }
    return current;
  };
}

async function allValues(key: KeyVersions): Promise<string[]> {
  while (key.stretches.some(isOpen)) await key.narrow(key.stretches.filter(isOpen));
  return key.versions.map(({ value }) => String(value));
}

it.each([1, 2, 7])('all versions are found if they are %d revisions apart', async (distance) => {
  const values = Array.from({ length: 100 }, (_, at) => `value ${at}`);
  const changes = Object.fromEntries(values.map((value, at) => [2 + at * distance, value]));
  expect(await allValues(await KeyVersions.open(readerOf(changes), 2, 1000))).toEqual(values);
});

it('version numbers are not trusted across a deletion', async () => {
  const missing = async (changes: Changes) =>
    (await KeyVersions.open(readerOf(changes), 2, 9)).stretches.map(missingVersions);
  expect(await missing({ 2: 'a', 4: null, 6: 'b', 8: 'c' })).toEqual([undefined]);
  expect(await missing({ 2: 'a', 8: 'c' })).toEqual([0]);
});

describe('versions that were read earlier', () => {
  const BEFORE = { 2: 'a', 4: 'b', 6: 'c' };

  async function reopened(changes: Changes): Promise<KeyVersions> {
    const earlier = await KeyVersions.open(readerOf(BEFORE), 2, 7);
    await allValues(earlier);
    return KeyVersions.open(readerOf(changes), 2, 9, earlier);
  }

  it.each<[string, Changes]>([
    ['values', { 2: 'a', 4: 'x', 6: 'y' }],
    ['revisions', { 2: 'a', 3: 'x', 5: 'c' }],
  ])('are dropped after a restore that has led to other %s', async (_, changes) => {
    expect(await allValues(await reopened(changes))).toEqual(Object.values(changes));
  });

  it('are not read again if the history has only grown', async () => {
    const { versions } = await reopened({ ...BEFORE, 8: 'd' });
    expect(versions.map(({ value }) => String(value))).toEqual(['a', 'b', 'c', 'd']);
  });
});
