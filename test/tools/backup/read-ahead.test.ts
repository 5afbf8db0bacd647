import { expect, it } from 'vitest';
import { ReadAhead } from '../../../src/tools/backup/reading/read-ahead.js';
import type { Chain } from '../../../src/tools/backup/segments/chain.js';
import type { BackupStore } from '../../../src/tools/stores/store.js';

/** Ten backups. Each has a file of changes with an index, a small one without, and a large one. */
function bucket(failures = new Set<string>()) {
  const segment = (file: string, bytes: number) => ({
    file: `${file}.log.gz`,
    bytes,
    firstRevision: 1,
    end: { revision: 1 },
  });
  const chains = Array.from({ length: 10 }, (_, at) => ({
    manifest: {},
    segments: [segment(`${at}a`, 1e6), segment(`${at}b`, 100), segment(`${at}c`, 1e6)],
  })) as unknown as Chain[];
  const fetched: string[] = [];
  const store = {
    isRemote: true,
    async *read(name: string) {
      fetched.push(name);
      if (failures.delete(name)) throw new Error('no connection');
      yield Buffer.from(name);
    },
  } as unknown as BackupStore;
  const indexes = new Set(chains.map((_, at) => `${at}a.index.gz`));
  const ahead = new ReadAhead(store, chains, indexes);
  const read = async (...positions: number[]) => {
    for (const at of positions) ahead.noteRead(chains[at] as Chain);
    await new Promise(setImmediate);
  };
  return { ahead, fetched, read };
}

const smallFiles = (...backups: number[]) =>
  backups.flatMap((at) => [`${at}a.index.gz`, `${at}b.log.gz`]);

it.each([
  ['one backup', [4, 4], []],
  ['two neighbours', [4, 5], []],
  ['distant backups', [9, 7, 5], []],
  ['neighbours, forwards', [0, 1, 2, 3], smallFiles(3, 4, 5)],
  ['neighbours, backwards', [4, 3, 2], smallFiles(1, 0)],
])('reads of %s', async (_, positions, expected) => {
  const { fetched, read } = bucket();
  await read(...positions);
  expect(fetched).toEqual(expected);
});

it('a file is fetched once, and again if that has failed', async () => {
  const { ahead, fetched, read } = bucket(new Set(['3b.log.gz']));
  await read(0, 1, 2);
  for (const name of smallFiles(3)) expect(`${await ahead.fetch(name)}`).toBe(name);
  expect(fetched).toEqual([...smallFiles(3, 4), '3b.log.gz']);
});
