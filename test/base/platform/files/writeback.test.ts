import { expect, it } from 'vitest';
import { withWholeFile } from '../../../../src/base/platform/files/whole-file.js';
import { WRITEBACK_BYTES } from '../../../../src/base/platform/files/writeback.js';
import { SimulatedFs } from '../../../support/simulated-fs.js';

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
