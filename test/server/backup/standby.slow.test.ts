import { readdir } from 'node:fs/promises';
import { expect, it, onTestFinished } from 'vitest';
import { startEtcd } from '../../../src/testing.js';
import { listed } from '../../commands/backup-scene.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';

it('the scheduled backups of a standby are doubtful while it cannot reach its source', async () => {
  const [directory, source] = [await tempDir(), await startEtcd()];
  onTestFinished(() => source.stop());
  const storage = { directory: await tempDir() };
  const backUp = async (to: string) => {
    const flags = [
      `--follow=${source.endpoint}`,
      `--backup-to=${to}`,
      '--backup-schedule=0 0 * * *',
    ];
    const standby = await startEtcd({ flags, storage });
    const isListed = async () => (await readdir(to)).some((name) => /^\d.*\.json$/.test(name));
    await until('there is a backup', isListed).finally(() => standby.stop());
    return (await listed(to)).map(({ doubt }) => doubt);
  };
  expect(await backUp(directory)).toEqual([undefined]);
  await source.stop();
  expect(await backUp(await tempDir())).toEqual([expect.stringContaining('could not catch up')]);
});
