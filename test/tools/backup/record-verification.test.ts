import { expect, it } from 'vitest';
import { MemoryFs } from '../../../src/base/platform/files/memory-fs.js';
import { newPartPath } from '../../../src/base/platform/files/temporary-names.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { BackupDamage } from '../../../src/tools/archives/damage.js';
import { readManifest } from '../../../src/tools/backup/catalog.js';
import { problemOf } from '../../../src/tools/backup/manifest.js';
import { DrillFailure } from '../../../src/tools/backup/restore/check-problem.js';
import { recordVerification } from '../../../src/tools/backup/restore/verify-backup.js';
import { DirectoryStore } from '../../../src/tools/stores/directory-store.js';
import { snapshotImage, sourceOf, storeBackup } from './support.js';

it('keeps the problem that a drill found until a later drill passes', async () => {
  const fs = new MemoryFs();
  const store = new DirectoryStore({ fs, clock: nodeClock, path: '/backups' });
  await store.prepare();
  const temporaryPath = newPartPath(store.locate('snapshot'));
  const source = sourceOf(snapshotImage(10));
  const { name } = await storeBackup({ fs, clock: nodeClock, source, store, temporaryPath });
  const problemAfter = async (damage: BackupDamage | undefined, isDrilled: boolean) => {
    await recordVerification(store, nodeClock, name, { damage, isDrilled });
    return problemOf(await readManifest(store, name));
  };
  expect(await problemAfter(new DrillFailure('no lease'), true)).toBe('no lease');
  expect(await problemAfter(undefined, false)).toBe('no lease');
  expect(await problemAfter(new BackupDamage('cut'), false)).toBe('cut');
  expect(await problemAfter(undefined, false)).toBe('no lease');
  expect(await problemAfter(undefined, true)).toBeUndefined();
});
