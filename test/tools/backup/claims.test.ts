import { readdir, writeFile } from 'node:fs/promises';
import { describe, expect, it } from 'vitest';
import { errnoError } from '../../../src/base/platform/errno.js';
import type { Fs } from '../../../src/base/platform/files/fs.js';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { newPartPath } from '../../../src/base/platform/files/temporary-names.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { readCatalog } from '../../../src/tools/backup/catalog.js';
import type { Manifest } from '../../../src/tools/backup/manifest.js';
import { removeExpired } from '../../../src/tools/backup/retention/prune.js';
import { DirectoryStore } from '../../../src/tools/stores/directory-store.js';
import { tempDir } from '../../support/temp-dir.js';
import { snapshotImage, sourceOf, storeBackup } from './support.js';

const DAY = 24 * 60 * 60 * 1000;

function storeAt(path: string, fs: Fs = nodeFs, laterMillis = 0): DirectoryStore {
  const clock = { wallMillis: () => nodeClock.wallMillis() + laterMillis };
  return new DirectoryStore({ fs, clock, path });
}

/** Makes a backup with `keys` keys, dated on the given `day` of January 2026. */
function backUp(store: DirectoryStore, keys: number, day: number): Promise<Manifest> {
  return storeBackup({
    fs: nodeFs,
    clock: { ...nodeClock, wallMillis: () => Date.UTC(2026, 0, day) },
    source: sourceOf(snapshotImage(keys)),
    store,
    temporaryPath: newPartPath(store.locate('snapshot')),
  });
}

describe('a store', () => {
  it('gives different names to backups made in the same millisecond', async () => {
    const store = storeAt(await tempDir());
    const made = await Promise.all([1, 2, 3].map((keys) => backUp(store, keys, 1)));
    const catalog = await readCatalog(store);
    expect(catalog.map(({ name }) => name)).toEqual(
      [0, 1, 2].map((at) => `2026-01-01T00-00-00.00${at}Z`),
    );
    const byName = made.toSorted((a, b) => (a.name < b.name ? -1 : 1));
    expect(catalog.map(({ manifest }) => manifest)).toEqual(byName);
  });

  it('does not list the leftovers of an interrupted removal, and removes them later', async () => {
    const path = await tempDir();
    const store = storeAt(path);
    for (const day of [1, 2]) await backUp(store, day, day);
    const latest = await backUp(store, 3, 3);
    const rules = [{ intervalOf: () => 0, count: 1 }];
    for (let allowed = 0; allowed < 4; allowed++) {
      let removals = 0;
      const dying: Fs = {
        ...nodeFs,
        remove(file) {
          if (removals++ < allowed) return nodeFs.remove(file);
          throw errnoError('EIO', 'unlink', file);
        },
      };
      await removeExpired(storeAt(path, dying), { rules }, latest).catch(() => {});
      const problems = (await readCatalog(store)).filter(
        ({ manifest }) => manifest instanceof Error,
      );
      expect(problems).toEqual([]);
    }
    // Claims left behind by killed processes do not prevent the removal.
    await removeExpired(store, { rules }, latest);
    expect((await readCatalog(store)).map(({ name }) => name)).toEqual([latest.name]);
    await storeAt(path, nodeFs, 2 * DAY).prepare();
    expect(await readdir(path)).toEqual([latest.file.name, `${latest.name}.json`]);
  });

  it('keeps a complete backup whose writer was killed before it released its claim', async () => {
    const path = await tempDir();
    const store = storeAt(path);
    const { name, file } = await backUp(store, 1, 1);
    await writeFile(store.locate(`.${name}.claim`), '');
    await storeAt(path, nodeFs, 2 * DAY).prepare();
    expect(await readdir(path)).toEqual([file.name, `${name}.json`]);
  });
});
