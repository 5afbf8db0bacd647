import { describe, expect, it } from 'vitest';
import { withWholeFile } from '../../../../src/base/platform/files/whole-file.js';
import { WRITEBACK_BYTES, Writeback } from '../../../../src/base/platform/files/writeback.js';
import { SimulatedFs } from '../../../support/simulated-fs.js';

function slowFile() {
  const syncs: { resolve: () => void; reject: (error: Error) => void }[] = [];
  const datasync = () => new Promise<void>((resolve, reject) => syncs.push({ resolve, reject }));
  return { syncs, writeback: new Writeback({ datasync, sync: async () => {} }) };
}

describe('writeback', () => {
  it('lets the writer go on during one sync, but not beyond the next', async () => {
    const { syncs, writeback } = slowFile();
    await writeback.wrote(WRITEBACK_BYTES);
    await writeback.wrote(WRITEBACK_BYTES - 1);
    const waiting = writeback.wrote(1).then(() => 'written');
    const later = new Promise((resolve) => setImmediate(resolve, 'waiting'));
    expect(await Promise.race([waiting, later])).toBe('waiting');
    syncs[0]?.resolve();
    expect(await waiting).toBe('written');
    expect(syncs).toHaveLength(2);
  });

  it('fails at the end if an earlier sync failed, although the last one would succeed', async () => {
    const { syncs, writeback } = slowFile();
    await writeback.wrote(WRITEBACK_BYTES);
    syncs[0]?.reject(new Error('EIO'));
    await writeback.settled();
    await expect(writeback.finish()).rejects.toThrow('EIO');
  });
});

it.each([
  [WRITEBACK_BYTES, ['write', 'sync', 'write', 'sync']],
  [1000, ['write', 'write', 'sync']],
])('a whole file is synced early only if it is large: %i bytes', async (bytes, expected) => {
  const steps: string[] = [];
  const fs = new SimulatedFs({
    pace: async (step, path) => {
      if (path !== '/' && (step === 'write' || step === 'sync')) steps.push(step);
    },
  });
  await withWholeFile(fs, '/file', {}, async (file) => {
    await file.write([Buffer.alloc(bytes)]);
    await file.write([Buffer.alloc(1)]);
  });
  expect(steps).toEqual(expected);
});

it('a file whose early sync has failed does not get its name', async () => {
  const fs = new SimulatedFs();
  fs.failNext({ operation: 'sync', code: 'EIO' });
  await expect(
    withWholeFile(fs, '/file', {}, (file) => file.write([Buffer.alloc(WRITEBACK_BYTES)])),
  ).rejects.toMatchObject({ code: 'EIO' });
  expect(await fs.readDirectory('/')).toEqual([]);
});

it('a file is not closed during a sync', async () => {
  const { syncs, writeback } = slowFile();
  await writeback.wrote(WRITEBACK_BYTES);
  const settled = writeback.settled().then(() => 'settled');
  const later = new Promise((resolve) => setImmediate(resolve, 'waiting'));
  expect(await Promise.race([settled, later])).toBe('waiting');
  syncs[0]?.resolve();
  expect(await settled).toBe('settled');
});
