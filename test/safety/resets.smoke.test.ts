/** If backups cannot be compared, a cluster that may have come back empty is not restored. */

import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { listed, restored } from '../commands/backup-scene.js';
import { Site } from '../commands/timelines/site.js';
import { expectRefusal } from './support.js';

/** Backs up three keys, replaces the cluster, backs up a new key, and damages the first backup. */
async function storeAfter(replace: (site: Site) => Promise<unknown>, isCompacted = false) {
  const site = await Site.start();
  for (const key of ['/a', '/b', '/c']) await site.member.put(key, 'x');
  if (isCompacted) await site.member.compact();
  await site.backUp();
  const [{ file }] = await listed(site.store);
  await replace(site);
  await site.member.put('/new', 'x');
  await site.backUp();
  const path = join(site.store, file.name);
  await writeFile(path, (await readFile(path)).fill(0));
  return site.store;
}

describe('if the last backup of the earlier timeline is damaged', () => {
  it.each([
    [
      'the search for a branch point',
      false,
      /may have come back empty \(timeline 1 cannot be read/,
    ],
    // A compaction has left no revision on both timelines, so that search reads nothing of it.
    ['the count of shared rows', true, /may have come back empty \(the file has the SHA-256/],
  ])(
    'a cluster that began empty needs --timeline (found by %s)',
    async (_, isCompacted, reason) => {
      const store = await storeAfter((site) => site.replaceBy(), isCompacted);
      expectRefusal(await restored(store), reason);
      expect(await restored(store, '--timeline=2')).toMatchObject({ exitCode: 0, revision: 2 });
    },
  );

  it('a cluster that was restored does not', async () => {
    const store = await storeAfter((site) => site.restore('--rev=3'));
    expect(await restored(store)).toMatchObject({ exitCode: 0, revision: 4 });
  });
});
