import { expect, it, onTestFinished } from 'vitest';
import { LmdbBackend } from '../../../src/storage/backend/lmdb.js';
import { MAX_ARENA_VALUE_BYTES } from '../../../src/storage/backend/value-arena.js';
import { ManualClock } from '../../support/manual-clock.js';
import { makeTempDir } from '../../support/temp-dir.js';

const LENGTHS = [0, 1, 255, 256, MAX_ARENA_VALUE_BYTES, MAX_ARENA_VALUE_BYTES + 1];

it('values stay intact when later batches reuse the memory of their batch', async () => {
  const directory = await makeTempDir();
  const backend = await LmdbBackend.open({
    directory: directory.path,
    clock: new ManualClock(),
    noSync: true,
  });
  onTestFinished(async () => {
    await backend.close();
    await directory.remove();
  });
  const rows = [];
  let committed = Promise.resolve();
  for (let number = 0; number < 1500; number++) {
    const key = Buffer.from(String(number).padStart(4, '0'));
    const value = Buffer.alloc(LENGTHS[number % LENGTHS.length] ?? 0, key);
    backend.put('key', key, value);
    const [ranged] = backend.range('key', key);
    rows.push({ key, value, reads: [backend.get('key', key), ranged?.[1]] });
    if (number % 300 !== 299) continue;
    // The next batch is written while this one is being committed.
    await committed;
    committed = backend.commit();
  }
  await committed;
  const wrong = rows.filter(({ key, value, reads }) =>
    [...reads, backend.get('key', key)].some((read) => !read?.equals(value)),
  );
  expect(wrong.map(({ key }) => key.toString())).toEqual([]);
});
