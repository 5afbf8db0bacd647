import { readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Random } from '../../../src/base/platform/random/random.js';
import { readInventory } from '../../../src/tools/backup/inventory.js';
import { IndexCheck } from '../../../src/tools/backup/segments/index-check.js';
import { indexedFile } from '../../../src/tools/backup/segments/segment-index.js';
import { verifyChanges } from '../../../src/tools/backup/segments/stored-changes.js';
import { openStore } from '../../../src/tools/stores/open-store.js';

/** Returns the paths of the indexes and extracts in a directory of backups. */
export async function indexPaths(directory: string): Promise<string[]> {
  return (await readdir(directory))
    .filter(indexedFile)
    .sort()
    .map((name) => join(directory, name));
}

export async function removeIndexes(directory: string): Promise<void> {
  for (const path of await indexPaths(directory)) await rm(path);
}

/** Gives even the smallest segment an index, and an extract of about half of its changes. */
export async function indexAll(directory: string): Promise<void> {
  const store = await openStore(directory);
  const { chains, files } = await readInventory(store);
  const indexLimits = { minBytes: 0, share: 100, extractShare: 0.5 };
  for (const chain of chains) {
    const check = new IndexCheck(store, chain.manifest, files, { reindexes: true, indexLimits });
    await verifyChanges(store, chain.manifest, undefined, chain, check.see);
  }
}

/** Loses, cuts, changes or mixes up about two of three indexes and extracts. */
export async function damageIndexes(directory: string, random: Random): Promise<void> {
  const paths = await indexPaths(directory);
  const contents = await Promise.all(paths.map((path) => readFile(path)));
  for (const [at, path] of paths.entries()) {
    const content = Buffer.from(contents[at] as Buffer);
    const place = random.integer(content.length);
    content.writeUInt8(content.readUInt8(place) ^ 1, place);
    await [
      () => rm(path),
      () => truncate(path, place),
      () => writeFile(path, content),
      () => writeFile(path, contents[random.integer(contents.length)] as Buffer),
    ][random.integer(6)]?.();
  }
}
