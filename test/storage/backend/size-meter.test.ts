import { describe, expect, it } from 'vitest';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { LmdbBackend } from '../../../src/storage/backend/lmdb.js';
import { encodeRevisionKey } from '../../../src/storage/mvcc/revision-key.js';
import { tempDir } from '../../support/temp-dir.js';

const ROWS = 600;

async function fill(backend: LmdbBackend, bytes: number): Promise<void> {
  for (let row = 0; row < ROWS; row++) {
    backend.put('key', encodeRevisionKey(row + 2, 0), Buffer.alloc(bytes, row));
    if (row % 50 === 0) await backend.commit();
  }
  await backend.commit();
}

describe('the size of an LMDB backend', () => {
  // etcd packs two large rows into neighbouring pages, so a row takes a multiple of half a page.
  it.each([
    [100, 142],
    [1500, 2048],
    [2100, 4096],
    [4100, 6144],
    [8300, 10_240],
    [100_000, 100_352],
  ])('counts a value of %i bytes as about %i bytes, as etcd does', async (bytes, counted) => {
    const directory = await tempDir();
    const options = { directory, clock: nodeClock, noSync: true };
    const backend = await LmdbBackend.open(options);
    const empty = backend.size().inUse;
    await fill(backend, bytes);
    const { allocated, inUse } = backend.size();
    const ofRow = (inUse - empty) / ROWS;
    expect(ofRow / counted).toBeGreaterThan(0.9);
    expect(ofRow / counted).toBeLessThan(1.02);
    expect(allocated).toBeGreaterThanOrEqual(inUse);
    await backend.close();
    const again = await LmdbBackend.open(options);
    expect(again.size().inUse / inUse).toBeCloseTo(1, 1);
    expect(again.size().allocated / allocated).toBeCloseTo(1, 1);
    await again.close();
  });

  // In etcd these neighbours share their pages.
  it.each([
    [[2100, 1400], 4096],
    [[5000, 2500], 8192],
    [[2300, 600, 600], 4096],
    [[1100, 1100, 1100], 4096],
  ])('counts values of %j bytes in turn as about %i bytes', async (lengths, counted) => {
    const directory = await tempDir();
    const backend = await LmdbBackend.open({ directory, clock: nodeClock, noSync: true });
    const empty = backend.size().inUse;
    for (let row = 0; row < ROWS; row++) {
      const value = Buffer.alloc(lengths[row % lengths.length] ?? 0);
      backend.put('key', encodeRevisionKey(row + 2, 0), value);
      if (row % 7 === 0) await backend.commit();
    }
    await backend.commit();
    const ofGroup = ((backend.size().inUse - empty) / ROWS) * lengths.length;
    expect(ofGroup / counted).toBeCloseTo(1, 1);
    await backend.close();
  });

  it('fills its pages between restarts and deletions, too', async () => {
    const options = { directory: await tempDir(), clock: nodeClock, noSync: true };
    let main = 2;
    let inUse = 0;
    for (let start = 0; start < 3; start++) {
      const backend = await LmdbBackend.open(options);
      for (let batch = 0; batch < 4; batch++) {
        for (let row = 0; row < 52; row++) {
          backend.put('key', encodeRevisionKey(main++, 0), Buffer.alloc(1500));
        }
        await backend.commit();
        backend.delete('key', encodeRevisionKey(main - 1, 0));
        await backend.commit();
      }
      ({ inUse } = backend.size());
      await backend.close();
    }
    expect(inUse / (3 * 4 * 51) / 2048).toBeLessThan(1.1);
  });

  it('does not count the gaps that a compaction left once it is defragmented', async () => {
    const backend = await LmdbBackend.open({
      directory: await tempDir(),
      clock: nodeClock,
      noSync: true,
    });
    const empty = backend.size().inUse;
    await fill(backend, 780);
    const full = backend.size().inUse - empty;
    for (let row = 0; row < ROWS; row += 2) backend.delete('key', encodeRevisionKey(row + 2, 0));
    await backend.commit();
    await backend.defragment();
    expect((backend.size().allocated - empty) / full).toBeCloseTo(0.5, 1);
    for (let row = 1; row < ROWS; row += 2) backend.delete('key', encodeRevisionKey(row + 2, 0));
    await backend.commit();
    expect(backend.size().inUse).toBeGreaterThan(0);
    expect(backend.size().inUse).toBeLessThanOrEqual(2 * empty);
    await backend.close();
  });

  it('does not grow when keys are deleted, and shrinks when it is defragmented', async () => {
    const directory = await tempDir();
    const backend = await LmdbBackend.open({ directory, clock: nodeClock, noSync: true });
    await fill(backend, 4200);
    const full = backend.size();
    for (let row = 0; row < ROWS - 10; row++) backend.delete('key', encodeRevisionKey(row + 2, 0));
    await backend.commit();
    const emptied = backend.size();
    expect(emptied.allocated).toBeLessThan(full.allocated * 1.05);
    expect(emptied.allocated).toBeGreaterThan(full.allocated * 0.9);
    expect(emptied.inUse).toBeLessThan(full.inUse / 5);
    await backend.defragment();
    expect(backend.size().allocated).toBeLessThan(full.allocated / 5);
    await backend.close();
  });
});
