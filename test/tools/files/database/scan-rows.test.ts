import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import { LMDB_FILE_NAME, LmdbBackend } from '../../../../src/storage/backend/lmdb.js';
import { backendImageSource } from '../../../../src/storage/bbolt/backend-image.js';
import { writeBboltFile } from '../../../../src/storage/bbolt/write-file.js';
import { findBucket } from '../../../../src/storage/offline/database.js';
import { openDatabase } from '../../../../src/tools/files/database/database.js';
import { tempDir } from '../../../support/temp-dir.js';

/** These rows take 16 MiB of a file. A scan keeps only 8 MiB in memory. */
const ROWS = 2_000;

it('a scan that reuses its memory returns the same rows', async () => {
  const directory = await tempDir();
  const member = join(directory, 'member');
  await mkdir(member);
  const backend = await LmdbBackend.open({ directory: member, clock: nodeClock, noSync: true });
  const expected = new Map<string, Buffer>();
  for (let step = 0; step < ROWS; step++) {
    // Neighbouring keys are written far apart, so their values are on distant pages.
    const key = String((step * 37) % ROWS).padStart(5, '0');
    const value = Buffer.alloc(4_500, `${key},`);
    expected.set(key, value);
    backend.put('key', Buffer.from(key), value);
    if (step % 100 === 0) await backend.commit();
  }
  const snapshot = await backend.snapshot();
  const bbolt = join(directory, 'db');
  await writeBboltFile(nodeFs, bbolt, backendImageSource(snapshot));
  snapshot.close();
  await backend.close();
  for (const path of [bbolt, join(member, LMDB_FILE_NAME)]) {
    const database = await openDatabase(nodeFs, path);
    const bucket = await findBucket(database, 'key');
    const found: string[] = [];
    for await (const rows of bucket?.rows({ reuses: true }) ?? []) {
      for (const [key, value] of rows) {
        if (expected.get(key.toString())?.equals(value)) found.push(key.toString());
      }
    }
    await database.close();
    expect(found).toEqual([...expected.keys()].sort());
  }
});
