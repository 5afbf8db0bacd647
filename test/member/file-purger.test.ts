import { expect, it } from 'vitest';
import { silentLogger } from '../../src/base/logger.js';
import { nodeClock } from '../../src/base/platform/time/node-clock.js';
import { FilePurger } from '../../src/member/file-purger.js';
import { snapshotDatabaseName } from '../../src/storage/snap/snapshot-file.js';
import { SimulatedFs } from '../support/simulated-fs.js';

it('keeps only the databases of snapshots that are not installed yet', async () => {
  const fs = new SimulatedFs();
  await fs.makeDirectory('/snap');
  await fs.makeDirectory('/wal');
  for (const index of [80, 90, 110, 120]) {
    const path = `/snap/${snapshotDatabaseName(index)}`;
    await (await fs.open(path, { write: true, create: true })).close();
  }
  const purger = new FilePurger({
    fs,
    clock: nodeClock,
    logger: silentLogger,
    snapDirectory: '/snap',
    walDirectory: '/wal',
    maxSnapshotFiles: 1,
    maxWalFiles: 1,
    holdsSegment: () => true,
    appliedIndex: () => 100,
  });
  purger.start();
  await purger.stop();
  expect(await fs.readDirectory('/snap')).toEqual(
    [110, 120].map((index) => snapshotDatabaseName(index)),
  );
});
