/** A snapshot may be packed after its checks. What is stored must still be what was checked. */

import { expect, it, vi } from 'vitest';
import { MemoryFs } from '../../../src/base/platform/files/memory-fs.js';
import { newPartPath } from '../../../src/base/platform/files/temporary-names.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { unpackBackup } from '../../../src/tools/backup/unpacking/unpack.js';
import { DirectoryStore } from '../../../src/tools/stores/directory-store.js';
import { snapshotImage, sourceOf, storeBackup } from './support.js';

const SNAPSHOT = snapshotImage(2);

/** Prepares a second backup, whose temporary file loses some bytes between checks and packing. */
async function losing(bytes: number) {
  const fs = new MemoryFs();
  const store = new DirectoryStore({ fs, clock: nodeClock, path: '/backups' });
  await store.prepare();
  const temporaryPath = newPartPath(store.locate('snapshot'));
  const backUp = (snapshot: Buffer) =>
    storeBackup({ fs, clock: nodeClock, source: sourceOf(snapshot), store, temporaryPath });
  // The source names no revision, so the next backup waits to see whether the data is the same.
  await backUp(snapshotImage(1));
  const create = store.create.bind(store);
  vi.spyOn(store, 'create').mockImplementation(async (name) => {
    if (name.includes('.db')) {
      const file = await fs.open(`${temporaryPath}.part`, { write: true });
      await file.truncate(SNAPSHOT.length - bytes);
      await file.close();
    }
    return create(name);
  });
  return { fs, store, backUp };
}

it('a temporary file that has lost its last byte is not stored', async () => {
  const { fs, backUp } = await losing(1);
  const before = await fs.readDirectory('/backups');
  await expect(backUp(SNAPSHOT)).rejects.toThrow('was truncated');
  expect(await fs.readDirectory('/backups')).toEqual(before);
});

it('a temporary file that only ends within a block is stored whole', async () => {
  const { fs, store, backUp } = await losing(0);
  const manifest = await backUp(SNAPSHOT);
  const path = '/unpacked.db';
  await unpackBackup({ fs, store, file: manifest.file.name, manifest, keys: undefined, path });
  expect((await fs.stat(path))?.size).toBe(SNAPSHOT.length);
});
