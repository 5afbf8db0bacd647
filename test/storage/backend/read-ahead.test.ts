import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { BackendDamageError } from '../../../src/storage/backend/backend.js';
import { LMDB_FILE_NAME, LmdbBackend } from '../../../src/storage/backend/lmdb.js';
import { LmdbRowPages } from '../../../src/storage/backend/lmdb-row-pages.js';
import { encodeRevisionKey } from '../../../src/storage/mvcc/revision-key.js';
import { ManualClock } from '../../support/manual-clock.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir } from '../../support/temp-dir.js';

const ROWS = 20_000;
const rowKey = (main: number) => encodeRevisionKey(main, 0);
/** Every 13th row is missing, and every 501st has pages of its own. */
const valueAt = (main: number) =>
  main % 13 === 0 ? undefined : `value-${main}-`.padEnd(main % 501 === 0 ? 9000 : 100, 'x');

async function filled() {
  const directory = await tempDir();
  const failures: Error[] = [];
  const onFatal = (error: Error) => failures.push(error);
  const clock = new ManualClock();
  const backend = await LmdbBackend.open({ directory, clock, noSync: true, onFatal });
  onTestFinished(() => backend.close().catch((error) => expect(failures).toContain(error)));
  for (let main = 1; main < ROWS; main++) {
    const value = valueAt(main);
    if (value !== undefined) backend.put('key', rowKey(main), Buffer.from(value));
  }
  await backend.commit();
  const [leaves, values] = [
    vi.spyOn(LmdbRowPages.prototype, 'leafOf'),
    vi.spyOn(LmdbRowPages.prototype, 'valueAt'),
  ];
  onTestFinished(() => void vi.restoreAllMocks());
  return { backend, failures, leaves, values, path: join(directory, LMDB_FILE_NAME) };
}

const ascending = Array.from({ length: ROWS }, (_, main) => main);

it.each([
  ['ascending', ascending],
  ['descending', ascending.toReversed()],
])('serves %s reads from pages, with values that stay valid', async (_, order) => {
  const { backend, values } = await filled();
  const read = order.map((main) => backend.get('key', rowKey(main)));
  expect(read.map((value) => value?.toString())).toEqual(order.map(valueAt));
  expect(values.mock.calls.length).toBeGreaterThan(0.8 * ROWS);
});

it('rarely reads a page for scattered reads', async () => {
  const { backend, leaves } = await filled();
  const random = seededRandom(1);
  const order = ascending.map(() => random.integer(ROWS));
  const read = order.map((main) => backend.get('key', rowKey(main))?.toString());
  expect(read).toEqual(order.map(valueAt));
  expect(leaves.mock.calls.length).toBeLessThan(40);
});

it('does not serve a row from its page after it was deleted', async () => {
  const { backend } = await filled();
  for (let main = 1; main < 200; main++) backend.get('key', rowKey(main));
  backend.delete('key', rowKey(200));
  expect(backend.get('key', rowKey(200))).toBeUndefined();
  await backend.commit();
  expect(backend.get('key', rowKey(200))).toBeUndefined();
});

it('does not serve a damaged row', async () => {
  const { backend, failures, path, values } = await filled();
  const file = readFileSync(path);
  file.write('V', file.lastIndexOf('value-200-'));
  writeFileSync(path, file, { flag: 'r+' });
  for (let main = 1; main < 200; main++) backend.get('key', rowKey(main));
  expect(() => backend.get('key', rowKey(200))).toThrow(/does not match its checksum/);
  expect(values.mock.results.at(-1)?.type).toBe('throw');
  expect(failures).toEqual([expect.any(BackendDamageError)]);
});
