/** Files of changes that are damaged, or do not belong together, never pass for sound ones. */

import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { nodeFs } from '../../src/base/platform/files/node-fs.js';
import { newPartPath } from '../../src/base/platform/files/temporary-names.js';
import { nodeClock } from '../../src/base/platform/time/node-clock.js';
import { OpenSegment } from '../../src/tools/backup/following/open-segment.js';
import type { Position, Segment } from '../../src/tools/backup/segments/segment.js';
import { publishSegment } from '../../src/tools/backup/segments/segment-store.js';
import { openStore } from '../../src/tools/stores/open-store.js';
import { tempDir } from '../support/temp-dir.js';
import { snapshotImage, sourceOf, storeBackup } from '../tools/backup/support.js';
import { keyRow } from '../tools/files/support.js';
import { expectRefusal, run, succeed } from './support.js';

/** A store with a backup of revision 2, and a file for each of the revisions 3 and 4. */
async function followed() {
  const path = await tempDir();
  const store = await openStore(path);
  const { name, clusterId, revision } = await storeBackup({
    store,
    fs: nodeFs,
    clock: nodeClock,
    source: sourceOf(snapshotImage(1)),
    temporaryPath: newPartPath(store.locate('snapshot')),
  });
  const millis = Date.now();

  /** Stores one file, with a revision for each key. */
  function publish(after: Position, ...keys: string[]): Promise<Segment> {
    const open = new OpenSegment(after, millis);
    const firstRevision = after.revision + 1;
    for (const [at, key] of keys.entries()) {
      const main = firstRevision + at;
      const rows = [keyRow({ main, key, value: 'value' })];
      const part = { revision: main, rows, leases: new Set<bigint>(), isComplete: true };
      open.add(part, { millis, sinceMillis: millis }, new Map(), false);
    }
    const { end, untilMillis } = open;
    const shared = { backup: name, firstRevision };
    const header = { ...shared, clusterId, lastRevision: end.revision, previousHash: after.hash };
    const facts = { ...shared, end, untilMillis, isBehind: false, isEncrypted: false };
    return publishSegment(store, facts, open.buffer.content(header), undefined);
  }

  const start = { revision, hash: undefined };
  const first = await publish(start, '/a');
  await publish(first.end, '/b');
  return { path, start, first, publish };
}

it('a damaged merged file fails the check, although the small ones stand in for it', async () => {
  const { path, start, publish } = await followed();
  const merged = await publish(start, '/a', '/b');
  await succeed(`backup verify ${path}`);
  await writeFile(join(path, merged.file), 'damaged');
  expect(await run(`backup verify ${path}`)).toMatchObject({
    exitCode: 1,
    stdout: expect.stringContaining('other files still have its changes'),
  });
});

// The search for one key skips the checks that a read of all rows makes, so it needs its own.
it('the read of a key does not mix the changes of two histories', async () => {
  const { path, start, first, publish } = await followed();
  expect(await succeed(`get /a --from=${path}`)).toBe('/a\nvalue\n');
  await rm(join(path, first.file));
  await publish(start, '/other');
  expectRefusal(await run(`get /a --from=${path}`), 'does not continue the changes before it');
  expect(await succeed(`get key-0 --rev=2 --from=${path}`)).toBe('key-0\nvalue-0\n');
});
